// `npm run test:deploy`: starts the nodes that deploy/ describes without Docker and Kubernetes, with the same
// environment, each at its own address instead of its host name. The unit file runs under a real systemd.
import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parse, parseAllDocuments } from 'yaml'

const MAIN = resolve('bin/quorate.js')
const root = mkdtempSync(join(tmpdir(), 'quorate-deploy-'))

const [, variables] = /^ENV (.*)/m.exec(readFileSync('deploy/Dockerfile', 'utf8'))
const IMAGE = Object.fromEntries(variables.split(' ').map((one) => one.split(/=(.*)/)))

/** The environment of each node, by host name. */
function composed() {
  const { services } = parse(readFileSync('deploy/compose.yaml', 'utf8'), { merge: true })
  return Object.entries(services).map(([host, { environment }]) => ({ host, env: environment }))
}

function stateful() {
  const documents = parseAllDocuments(readFileSync('deploy/kubernetes.yaml', 'utf8'))
  const set = documents.map((one) => one.toJS()).find(({ kind }) => kind === 'StatefulSet')
  const [{ env }] = set.spec.template.spec.containers
  return Array.from({ length: set.spec.replicas }, (_, i) => {
    const pod = `${set.metadata.name}-${i}`
    const values = {}
    // Optional secrets do not exist here.
    const given = env.filter(({ valueFrom }) => valueFrom?.secretKeyRef?.optional !== true)
    for (const { name, value = pod } of given)
      values[name] = value.replace(/\$\((\w+)\)/g, (_all, other) => values[other])
    return { host: `${pod}.${set.spec.serviceName}`, env: values }
  })
}

async function runs(name, nodes) {
  const addresses = new Map(nodes.map(({ host }, i) => [host, `127.0.9.${i + 1}`]))
  const placed = (text, own) =>
    text.replace(/(?<=:\/\/)[^:/]+/g, (host) => (host === '0.0.0.0' ? own : addresses.get(host)))
  const children = nodes.map(({ host, env }) => {
    const own = addresses.get(host)
    const volume = join(root, name, host)
    const there = Object.entries({ ...IMAGE, ...env }).map(([key, value]) => [
      key,
      placed(value, own).replace(/^\/data/, volume),
    ])
    mkdirSync(volume, { recursive: true })
    return spawn(process.execPath, [MAIN, 'serve'], {
      stdio: ['ignore', 'ignore', 'ignore'],
      env: { PATH: process.env.PATH, ...Object.fromEntries(there) },
    })
  })
  try {
    const endpoints = [...addresses.values()].map((address) => `${address}:2379`).join(',')
    const quorate = (...args) =>
      execFileSync(process.execPath, [MAIN, ...args, '--endpoints', endpoints], {
        encoding: 'utf8',
      })
    await Promise.all([...addresses.values()].map(ready))
    quorate('put', 'hello', name)
    quorate('endpoint', 'health')
    report(name, quorate('get', 'hello', '--print-value-only').trim(), name)
    const empty = nodes.filter(({ host }) => readdirSync(join(root, name, host)).length === 0)
    report(`${name}: data on the volumes`, empty.length, 0)
  } finally {
    await Promise.all(
      children.map((child) => {
        const ended = new Promise((done) => child.once('exit', done))
        child.kill('SIGTERM')
        return child.exitCode === null ? ended : null
      }),
    )
  }
}

/** As the probes of Kubernetes do. */
async function ready(address) {
  for (const ends = performance.now() + 30_000; performance.now() < ends; await sleep(100)) {
    const answer = await fetch(`http://${address}:2379/readyz`).catch(() => null)
    if (answer?.ok) return
  }
  throw new Error(`${address} is not ready after 30 s`)
}

function report(what, found, wanted) {
  const ok = found === wanted
  console.log(`${ok ? 'ok    ' : 'FAILED'} ${what}${ok ? '' : `: ${JSON.stringify(found)}`}`)
  if (!ok) process.exitCode = 1
}

try {
  await runs('compose', composed())
  await runs('kubernetes', stateful())
  const home = join(root, 'systemd')
  mkdirSync(home)
  const told = execFileSync('sh', ['test/deploy/systemd.sh', home], { encoding: 'utf8' })
  const right =
    'state: active\nafter a restart: systemd\nwith ETCD_DATA_DIR: systemd\nmoved there: systemd\nover TLS: systemd\nresult: success\n'
  report('systemd', told, right)
} finally {
  rmSync(root, { recursive: true, force: true })
}
