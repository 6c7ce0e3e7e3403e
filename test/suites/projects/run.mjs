// `npm run test:projects -- [--only TEXT]`: the packed library in a fresh project of each kind, or of those whose names
// contain TEXT. Each one starts a node, writes and reads.
import { execFileSync, spawnSync } from 'node:child_process'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { FOUND, PACKED, PROJECTS } from './projects.mjs'

/** The packages that each command of a step needs. */
const TOOLS = {
  node: [],
  tsc: ['typescript@5.9', '@types/node@20'],
  jest: ['jest@30'],
  esbuild: ['esbuild@0.28'],
  bun: ['bun@1'],
  deno: ['deno@2'],
  yarn: ['@yarnpkg/cli-dist@4'],
  'pm2-runtime': ['pm2@7'],
}
/** Of one step, on a busy machine. */
const TIMEOUT_MS = 180_000

const { values } = parseArgs({ options: { only: { type: 'string', default: '' } } })
const projects = Object.entries(PROJECTS).filter(([name]) => name.includes(values.only))
if (projects.length === 0) {
  console.error(`projects: --only: expected a part of one of: ${Object.keys(PROJECTS).join('; ')}`)
  process.exit(2)
}
const root = mkdtempSync(join(tmpdir(), 'quorate-projects-'))
const registry = execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim()
let failed = 0
try {
  install()
  for (const [name, project] of projects) {
    const output = run(join(root, name.replace(/\W+/g, '-')), project)
    const ok = output.includes(FOUND)
    if (!ok) failed++
    console.log(ok ? `ok     ${name}` : `FAILED ${name}\n${output}`)
  }
} finally {
  rmSync(root, { recursive: true, force: true })
}
console.log(`projects: ${projects.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = failed === 0 ? 0 : 1

/** Installs the package as npm would publish it. `npm run` has built it. */
function install() {
  const quiet = { stdio: ['ignore', 'ignore', 'inherit'] }
  const silent = ['--silent', '--no-audit', '--no-fund']
  execFileSync('npm', ['pack', ...silent, '--ignore-scripts', '--pack-destination', root], quiet)
  const packed = readdirSync(root).find((name) => name.endsWith('.tgz'))
  renameSync(join(root, packed), join(root, PACKED))
  writeFileSync(join(root, 'package.json'), '{ "private": true }')
  const tools = new Set(projects.flatMap(([, { steps }]) => steps.flatMap(([name]) => TOOLS[name])))
  execFileSync('npm', ['install', ...silent, `./${PACKED}`, ...tools], { ...quiet, cwd: root })
}

/** Returns what the last step printed. */
function run(dir, { files, steps }) {
  mkdirSync(dir)
  const modules = join(root, 'node_modules')
  // Yarn installs the package itself.
  if (steps[0][0] !== 'yarn') symlinkSync(modules, join(dir, 'node_modules'), 'dir')
  for (const [name, text] of Object.entries({ 'package.json': '{ "private": true }', ...files }))
    writeFileSync(join(dir, name), text)
  const env = {
    ...process.env,
    PATH: `${join(modules, '.bin')}:${process.env.PATH}`,
    PM2_HOME: join(dir, 'pm2'),
    YARN_NPM_REGISTRY_SERVER: registry,
  }
  let output = ''
  for (const [i, [command, ...args]] of steps.entries()) {
    const { status, stdout, stderr, error } = spawnSync(command, args, {
      cwd: dir,
      encoding: 'utf8',
      env,
      timeout: TIMEOUT_MS,
    })
    output = `${stdout}${stderr}${error?.message ?? ''}`
    // PM2 may end with another status than the program.
    if (status !== 0 && i < steps.length - 1) return `${command} failed: ${output}`
  }
  return output
}
