// What the recorder costs a Put, in CPU time within one process: `node bench/recorder.mjs [raft|pbft]`.
// A cluster of cores runs Puts. Two copies of its leader, and two of a follower, get the same inputs in short rounds, one with
// a recorder and one without. The cost is the median difference of a round, plus the time for the states that were recorded.
import { createHash } from 'node:crypto'
import * as Pbft from '../dist/consensus/pbft/index.js'
import * as Raft from '../dist/consensus/raft/index.js'
import { recordablePbft } from '../dist/diagnostics/incident/pbft.js'
import { recordableRaft } from '../dist/diagnostics/incident/raft.js'
import { Recorder } from '../dist/diagnostics/incident/recorder.js'
import { messageEncoder } from '../dist/node/protocols/raft.js'

const [name = 'raft'] = process.argv.slice(2)
const isRaft = name === 'raft'
const IDS = isRaft ? ['n1', 'n2', 'n3'] : ['n1', 'n2', 'n3', 'n4']
/** Puts in a turn, and turns: enough to fill the log, and for several states. */
const LOADS = isRaft
  ? [
      [1, 100_000],
      [10, 30_000],
      [100, 5_000],
    ]
  : [
      [1, 30_000],
      [100, 4_000],
    ]
const TURNS_PER_TICK = 40
const ROUNDS = 500
const sha256 = (bytes) => createHash('sha256').update(bytes).digest()
const SIGNATURE = new Uint8Array(64)
const COMMAND = new Uint8Array(120)
const AUTH = new Uint8Array(98).fill(7)
const protocol = isRaft ? Raft.raft : Pbft.pbft
const options = isRaft
  ? Raft.DEFAULT_OPTIONS
  : {
      ...Pbft.DEFAULT_OPTIONS,
      ...{ clusterId: 'bench', trialTicks: 1e9, tenureTicks: 1e9 },
      crypto: { digest: sha256, sign: () => SIGNATURE },
    }

function newCore(id) {
  const formed = protocol.bootstrap(IDS.map((one) => ({ id: one, uid: one })))
  const self = { id, seed: IDS.indexOf(id) + 1, incarnation: 2 ** 46 + IDS.indexOf(id) }
  return { self, core: protocol.recover([formed], self, options).core }
}

/** Yields for each round the inputs of the leader and of a follower. */
function* rounds(puts, turns) {
  const nodes = new Map(IDS.map((id) => [id, { id, ...newCore(id), inputs: [] }]))
  let now = 1_000
  for (const node of nodes.values())
    node.encode = isRaft ? messageEncoder(50, () => now) : protocol.encodeMessage
  const give = (first, firstInput) => {
    const due = [[first, firstInput]]
    for (const [node, input] of due) {
      node.inputs.push(input)
      for (const effect of node.core.step(input)) {
        const next = answerTo(node, effect)
        if (next !== null) due.push([nodes.get(effect.to) ?? node, next])
      }
    }
  }
  const tick = () => {
    now += 20
    for (const node of nodes.values()) give(node, { type: 'Tick', now, nextDeadline: null })
  }
  const leading = () => nodes.get(nodes.get('n1').core.status().leader)
  do tick()
  while (leading() === undefined)
  const leader = leading()
  const follower = [...nodes.values()].find((node) => node !== leader)
  for (let turn = 1, seq = 1; turn <= turns; turn++) {
    if (turn % TURNS_PER_TICK === 0) tick()
    const signed = isRaft ? {} : { auth: AUTH, manifest: manifestOf(turn, puts) }
    const request = () => ({ session: 5, ackedThrough: seq - 1, seq: seq++, command: COMMAND })
    const requests = Array.from({ length: puts }, () => Object.assign(request(), signed))
    give(leader, { type: 'Propose', requests })
    if (turn % (turns / ROUNDS) !== 0) continue
    yield [leader, follower]
    for (const node of nodes.values()) node.inputs = []
  }
  if (leader.core.status().commitIndex < turns) throw new Error('the Puts were not committed')
}

function manifestOf(turn, puts) {
  const manifest = new Uint8Array(64 + 32 * puts)
  manifest.set(sha256(String(turn)))
  return manifest
}

function answerTo({ id, encode }, effect) {
  switch (effect.type) {
    case 'Send': {
      const bytes = encode(effect.message)
      return bytes && { type: 'Receive', from: id, message: protocol.decodeMessage(bytes) }
    }
    case 'Persist':
      return { type: 'Persisted', batch: effect.batch }
    case 'TakeCheckpoint':
      return { type: 'CheckpointTaken', index: effect.index, digest: 'a'.repeat(64) }
    case 'TakeSnapshot':
      return {
        type: 'SnapshotTaken',
        snapshot: { ...effect.snapshot, digest: 'b'.repeat(64), bytes: 1 },
      }
    default:
      return null
  }
}

function cpuUs(work) {
  const before = process.cpuUsage()
  work()
  const { user, system } = process.cpuUsage(before)
  return user + system
}

/** Two copies of a node's core. */
class Pair {
  differencesUs = []
  statesUs = []

  constructor(id) {
    this.plain = newCore(id).core
    const { core, self } = newCore(id)
    const recordable = (isRaft ? recordableRaft : recordablePbft)(core)
    const writeState = (e) => this.statesUs.push(cpuUs(() => recordable.writeState(e)))
    this.recorded = core
    this.recorder = new Recorder({
      ...{ self, bytes: 16 * 1024 * 1024, release: '', connected: () => true, triggered: () => {} },
      core: { ...recordable, writeState },
      clock: { now: () => performance.now(), wall: () => Date.now() },
      timing: { heartbeatMs: 100, electionTimeoutMs: 1_000 },
      failed: (error) => {
        throw error
      },
    })
  }

  /** The first to read the inputs brings them into the cache, so the two take turns. */
  run(inputs) {
    const without = () => cpuUs(() => step(this.plain, undefined, inputs))
    const withIt = () => cpuUs(() => step(this.recorded, this.recorder, inputs))
    const isFirst = this.differencesUs.length % 2 === 0
    this.differencesUs.push(isFirst ? withIt() - without() : -without() + withIt())
  }

  get totalUs() {
    const median = (turn) => {
      const some = this.differencesUs.filter((_, i) => i % 2 === turn).sort((a, b) => a - b)
      return some[some.length >> 1]
    }
    return (ROUNDS * (median(0) + median(1))) / 2 + this.statesUs.reduce((sum, us) => sum + us)
  }
}

/** As the driver does it. */
function step(core, recorder, inputs) {
  for (const input of inputs) {
    recorder?.input(input)
    for (const effect of core.step(input)) recorder?.effect(effect)
  }
}

console.log(`${name}: µs of CPU that the recorder adds to a Put`)
for (const [puts, turns] of LOADS) {
  const pairs = []
  for (const nodes of rounds(puts, turns))
    for (const [i, { id, inputs }] of nodes.entries()) {
      pairs[i] ??= new Pair(id)
      pairs[i].run(inputs)
    }
  const [leader, follower] = pairs.map(({ totalUs }) => totalUs / (puts * turns))
  const all = leader + (IDS.length - 1) * follower
  const { statesUs } = pairs[0]
  console.log(
    `${String(puts).padStart(3)} in a turn: leader ${leader.toFixed(2)}, follower ${follower.toFixed(2)}, ` +
      `all ${IDS.length} nodes ${all.toFixed(2)}; ${statesUs.length} states of up to ${(Math.max(...statesUs) / 1_000).toFixed(1)} ms`,
  )
}
