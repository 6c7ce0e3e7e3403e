/**
 * Raft cores joined by a network that the test controls. After every step the invariants of the node and of the
 * cluster are checked: one leader and one vote a term (§5.2), one entry an index (State Machine Safety, §5.4.3).
 */
import type {
  Effect,
  Entry,
  Input,
  Outcome,
  Request,
  SnapshotMeta,
} from '../../src/consensus/contract.js'
import type { NodeId, ReadId, RequestId } from '../../src/consensus/ids.js'
import type { ChangeOutcome, EndedChange } from '../../src/consensus/member-change.js'
import {
  DEFAULT_OPTIONS,
  type Message,
  type Options,
  type Raft,
  raft,
  type WalRecord,
} from '../../src/consensus/raft/index.js'
import { checkState, checkTransition, summarizeState } from '../../src/consensus/raft/invariants.js'
import { firstMissing } from '../../src/consensus/raft/log.js'
import {
  type Batch,
  CoreNode,
  type OtherEffect,
  type Persist,
} from '../../src/self-test/cores/node.js'
import { Cluster, type Flight } from './cluster.js'

export type RaftEffect = Effect<Message, WalRecord>
export type Carried = Message | { readonly type: 'Snapshot'; readonly snapshot: SnapshotMeta }
export type RaftFlight = Flight<Carried>

export interface FlightPattern {
  readonly from?: NodeId | undefined
  readonly to?: NodeId | undefined
  readonly type?: Carried['type'] | undefined
}

export type RaftBatch = Batch<WalRecord>

/** Short timers and small windows: a test needs only a handful of entries where production needs thousands. */
export const TEST_OPTIONS: Options = {
  ...DEFAULT_OPTIONS,
  electionTicks: 10,
  firstElectionTicks: 10,
  heartbeatTicks: 2,
  inflightMessagesMax: 4,
}

const TICK_MS = 20

export function request(seq: number, text = `x${seq}`): Request {
  const command = Uint8Array.from(text, (char) => char.charCodeAt(0))
  return { session: 1, seq, ackedThrough: 0, command }
}

export class RaftNode extends CoreNode<Message, WalRecord, Raft> {
  now = 0
  /** The machine's next deadline, in agreed ms. */
  nextDeadline: number | null = null
  readonly applied: Entry[] = []
  readonly answers: { id: RequestId | ReadId; outcome: Outcome }[] = []
  /** Outcomes of membership changes. */
  readonly changes: ChangeOutcome[] = []
  /** A snapshot that the core requested and the host has not finished. */
  taking: SnapshotMeta | null = null
  /** Indices of snapshots whose files are lost. */
  readonly lostFiles: Set<number> = new Set()
  readonly #cluster: RaftCluster
  /** Its position in the cluster, from 1 on, for seeds of its own. */
  readonly #place: number
  #endedChange: EndedChange | null = null

  constructor(cluster: RaftCluster, id: NodeId, records: readonly WalRecord[]) {
    super(id, records.length === 0 ? [] : [{ batch: 0, records }])
    this.#cluster = cluster
    this.#place = cluster.nodes.size + 1
  }

  /** What a start would recover from the disk now. Throws if the log would be rejected. */
  recovered(): ReturnType<typeof raft.recover> {
    const self = {
      id: this.id,
      seed: 100 * this.#place + this.starts,
      incarnation: this.starts,
    }
    const records = readable(this.disk)
    const found = raft.recover(records, self, this.#cluster.options)
    const { snapshot } = found.core.state.log
    if (snapshot === null || !this.lostFiles.has(snapshot.index)) return found
    return raft.recover([...records, raft.snapshotLost()], self, this.#cluster.options)
  }

  protected override recover(): ReturnType<typeof raft.recover> {
    this.applied.length = 0
    const found = this.recovered()
    this.#check(checkState(found.core.state))
    return found
  }

  override crash(keep = 0): void {
    super.crash(keep)
    this.taking = null
  }

  protected override stepCore(input: Input<Message>): RaftEffect[] {
    const { state } = this.core
    const before = summarizeState(state)
    const effects = super.stepCore(input)
    this.#check(checkTransition(before, state) ?? checkState(state))
    this.#checkAcknowledged(effects)
    if (state.role.type === 'leader') this.#cluster.leads(this.id, state.term)
    if (input.type === 'SnapshotReceived') this.lostFiles.delete(input.snapshot.index)
    return effects
  }

  override step(input: Input<Message>): RaftEffect[] {
    const effects = super.step(input)
    const { endedChange } = this.core.state
    if (endedChange !== null && endedChange !== this.#endedChange) {
      this.#endedChange = endedChange
      this.changes.push(endedChange.outcome)
      this.#cluster.onChanged(this.id, endedChange.outcome)
    }
    return effects
  }

  tick(disconnected?: readonly NodeId[]): void {
    const { state } = this.core
    // 0 is the timeout of a sole voter, which is not drawn.
    if (this.#cluster.hasFixedTimeouts && state.electionTimeout > 0)
      state.electionTimeout = state.electionWait + ((3 * this.#place) % state.electionWait)
    this.now += TICK_MS
    const { now, nextDeadline } = this
    this.step({ type: 'Tick', now, nextDeadline, ...(disconnected && { disconnected }) })
  }

  /** The host has written the snapshot that the core requested. */
  finishSnapshot(): void {
    if (this.taking === null) throw new Error(`${this.id} takes no snapshot`)
    const snapshot = { ...this.taking, digest: `d${this.taking.index}`, bytes: 100 }
    this.taking = null
    this.lostFiles.delete(snapshot.index)
    this.step({ type: 'SnapshotTaken', snapshot })
  }

  failSnapshot(): void {
    if (this.taking === null) throw new Error(`${this.id} takes no snapshot`)
    const snapshot = this.taking
    this.taking = null
    this.step({ type: 'SnapshotFailed', snapshot })
  }

  #check(broken: string | null): void {
    if (broken !== null) throw new Error(`${this.id}: ${broken}`)
  }

  /** A node must not acknowledge a lost entry before it is restored. */
  #checkAcknowledged(effects: readonly RaftEffect[]): void {
    const missing = firstMissing(this.core.state.log)
    for (const effect of effects) {
      if (effect.type !== 'Send' || effect.message.type !== 'AppendEntriesReply') continue
      const { message } = effect
      const index = message.accepted ? message.matchIndex : message.hint.index
      if (index >= missing) throw new Error(`${this.id} acknowledges ${index}, and lost ${missing}`)
    }
  }

  protected override carryOut(effects: readonly RaftEffect[]): void {
    for (const effect of effects) {
      this.#cluster.onEffect(this.id, effect)
      super.carryOut([effect])
    }
  }

  protected override batchOf({ batch, records }: Persist<WalRecord>): RaftBatch {
    this.#cluster.checkWritten(this.id, records)
    const shape = this.core.shape()
    if (raft.lost(shape) === null) throw new Error(`${this.id} cannot read its own shape`)
    const read = raft.decodeRecords(raft.encodeRecords(records))
    if (read === null) throw new Error(`${this.id} cannot read its own records`)
    return { batch, records: read, shape }
  }

  protected override send(to: NodeId, message: Message): void {
    this.#cluster.launch(this.id, to, message)
  }

  protected override perform(effect: OtherEffect<Message, WalRecord>): void {
    switch (effect.type) {
      case 'Apply':
        this.applied.push(...effect.entries)
        return this.#cluster.checkApplied(effect.entries)
      case 'Answer':
        this.answers.push({ id: effect.id, outcome: effect.outcome })
        return
      case 'TakeSnapshot':
        this.taking = effect.snapshot
        return
      case 'Restore':
        return this.#checkFile(effect.snapshot)
      case 'SendSnapshot': {
        const { to, snapshot } = effect
        this.#checkFile(snapshot)
        return this.#cluster.launch(this.id, to, { type: 'Snapshot', snapshot })
      }
      default:
        return
    }
  }

  #checkFile({ index }: SnapshotMeta): void {
    if (this.lostFiles.has(index)) throw new Error(`${this.id} has lost its snapshot ${index}`)
  }
}

/** Replaces unreadable batches by the first shape after them. Throws if there is none. */
function readable(disk: readonly RaftBatch[]): WalRecord[] {
  return disk.flatMap(({ damaged, records, shape }, i) => {
    if (damaged !== true) {
      if (disk[i - 1]?.damaged !== true) return records
      const lost = shape === undefined ? null : raft.lost(shape)
      if (lost === null) throw new Error('damaged, and no shape behind it')
      return [lost, ...records]
    }
    if (i === disk.length - 1) throw new Error('damaged, and no shape behind it')
    return []
  })
}

export class RaftCluster extends Cluster<Carried, RaftNode> {
  readonly options: Options
  /** Whether each node's election timeout follows from its position, whatever its core has drawn. */
  hasFixedTimeouts = false
  /** Called with every effect before it is carried out. */
  onEffect: (id: NodeId, effect: RaftEffect) => void = () => {}
  /** Called with every message that is sent. `isLost`: a partition drops it. */
  onSent: (flight: RaftFlight, isLost: boolean) => void = () => {}
  /** Called when a node answers a change of the members. */
  onChanged: (id: NodeId, outcome: ChangeOutcome) => void = () => {}
  readonly #leaders = new Map<number, NodeId>()
  readonly #votes = new Map<string, NodeId>()
  readonly #entries = new Map<number, string>()
  readonly #written = new Map<string, string>()
  #seq = 0

  constructor(ids: readonly NodeId[], options: Partial<Options> = {}) {
    super(ids)
    const bootstrap = raft.bootstrap(ids.map((id) => ({ id, uid: `uid-${id}` })))
    this.options = { ...TEST_OPTIONS, ...options }
    for (const id of ids) this.#place(id, [bootstrap])
  }

  /** Starts a member that was added, with an empty disk. */
  join(id: NodeId): RaftNode {
    return this.#place(id, [])
  }

  #place(id: NodeId, records: readonly WalRecord[]): RaftNode {
    const node = new RaftNode(this, id, records)
    this.nodes.set(id, node)
    node.start()
    return node
  }

  leader(): RaftNode | null {
    let best: RaftNode | null = null
    for (const node of this.up) {
      if (node.core.state.role.type !== 'leader') continue
      if (best === null || node.core.state.term > best.core.state.term) best = node
    }
    return best
  }

  tick(id: NodeId, count = 1): void {
    for (let i = 0; i < count; i++) this.node(id).tick()
  }

  matching({ from, to, type }: FlightPattern = {}): RaftFlight[] {
    return this.flights.filter(
      (flight) =>
        (from === undefined || flight.from === from) &&
        (to === undefined || flight.to === to) &&
        (type === undefined || flight.message.type === type),
    )
  }

  /** Delivers the matching messages in the order of sending, but not the answers to them. Returns their number. */
  deliver(pattern: FlightPattern = {}): number {
    const chosen = this.matching(pattern)
    for (const flight of chosen) this.deliverOne(flight)
    return chosen.length
  }

  override deliverOne(flight: RaftFlight, options: { keep?: boolean } = {}): void {
    if (options.keep !== true) this.remove(flight)
    const { from, to, message } = flight
    const node = this.nodes.get(to)
    if (node?.isUp !== true) return this.#snapshotLost(flight)
    if (message.type === 'Snapshot')
      node.step({ type: 'SnapshotReceived', from, snapshot: message.snapshot })
    else node.step({ type: 'Receive', from, message })
  }

  /** Drops the matching messages. Returns their number. */
  drop(pattern: FlightPattern = {}): number {
    const chosen = this.matching(pattern)
    for (const flight of chosen) this.dropOne(flight)
    return chosen.length
  }

  dropOne(flight: RaftFlight): void {
    this.remove(flight)
    this.#snapshotLost(flight)
  }

  /** Reports a lost snapshot to its sender, as its communicator would. */
  #snapshotLost({ from, to, message }: RaftFlight): void {
    if (message.type === 'Snapshot' && this.node(from).isUp)
      this.node(from).step({ type: 'SnapshotFailed', snapshot: message.snapshot, peer: to })
  }

  /** Advances mainly this node's time until it leads, and delivers every message. */
  elect(id: NodeId): void {
    const node = this.node(id)
    for (let i = 0; i < 200 && node.core.state.role.type !== 'leader'; i++) {
      // The other nodes reject a pre-vote until they have not heard from a leader for a while.
      for (const other of this.up) if (other !== node && i < 10) other.tick()
      for (const other of this.matching({ type: 'PreVote' }))
        if (other.from !== id) this.remove(other)
      node.tick()
      this.settle()
    }
    if (node.core.state.role.type !== 'leader') throw new Error(`${id} was not elected`)
  }

  /** Proposes one entry with `count` requests, whose sequence numbers continue across calls. */
  propose(id: NodeId, count = 1): Request[] {
    const requests = Array.from({ length: count }, () => request(++this.#seq))
    this.node(id).step({ type: 'Propose', requests })
    return requests
  }

  launch(from: NodeId, to: NodeId, sent: Carried): void {
    const flight = { from, to, message: sent.type === 'Snapshot' ? sent : decoded(sent) }
    this.#checkVote(flight)
    const isLost = this.isBlocked(from, to)
    if (!isLost) this.flights.push(flight)
    this.onSent(flight, isLost)
    if (isLost) this.#snapshotLost(flight)
  }

  /** Election Safety (§5.2). */
  leads(id: NodeId, term: number): void {
    const known = this.#leaders.get(term)
    if (known !== undefined && known !== id)
      throw new Error(`Election Safety: ${known} and ${id} both lead term ${term}`)
    this.#leaders.set(term, id)
  }

  /** A vote that was sent is never given to another candidate, whatever the voter lost. */
  #checkVote({ from, to, message: m }: RaftFlight): void {
    const granted = m.type === 'RequestVoteReply' && m.voteGranted
    if (!granted && m.type !== 'RequestVote') return
    const key = `${from} in term ${m.term}`
    const votedFor = granted ? to : from
    const known = this.#votes.get(key)
    if (known !== undefined && known !== votedFor)
      throw new Error(`${key} votes for ${votedFor} and for ${known}`)
    this.#votes.set(key, votedFor)
  }

  /** Log Matching (§5.3): an index and term identify one entry, also when a lost entry is restored. */
  checkWritten(id: NodeId, records: readonly WalRecord[]): void {
    for (const record of records) {
      if (record.type !== 'Append' && record.type !== 'Filled') continue
      for (const entry of record.entries) {
        const key = `${entry.index}/${entry.term}`
        const { time, requests, configuration } = entry
        const text = JSON.stringify({ time, seqs: requests.map((r) => r.seq), configuration })
        const known = this.#written.get(key)
        if (known === undefined && record.type === 'Append') this.#written.set(key, text)
        else if (known !== text) throw new Error(`${id} writes ${text} at ${key}, was ${known}`)
      }
    }
  }

  checkApplied(entries: readonly Entry[]): void {
    for (const { index, time, requests } of entries) {
      const text = JSON.stringify({ index, time, seqs: requests.map((r) => r.seq) })
      const known = this.#entries.get(index)
      if (known === undefined) this.#entries.set(index, text)
      else if (known !== text)
        throw new Error(`State Machine Safety at ${index}: ${known} and ${text}`)
    }
  }
}

/** Encodes and decodes every message, as on the wire. */
function decoded(message: Message): Message {
  const read = raft.decodeMessage(raft.encodeMessage(message))
  if (read === null) throw new Error(`undecodable: ${JSON.stringify(message)}`)
  return read
}
