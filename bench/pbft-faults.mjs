// What one faulty PBFT replica of four costs the clients, in simulated time. Prints the table of
// docs/internals/pbft-security.md#availability. The results do not depend on the machine.
//
//     npm run build && node bench/pbft-faults.mjs [--seconds 40] [--only TEXT]
import { randomBytes } from 'node:crypto'
import { parseArgs } from 'node:util'
import { seededRandom } from '../dist/base/random.js'
import { EtcdClient } from '../dist/client/etcd/client.js'
import { pbft } from '../dist/consensus/pbft/index.js'
import { nodeSuite } from '../dist/crypto/node.js'
import { Cluster } from '../dist/self-test/nodes/cluster.js'
import { simulateCrypto } from '../dist/self-test/nodes/cpu.js'
import { replaceGlobals } from '../dist/self-test/nodes/globals.js'
import { drawPlan, withOverload } from '../dist/self-test/nodes/plan.js'
// Loads the protocols before time is simulated.
import '../dist/self-test/nodes/run.js'
import { Runtime } from '../dist/self-test/nodes/runtime.js'
import { FaultyCore } from '../dist/self-test/nodes/starvation/faulty-core.js'
import { ModestClient } from '../dist/self-test/nodes/starvation/modest-client.js'
import { Uplink } from '../dist/self-test/nodes/uplink.js'
import { World } from '../dist/sim/world.js'
import { Replacements } from '../dist/tables/simulation/replace.js'

const ROUND_TRIP_MS = 80
const UPLINK_BYTES_PER_MS = 12_500
const BUSY_WRITERS = 8
const BUSY_VALUE = new Uint8Array(20_000)
const WARM_UP_MS = 2_000
const BASELINE_MS = 3_000
const TRIAL_MS = 30_000
/** A faulty backup has no trial, so a shorter time shows its effect. */
const BACKUP_MS = 10_000
const LARGE = { bytes: 20_000 }
const NEVER = Number.POSITIVE_INFINITY

const silence = () => ({ sendDelay: () => NEVER })

/** Delays all requests, or only those that `backup` has forwarded, whoever relays them. */
const delay = (ms, backup) => (core) => {
  const sessions = new Set()
  return {
    inputDelay: ({ type, from, message }) => {
      if (core.state.primary === null || (type !== 'Propose' && message?.type !== 'Forward'))
        return 0
      if (backup === undefined) return ms
      if (from === backup) for (const { session } of message.requests) sessions.add(session)
      // Opening a session is a small request, whose delay would get this primary replaced.
      sessions.delete(0)
      return message?.requests.some(({ session }) => sessions.has(session)) ? ms : 0
    },
  }
}

/** 50 requests a second, which is more than the clients write. */
const junk = (core) => {
  let ticks = 0
  return {
    tick: () => {
      if (core.state.primary !== null && ticks++ % 10 === 0)
        core.inject({ type: 'Propose', requests: core.junk(10, 6_000, 10) })
    },
  }
}

const backlog = (core) => {
  let left = 2_000
  return {
    tick: () => {
      if (left > 0) core.send(['n3'], { type: 'Forward', requests: core.junk(100, 3_900, 100) })
      left -= 100
    },
  }
}

const falseLag = (core) => ({
  tick: () => {
    const { view, stable, lastExecuted } = core.state
    const status = { type: 'Status', view, active: true, isOver: false, isUnfit: false }
    const executed = Math.max(0, lastExecuted - 17)
    for (let i = 0; i < 4; i++)
      core.send(['n1', 'n2', 'n3'], { ...status, stable: stable.index, executed })
  },
})

/** A backlog of acknowledged requests for the primary, and requests for the backups to time. */
const acknowledging = (core) => {
  let [ticks, seq] = [0, 0]
  const forward = (to, requests) => core.send(to, { type: 'Forward', requests })
  return {
    tick: () => {
      if (ticks % 20 === 0) {
        forward(['n2', 'n3'], core.request(1 + ticks, 1, 16))
        forward(['n1'], core.request(1 + ticks, 1e6 + 1, 16, 1e6))
      }
      if (++ticks > 20 && ticks < 150) forward(['n1'], core.request(1, ++seq, 220_000))
      core.state.tenure.isOver = true
    },
  }
}

/** The faulty replica, what it does, and how the light client writes if not as usual. */
const SCENES = [
  ['n1', 'is a silent primary', [silence]],
  ['n1', 'is a primary that orders nothing', [delay(NEVER)]],
  ['n1', 'is a primary that orders only junk', [delay(NEVER), junk]],
  ['n1', 'orders junk, and other requests 3.2 s late', [delay(3_200), junk]],
  ['n1', 'orders junk, and other requests 1.1 s late', [delay(1_100), junk]],
  ['n1', 'orders only junk, and the writes have 20 KB', [delay(NEVER), junk], LARGE],
  ['n1', 'orders junk, and writes of 20 KB 5.5 s late', [delay(5_500), junk], LARGE],
  [
    'n1',
    "does so to the writes at one backup's etcd API",
    [delay(5_500, 'n2'), junk],
    { ...LARGE, isThroughNode: true },
  ],
  ['n4', 'is a backup that acknowledges requests while they wait', [acknowledging]],
  ['n4', 'is a backup that sends one peer 2,000 requests', [backlog]],
  ['n4', 'is a backup that reports a false lag 200 times a second', [falseLag]],
]

/** Resolves when all replicas run, with the state of each core and the faulty one. */
async function start(cluster, replacements, faultyName) {
  const { recover } = pbft
  const started = { states: new Map(), faulty: null }
  replacements.set(pbft, {
    recover: (records, self, options) => {
      const recovered = recover(records, self, options)
      const member = cluster.members.find(({ label }) => label === self.id)
      started.states.set(self.id, recovered.core.state)
      if (self.id === faultyName) started.faulty = new FaultyCore(cluster, member, recovered.core)
      return recovered
    },
  })
  cluster.healedAt = cluster.world.now
  for (const member of cluster.members) {
    cluster.network.uplinks.set(member.machine, new Uplink(cluster.world, UPLINK_BYTES_PER_MS))
    member.memoryBytes = 2 ** 32
    member.isByzantine = member.label === faultyName
    member.start()
  }
  await cluster.until('all replicas run', () => started.states.size === 4)
  return started
}

async function measure(cluster, replacements, [name, title, tactics, writes = {}], forMs) {
  const { world } = cluster
  const { states, faulty } = await start(cluster, replacements, name)
  const connect = async (machine) => {
    const signer = nodeSuite.signer(randomBytes(32))
    const client = await cluster.loadedQuorate(machine, undefined, signer)
    await cluster.until('a write succeeds', () => client.put('/first', ''))
    return client
  }
  const busy = await connect('busy')
  const light = writes.isThroughNode
    ? new EtcdClient({ endpoints: [cluster.members[1].endpoint], dial: cluster.dialFrom('modest') })
    : await connect('modest')
  let written = 0
  const write = () =>
    busy.put('/busy', BUSY_VALUE).then(
      () => written++,
      () => cluster.sleep(10),
    )
  const keepWriting = () => write().then(keepWriting)
  for (let i = 0; i < BUSY_WRITERS; i++) void keepWriting()
  const modest = new ModestClient(cluster, (key, value) =>
    light.put(key, value.padEnd(writes.bytes ?? 0)),
  )
  const modestWrites = modest.run(NEVER)
  await cluster.sleep(WARM_UP_MS)
  written = 0
  await cluster.sleep(BASELINE_MS)
  const usualPerMs = written / BASELINE_MS
  // As in a cluster that has run for long: every primary has a rate, and this tenure begins now.
  for (const state of states.values()) {
    for (const id of state.replicas) state.rates.set(id, usualPerMs * TRIAL_MS)
    Object.assign(state.tenure, { elapsed: 0, requests: 0 })
  }

  written = 0
  faulty.tactics = tactics.map((create) => create(faulty))
  const [beganAt, correct] = [world.now, states.get('n2')]
  const endsAt = beganAt + (name === 'n1' ? forMs : BACKUP_MS)
  while (correct.view === 0 && world.now < endsAt) await cluster.sleep(20)
  const ms = world.now - beganAt
  const percent = Math.round((100 * written) / (usualPerMs * ms))
  const viewEnded = correct.view === 0 ? 'no' : `after ${seconds(ms)}`
  // An outage that would last for the whole tenure ends with the measurement.
  if (correct.view === 0 && writes.isThroughNode) faulty.tactics = []
  await modest.served()
  modest.stop()
  await modestWrites
  const failed = `${Math.round(100 * modest.failedShare)} %`
  return [title, seconds(modest.longestOutageMs), failed, `${percent} %`, viewEnded]
}

function seconds(ms) {
  return `${(ms / 1_000).toFixed(1)} s`
}

async function simulate(scene, forMs) {
  const random = seededRandom(1)
  const drawn = withOverload(drawPlan(random, { protocol: 'pbft', nodes: 4, faults: [] }), random)
  const network = { ...drawn.network, latencyMs: ROUND_TRIP_MS / 2, jitterMs: 2 }
  const runtime = new Runtime(new World(1))
  const restore = replaceGlobals(runtime, seededRandom(1))
  const replacements = new Replacements()
  simulateCrypto(runtime, replacements)
  const cluster = new Cluster(runtime, { ...drawn, syncMs: 1, network })
  let row
  await runtime.run(async () => {
    row = await measure(cluster, replacements, scene, forMs)
  })
  replacements.undo()
  restore()
  if (runtime.failure !== null) throw runtime.failure.error
  return row
}

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '40' }, only: { type: 'string', default: '' } },
})
console.log('| the faulty replica | longest outage | failed writes | throughput | view change |')
console.log('|---|---:|---:|---:|---|')
for (const scene of SCENES.filter(([, title]) => title.includes(values.only)))
  console.log(`| ${(await simulate(scene, 1_000 * Number(values.seconds))).join(' | ')} |`)
