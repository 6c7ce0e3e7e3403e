/** Three recorded Raft cores on a perfect network, in time that a test advances. */
import type { Input, Request } from '../../../../src/consensus/contract.js'
import { DEFAULT_OPTIONS, type Message, raft } from '../../../../src/consensus/raft/index.js'
import { Delays } from '../../../../src/diagnostics/delays.js'
import type { Reason } from '../../../../src/diagnostics/incident/format.js'
import type { IncidentFile } from '../../../../src/diagnostics/incident/incident.js'
import { recordableRaft } from '../../../../src/diagnostics/incident/raft.js'
import { Recorder } from '../../../../src/diagnostics/incident/recorder.js'
import { fileOf } from './support.js'

const IDS = ['n1', 'n2', 'n3']
const TICK_MS = 20
const OPTIONS = {
  ...DEFAULT_OPTIONS,
  checkpoints: { bytes: 2 ** 23, oldBytes: 2 ** 22, oldMs: 1e6 },
}

export class RecordedNode {
  readonly id: string
  readonly core
  readonly recorder: Recorder<Message, unknown>
  readonly triggers: Reason[] = []
  readonly failures: unknown[] = []
  life: 'up' | 'paused' | 'killed' = 'up'
  readonly delays = new Delays()
  cpuMs = 0
  isCutOff = false
  isDiskSlow = false
  /** What waits for the disk. */
  batch = 0
  held: (() => void)[] = []

  constructor(id: string, cluster: RecordedCluster, bytes: number, uid: string) {
    const self = { id, seed: IDS.indexOf(id) + 1, incarnation: 2 ** 40 + IDS.indexOf(id) }
    const formed = raft.bootstrap(IDS.map((one) => ({ id: one, uid: `${uid}-${one}` })))
    this.id = id
    this.core = raft.recover([formed], self, OPTIONS).core
    this.recorder = new Recorder({
      ...{ self, bytes, core: recordableRaft(this.core), release: '9.9.9' },
      clock: { now: () => cluster.nowMs, wall: () => 1_800_000_000_000 + cluster.nowMs },
      timing: { heartbeatMs: 100, electionTimeoutMs: 1_000 },
      delays: this.delays,
      cpuMs: () => this.cpuMs,
      connected: (peer) => peer !== id && cluster.node(peer).life !== 'killed',
      triggered: (reason) => this.triggers.push(reason),
      failed: (error) => this.failures.push(error),
    })
  }

  get file(): IncidentFile {
    return { name: this.id, bytes: fileOf(this.recorder.capture()) }
  }
}

export class RecordedCluster {
  nowMs = 1_000
  readonly nodes: readonly RecordedNode[]
  #seq = 0

  /** It has a leader. */
  constructor(bytes = 2 ** 20, uid = 'uid') {
    this.nodes = IDS.map((id) => new RecordedNode(id, this, bytes, uid))
    this.run(1_000)
  }

  node(id: string): RecordedNode {
    return this.nodes.find((one) => one.id === id)!
  }

  get leader(): RecordedNode {
    const leaders = this.nodes.filter(({ core }) => core.state.role.type === 'leader')
    return leaders.sort((a, b) => b.core.state.term - a.core.state.term)[0]!
  }

  get followers(): RecordedNode[] {
    return this.nodes.filter((node) => node !== this.leader)
  }

  get files(): IncidentFile[] {
    return this.nodes.filter(({ life }) => life !== 'killed').map(({ file }) => file)
  }

  put(request: Partial<Request> = {}): void {
    const usual = { session: 1, seq: ++this.#seq, ackedThrough: 0, command: new Uint8Array(9) }
    this.give(this.leader, { type: 'Propose', requests: [{ ...usual, ...request }] })
  }

  run(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += TICK_MS
      for (const node of this.nodes) {
        if (node.life === 'up') node.delays.timerSet(this.nowMs, this.nowMs + TICK_MS)
        this.give(node, { type: 'Tick', now: this.nowMs, nextDeadline: null })
      }
    }
  }

  give(node: RecordedNode, input: Input<Message>): void {
    if (node.life !== 'up') return
    node.recorder.input(input)
    const sends: (() => void)[] = []
    for (const effect of node.core.step(input)) {
      node.recorder.effect(effect)
      if (effect.type === 'Persist') node.batch = effect.batch
      if (effect.type !== 'Send') continue
      const { message } = effect
      const to = this.node(effect.to)
      const send = () => {
        if (!node.isCutOff && !to.isCutOff)
          this.give(to, { type: 'Receive', from: node.id, message })
      }
      const waits = effect.gate === 'durable' && node.batch > node.core.state.persistedBatch
      ;(waits ? node.held : sends).push(send)
    }
    for (const send of sends) send()
    if (node.isDiskSlow || node.batch <= node.core.state.persistedBatch) return
    const held = node.held.splice(0)
    this.give(node, { type: 'Persisted', batch: node.batch })
    for (const send of held) send()
  }
}
