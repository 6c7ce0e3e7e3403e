// `node test/suites/interop/etcd-functional.mjs [CASE...]`, after a build: runs etcd's functional tester (3.4) against
// three members of Quorate. The tester injects each fault under load, and then compares the members' hashes and leases.
// It has fixed timeouts, so run it on an idle machine. Needs Debian's golang-go and golang-etcd-server-dev.
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { reservePorts } from '../../../dist/cli/local/ports.js'

const CASES = [
  'SIGTERM_LEADER',
  'SIGTERM_QUORUM',
  'SIGTERM_ALL',
  'SIGQUIT_AND_REMOVE_LEADER',
  'BLACKHOLE_PEER_PORT_TX_RX_LEADER',
  'BLACKHOLE_PEER_PORT_TX_RX_QUORUM',
  'RANDOM_DELAY_PEER_PORT_TX_RX_LEADER',
]
/** The share of each kind of request. Leases have clients of their own, and ignore their weight. */
const WEIGHTS = {
  KV_WRITE_SMALL: 0.35,
  KV_WRITE_LARGE: 0.002,
  KV_READ_ONE_KEY: 0.07,
  KV_READ_RANGE: 0.07,
  KV_DELETE_ONE_KEY: 0.07,
  KV_DELETE_RANGE: 0.07,
  KV_TXN_WRITE_DELETE: 0.35,
  LEASE: 0,
}
const CASE_MS_MAX = 300_000
const ETCD = resolve(import.meta.dirname, '../../../bin/etcd')

const cases = process.argv.length > 2 ? process.argv.slice(2) : CASES
const root = mkdtempSync(join(tmpdir(), 'quorate-etcd-functional-'))
const ports = await reservePorts()
let nextPort = ports.from
const newAddress = () => `127.0.0.1:${nextPort++}`
const members = ['n1', 'n2', 'n3'].map((name) => ({
  name,
  agent: newAddress(),
  failpoints: newAddress(),
  client: newAddress(),
  peer: newAddress(),
  // The agent injects network faults in a proxy for the peer port.
  peerProxy: newAddress(),
}))

buildPrograms()
const config = join(root, 'config.yaml')
writeFileSync(
  config,
  JSON.stringify({ 'agent-configs': members.map(agentConfig), 'tester-config': testerConfig() }),
)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
const agents = members.map(({ agent }) => start('agent', ['--address', agent]))
const limit = { timeout: cases.length * CASE_MS_MAX, killSignal: 'SIGKILL' }
const [code, signal] = await once(start('tester', ['--config', config], limit), 'exit')
for (const agent of agents) killGroup(agent)

const log = readFileSync(join(root, 'tester.log'), 'utf8')
const passed = log.match(/"consistency check PASS"/g)?.length ?? 0
const isOk = code === 0 && passed === cases.length
if (isOk) rmSync(root, { recursive: true, maxRetries: 5 })
else {
  console.log(log.match(/^.*(round FAIL|"level":"(fatal|panic)").*$/m)?.[0] ?? '')
  console.log(`the tester exited with ${signal ?? `code ${code}`}; the logs are in ${root}`)
}
console.log(`etcd-functional: ${passed} of ${cases.length} cases passed`)
process.exit(isOk ? 0 : 1)

function buildPrograms() {
  const tools = ['agent', 'tester'].map((name) => `go.etcd.io/etcd/functional/cmd/etcd-${name}`)
  execFileSync('go', ['build', '-o', root, ...tools], {
    env: { ...process.env, GO111MODULE: 'off', GOPATH: '/usr/share/gocode' },
    stdio: 'inherit',
  })
  // The agent starts members without a PATH.
  const command = [process.execPath, ETCD].map((word) => JSON.stringify(word)).join(' ')
  writeFileSync(join(root, 'etcd'), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 })
}

function agentConfig({ name, agent, failpoints, client, peer, peerProxy }) {
  return {
    'etcd-exec': join(root, 'etcd'),
    'agent-addr': agent,
    'failpoint-http-addr': `http://${failpoints}`,
    'base-dir': join(root, name),
    'etcd-peer-proxy': true,
    'etcd-client-endpoint': client,
    'snapshot-path': join(root, `${name}.db`),
    etcd: {
      name,
      'data-dir': join(root, name, 'data'),
      'heartbeat-interval': 100,
      'election-timeout': 1_000,
      'listen-client-urls': [`http://${client}`],
      'advertise-client-urls': [`http://${client}`],
      'listen-peer-urls': [`http://${peer}`],
      'initial-advertise-peer-urls': [`http://${peerProxy}`],
      'initial-cluster': members.map((one) => `${one.name}=http://${one.peerProxy}`).join(),
      'initial-cluster-state': 'new',
      'initial-cluster-token': 'functional',
      'snapshot-count': 500,
      'pre-vote': true,
      'initial-corrupt-check': true,
      logger: 'zap',
      'log-outputs': [join(root, name, 'etcd.log')],
      'log-level': 'info',
    },
  }
}

function testerConfig() {
  return {
    'data-dir': join(root, 'tester'),
    network: 'tcp',
    addr: newAddress(),
    'delay-latency-ms': 5_000,
    'delay-latency-ms-rv': 500,
    'round-limit': 1,
    'exit-on-failure': true,
    'case-delay-ms': 7_000,
    cases,
    checkers: ['KV_HASH', 'LEASE_EXPIRE'],
    stressers: Object.entries(WEIGHTS).map(([type, weight]) => ({ type, weight })),
    'stress-key-size': 100,
    'stress-key-size-large': 32_769,
    'stress-key-suffix-range': 250_000,
    'stress-key-suffix-range-txn': 100,
    'stress-key-txn-ops': 10,
    'stress-clients': 10,
    'stress-qps': 500,
  }
}

/** Starts the program in its own process group, which an agent's member joins. */
function start(name, args, options = {}) {
  const log = openSync(join(root, `${name}.log`), 'a')
  const child = spawn(join(root, `etcd-${name}`), args, {
    // Keep `sudo` off this PATH: after a failure, the agent would use it to drop the machine's page cache.
    env: { PATH: root },
    detached: true,
    stdio: ['ignore', log, log],
    ...options,
  })
  process.once('exit', () => killGroup(child))
  return child
}

function killGroup({ pid }) {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch (error) {
    if (error.code !== 'ESRCH') throw error
  }
}
