// Installs what a suite needs, and runs its project of vitest.config.ts over the existing build.
//   npm run test:chaos -- [--for 10m] [--seed N] [--only NAME]
//   npm run test:soak -- [--for 2h] [--seed N]
//   npm run test:browser -- [FILES...]                  CHROMIUM names a browser that is not on the PATH
//   npm run test:troubles -- [FILES...]                 needs root on Linux, for small disks and a dead DNS
//   npm run test:interop -- [FILES...] [--etcd-suite]   the flag adds etcd's own end-to-end and functional tests
//   npm run test:take-over -- [--seed FIRST] [--seeds 30]
import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { onPath } from './on-path.mjs'

const UNITS_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 }
const BROWSERS = ['chromium', 'chromium-browser', 'google-chrome']

const [suite, ...args] = process.argv.slice(2)
const env = { ...process.env, SKIP_BUILD: '1' }

switch (suite) {
  case 'chaos': {
    const filters = takeFlags({ byDefault: env.CHAOS_FOR ?? '10m', atLeast: '30s' })
    install('fiu-utils', 'golang-go', 'golang-etcd-server-dev', 'etcd-server')
    vitest(filters)
    break
  }
  case 'soak':
    vitest(takeFlags({ byDefault: '2h', atLeast: '1m' }))
    break
  case 'browser':
    env.CHROMIUM ??= BROWSERS.map(onPath).find((file) => file !== undefined)
    if (env.CHROMIUM === undefined) {
      install('chromium')
      env.CHROMIUM = onPath('chromium')
    }
    vitest(args)
    break
  case 'troubles':
    install('prometheus', 'etcd-client')
    vitest(args)
    break
  case 'interop': {
    const filters = args.filter((one) => one !== '--etcd-suite')
    install('etcd-client', 'etcd-server', 'iproute2', 'jq', 'strace')
    // Patroni's packages are large, and a run of other files does without them.
    const files = filters.filter((one) => !one.startsWith('-'))
    const isOtherFile = (one) => one.endsWith('.test.ts') && !one.includes('patroni')
    if (files.length === 0 || !files.every(isOtherFile))
      install('postgresql', 'patroni', 'python3-etcd')
    vitest(filters)
    if (filters.length < args.length)
      for (const script of ['etcd-suite.mjs', 'etcd-functional.mjs'])
        if (node(`test/suites/interop/${script}`) !== 0) process.exitCode = 1
    break
  }
  case 'take-over': {
    const seed = { type: 'string', default: String(randomInt(1, 1_000_000)) }
    const { values } = parseArgs({
      args,
      options: { seed, seeds: { type: 'string', default: '30' } },
    })
    for (const [name, value] of Object.entries(values)) {
      if (!/^[1-9][0-9]{0,8}$/.test(value)) usage(`--${name}: expected 1 or more, got ${value}`)
      env[`TAKE_OVER_${name.toUpperCase()}`] = value
    }
    install('etcd-client', 'etcd-server')
    vitest([])
    break
  }
  default:
    usage('expected chaos, soak, browser, troubles, interop or take-over')
}

/** Hands the duration and the seed to the tests as variables. Returns the filters for Vitest. */
function takeFlags({ byDefault, atLeast }) {
  const { values } = parseArgs({
    args,
    options: {
      for: { type: 'string', default: byDefault },
      seed: { type: 'string', default: String(randomInt(1_000_000)) },
      only: { type: 'string' },
    },
  })
  if (!(msOf(values.for) >= msOf(atLeast)))
    usage(`--for: expected ${atLeast} or more, such as 10m, got ${values.for}`)
  if (!/^[0-9]{1,15}$/.test(values.seed))
    usage(`--seed: expected a whole number, got ${values.seed}`)
  console.log(`${suite}: ${values.for}, seed ${values.seed}`)
  env[`${suite.toUpperCase()}_FOR_MS`] = String(msOf(values.for))
  env[`${suite.toUpperCase()}_SEED`] = values.seed
  return values.only === undefined ? [] : ['-t', values.only]
}

function msOf(duration) {
  const [, number, unit] = /^([0-9]+)(ms|s|m|h)$/.exec(duration) ?? []
  return Number(number) * UNITS_MS[unit]
}

function install(...packages) {
  if (node('scripts/install.mjs', ...packages) === 0) return
  console.log(`${suite}: 0 passed, 1 failed, 0 skipped`)
  process.exit(1)
}

function vitest(filters) {
  const status = node('node_modules/vitest/vitest.mjs', 'run', `--project=${suite}*`, ...filters)
  if (status !== 0) process.exit(status)
}

function node(...words) {
  const cwd = join(import.meta.dirname, '..')
  return spawnSync(process.execPath, words, { cwd, env, stdio: 'inherit' }).status ?? 1
}

function usage(text) {
  console.error(`${suite}: ${text}`)
  process.exit(2)
}
