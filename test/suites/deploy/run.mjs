// `npm run test:deploy`: starts the nodes of deploy/compose.yaml without Docker, with the same environment, each at
// its own address instead of its host name. The unit file runs under a real systemd, and buildah runs the image.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parse } from 'yaml'
import { LocalProcess } from '../../../dist/cli/local/process.js'
import { image } from './image.mjs'

const MAIN = resolve('bin/quorate.js')
const root = mkdtempSync(join(tmpdir(), 'quorate-deploy-'))

const [, variables] = /^ENV (.*)/m.exec(readFileSync('deploy/Dockerfile', 'utf8'))
const IMAGE = Object.fromEntries(variables.split(' ').map((one) => one.split(/=(.*)/)))
const COMPOSE = readFileSync('deploy/compose.yaml', 'utf8')
const { services } = parse(COMPOSE, { merge: true })
const HOSTS = Object.keys(services)
const processes = []

/** Runs a command as in the container of this service. `shell`: the variables of whoever has called Compose. */
function inService(host, [program, ...args], shell = {}) {
  const address = (name) => `127.0.9.${HOSTS.indexOf(HOSTS.includes(name) ? name : host) + 1}`
  const placed = (text) =>
    text?.replace(/(?<=:\/\/)[^:/]+/g, address).replace(/^\/data/, join(root, host))
  const env = Object.entries({ ...IMAGE, ...services[host].environment }).map(([key, value]) => [
    key,
    placed(value ?? shell[key]),
  ])
  mkdirSync(join(root, host), { recursive: true })
  const command = { node: [process.execPath], quorate: [process.execPath, MAIN] }[program]
  const started = new LocalProcess([...command, ...args.map(placed)], {
    env: Object.fromEntries(env),
  })
  processes.push(started)
  return started
}

const up = (host, shell) => inService(host, ['quorate', 'serve'], shell)
const exec = (host, line) => inService(host, `${line} --endpoints http://localhost:2379`.split(' '))
const healthCheck = (host) => inService(host, services[host].healthcheck.test.slice(1)).ended

async function output(host, line) {
  const command = exec(host, line)
  if ((await command.ended) !== 0) throw new Error(`${line}: ${command.log}`)
  return command.log.trim()
}

async function healthy(host) {
  for (const ends = performance.now() + 60_000; (await healthCheck(host)) !== 0; await sleep(200))
    if (performance.now() > ends) throw new Error(`${host} is not healthy after 60 s`)
}

function report(what, found, wanted) {
  const ok = found === wanted
  console.log(`${ok ? 'ok    ' : 'FAILED'} ${what}${ok ? '' : `: ${JSON.stringify(found)}`}`)
  if (!ok) process.exitCode = 1
}

async function compose() {
  await up('n1').logs('listening')
  report('compose: not healthy without a majority', await healthCheck('n1'), 1)
  up('n2')
  const n3 = up('n3')
  for (const host of HOSTS) await healthy(host)
  await output('n1', 'quorate put hello compose')
  const empty = HOSTS.filter((host) => readdirSync(join(root, host)).length === 0)
  report('compose: data on the volumes', empty.length, 0)

  await n3.stop('SIGKILL')
  rmSync(join(root, 'n3'), { recursive: true })
  report('compose: refused without its volume', await up('n3').exited(), 7)
  await healthy('n1')
  const replace = exec('n1', /exec n1 (.*)/.exec(COMPOSE)[1])
  up('n3', { QUORATE_JOIN_TOKEN: await replace.logs(/(?<=QUORATE_JOIN_TOKEN=").+(?=")/) })
  report("compose: replaced by the file's steps", await replace.exited(), 0)
  await healthy('n3')
  report(
    'compose: the data is back',
    await output('n3', 'quorate get hello --print-value-only'),
    'compose',
  )

  for (const step of ['user add root:secret', 'user grant-role root root', 'auth enable'])
    await output('n1', `quorate ${step}`)
  report('compose: healthy with users on', await healthCheck('n1'), 0)
}

function systemd() {
  const home = join(root, 'systemd')
  mkdirSync(home)
  const lines = execFileSync('sh', ['test/suites/deploy/systemd.sh', home], {
    encoding: 'utf8',
  }).split('\n')
  const right = [
    'state: active',
    'after a restart: systemd',
    'with ETCD_DATA_DIR: systemd',
    'moved there: systemd',
    'over TLS: systemd',
    'result: success',
    'a late address: 2, then active',
    'a full disk: 8, then active',
    'refused data: 7, then failed',
  ]
  for (const [i, line] of right.entries()) report(`systemd: ${line}`, lines[i], line)
}

try {
  await compose().finally(() => Promise.all(processes.map((one) => one.stop('SIGKILL'))))
  systemd()
  await image(join(root, 'image'), report)
} finally {
  rmSync(root, { recursive: true, force: true })
}
