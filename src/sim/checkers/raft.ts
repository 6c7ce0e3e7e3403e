/**
 * Checks the properties of Raft (Figure 3 of the paper), and that terms, votes and acknowledged
 * entries survive a restart.
 */
import type { Effect, Input } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import { voterSets } from '../../consensus/quorum.js'
import type { Raft } from '../../consensus/raft/index.js'
import {
  checkState,
  checkTransition,
  type StateSummary,
  summarizeState,
} from '../../consensus/raft/invariants.js'
import { firstMissing, termAt } from '../../consensus/raft/log.js'
import type { Message } from '../../consensus/raft/messages.js'
import type { WalRecord } from '../../consensus/raft/records.js'
import { configurationOf } from '../../consensus/raft/state.js'
import { RaftMarks } from '../marks/raft.js'
import { CheckQuorum } from './check-quorum.js'
import { entryHash } from './cluster.js'
import { DurableLog } from './durable-log.js'
import { checkElected, checkLogAfterSnapshot } from './elected.js'
import { NeedlessElectionChecker } from './false-alarms.js'
import type { ProtocolChecker } from './protocol.js'
import { ReadIndexChecker } from './read-index.js'
import { checkLogSurvived, checkVote } from './restart.js'
import { checkStickiness } from './stickiness.js'
import { LeaderFlappingChecker } from './swings.js'
import { check, Violation } from './violation.js'

interface Node {
  core: Raft
  before: StateSummary
  /** Records that were written, but may not be synced yet. */
  written: { readonly batch: number; readonly records: readonly WalRecord[] }[]
  disk: DurableLog
  /** The highest term of any binding message that the node has sent, across restarts. */
  promisedTerm: number
}

/** Messages that bind their sender, whose term must therefore survive a restart. */
const WITH_PROMISE: ReadonlySet<Message['type']> = new Set([
  'RequestVote',
  'RequestVoteReply',
  'AppendEntries',
  'AppendEntriesReply',
  'TimeoutNow',
  'ReadIndexReply',
])

export class RaftChecker implements ProtocolChecker<Raft, Message, WalRecord> {
  readonly #nodes = new Map<NodeId, Node>()
  readonly #marks = new RaftMarks()
  /** For Log Matching: by index and term, the entry's hash and the previous entry's term. */
  readonly #entries = new Map<string, { readonly hash: number; readonly prevTerm: number }>()
  /** By index: the term of the committed entry, and the term in which it was first committed. */
  readonly #committed: number[] = [0, 1]
  readonly #committedIn: number[] = [0, 0]
  /** The highest index committed anywhere. Starts at 1, since all logs share the first entry. */
  #committedThrough = 1
  /** By voter and term: the candidate that got the vote, across restarts. */
  readonly #votes = new Map<string, NodeId>()
  readonly #leaders = new Set<string>()
  /** How often each node has started, and which of those starts each incarnation belongs to. */
  readonly #starts = new Map<NodeId, number>()
  readonly #startOf = new Map<string, number>()
  /** By node, start number and term: the highest index that the node has acknowledged. */
  readonly #acknowledged = new Map<string, Index>()
  /** By leader, term and peer: the number of the peer's newest start that the leader has heard. */
  readonly #heard = new Map<string, number>()
  /** By leader, term, peer and replication session: the leader's match index for the peer. */
  readonly #matches = new Map<string, Index>()
  readonly #quorum = new CheckQuorum()
  readonly #alarms = new NeedlessElectionChecker()
  readonly #swings = new LeaderFlappingChecker()
  readonly #reads = new ReadIndexChecker()

  started(id: NodeId, core: Raft, records: readonly WalRecord[]): void {
    const former = this.#nodes.get(id)
    const promisedTerm = former?.promisedTerm ?? 0
    check(
      core.state.term >= promisedTerm,
      'durable-term',
      () => `${id} restarted in term ${core.state.term} after it had spoken in ${promisedTerm}`,
    )
    checkVote(id, core, this.#votes.get(`${id}:${core.state.term}`))
    if (former !== undefined) checkLogSurvived(id, core, former, records)
    this.#quorum.started(id)
    this.#reads.started(id)
    this.#alarms.started(id)
    this.#swings.started(id)
    const disk = new DurableLog()
    disk.write(records)
    const isDamaged = records.some((record) => record.type === 'Lost')
    if (former !== undefined && isDamaged) disk.decayedFrom(former.disk)
    const start = (this.#starts.get(id) ?? 0) + 1
    this.#starts.set(id, start)
    this.#startOf.set(`${id}:${core.state.incarnation}`, start)
    this.#marks.started(id, core)
    this.#nodes.set(id, {
      core,
      before: summarizeState(core.state),
      written: [],
      disk,
      promisedTerm,
    })
  }

  stepped(
    id: NodeId,
    core: Raft,
    input: Input<Message>,
    effects: readonly Effect<Message, WalRecord>[],
  ): void {
    const node = this.#nodes.get(id)
    if (node === undefined) return
    const { state } = core
    const wrong = checkState(state) ?? checkTransition(node.before, state)
    if (wrong !== null) throw new Violation('raft-state', `${id}: ${wrong}`)
    // A node may learn a commit index from a snapshot that it receives, or from a request for a
    // lost one. Another node counted those copies, so the own-term rule does not apply.
    const mayLearnCommit = input.type === 'Receive' && input.message.type === 'FetchEntries'
    if (mayLearnCommit && state.commitIndex > node.before.commitIndex)
      check(
        state.commitIndex <= this.#committedThrough,
        'commit-as-told',
        () => `${id} is told that ${state.commitIndex} is committed, and nobody has committed it`,
      )
    else if (input.type !== 'SnapshotReceived') this.#checkOwnTerm(id, node.before, core)
    checkStickiness(id, { before: node.before, term: state.term }, input, effects)
    node.before = summarizeState(state)
    this.#quorum.stepped(id, core, input)
    this.#alarms.stepped(state, input, effects)
    this.#swings.stepped(state, input)
    if (input.type === 'Receive' && input.message.type === 'AppendEntriesReply')
      this.#checkMatch(id, core, input.from, input.message)
    for (const effect of effects) {
      if (effect.type === 'Send') this.#checkAcknowledged(id, core, effect.message)
      if (effect.type !== 'Persist') continue
      node.written.push({ batch: effect.batch, records: effect.records })
      for (const record of effect.records)
        if (record.type === 'Append' || record.type === 'Filled')
          this.#checkMatching(id, core, record.entries)
    }
    this.#reads.stepped(id, this.#committedThrough, input, effects)
    if (input.type === 'SnapshotReceived') checkLogAfterSnapshot(id, core)
    this.#checkCommit(id, core)
    this.#marks.stepped(id, core, input, effects)
    if (state.role.type === 'leader') this.#checkCompleteness(id, core)
  }

  get marks(): ReadonlyMap<string, number> {
    return this.#marks.counts
  }

  /** Checks that a durable snapshot covers the log up to the index that is being deleted. */
  released(id: NodeId, through: Index): void {
    const disk = this.#nodes.get(id)?.disk
    check(
      disk === undefined || disk.covers(through),
      'released-early',
      () => `${id} lets its log go through ${through}, and no synced record has a snapshot of it`,
    )
  }

  synced(id: NodeId, batch: number): void {
    const node = this.#nodes.get(id)
    if (node === undefined) return
    while (node.written[0] !== undefined && node.written[0].batch <= batch)
      node.disk.write(node.written.shift()?.records ?? [])
  }

  sent(from: NodeId, to: NodeId, m: Message): void {
    const node = this.#nodes.get(from)
    if (node === undefined || !WITH_PROMISE.has(m.type)) return
    node.promisedTerm = Math.max(node.promisedTerm, m.term)
    if (m.type === 'AppendEntriesReply' && m.accepted) this.#acknowledges(from, node, m)
    if (m.type === 'RequestVote') this.#vote(from, m.term, from)
    else if (m.type === 'RequestVoteReply' && m.voteGranted) this.#vote(from, m.term, to)
  }

  #acknowledges(
    from: NodeId,
    node: Node,
    m: { readonly term: number; readonly matchIndex: Index; readonly incarnation: number },
  ): void {
    check(
      m.matchIndex <= node.disk.reached,
      'durable-match',
      () =>
        `${from} acknowledges ${m.matchIndex}, and its disk never had more than ${node.disk.reached}`,
    )
    node.disk.acknowledgedAgain(m.matchIndex)
    const key = `${from}:${this.#startOf.get(`${from}:${m.incarnation}`)}:${m.term}`
    this.#acknowledged.set(key, Math.max(this.#acknowledged.get(key) ?? 0, m.matchIndex))
  }

  /**
   * Checks that the leader's match index for a peer does not exceed what the peer acknowledged in
   * this term, in the newest incarnation that the leader knows.
   */
  #checkMatch(
    id: NodeId,
    core: Raft,
    peer: NodeId,
    { incarnation, round }: { readonly incarnation: number; readonly round: number },
  ): void {
    const { role, term } = core.state
    const progress = role.type === 'leader' ? role.progress.get(peer) : undefined
    if (progress === undefined) return
    const stale = round < progress.sessionRound
    const match = progress.matchIndex
    const heardKey = `${id}:${term}:${peer}`
    // Ignore a response to a message that the leader sent before it noticed the peer's restart.
    const heard = stale ? 0 : (this.#startOf.get(`${peer}:${incarnation}`) ?? 0)
    const newest = Math.max(this.#heard.get(heardKey) ?? 0, heard)
    this.#heard.set(heardKey, newest)
    const acknowledged = this.#acknowledged.get(`${peer}:${newest}:${term}`) ?? 0
    check(
      match <= acknowledged,
      'match-of-a-start',
      () => `${id} counts ${peer} for ${match}; its present start acknowledged ${acknowledged}`,
    )
    // The match index rises only within a replication session. A message from another incarnation
    // of the peer, even an older one, begins a new session.
    const matchKey = `${heardKey}:${progress.sessionRound}`
    const before = this.#matches.get(matchKey) ?? 0
    check(
      match >= before,
      'match-rises',
      () => `${id} counted ${peer} for ${before} and now for ${match}, in one session`,
    )
    this.#matches.set(matchKey, match)
  }

  /** A node must not acknowledge entries that its disk has lost until it has them again. */
  #checkAcknowledged(id: NodeId, core: Raft, m: Message): void {
    if (m.type !== 'AppendEntriesReply') return
    const missing = firstMissing(core.state.log)
    const index = m.accepted ? m.matchIndex : m.hint.index
    check(
      index < missing,
      'acknowledged-hole',
      () => `${id} vouches for ${index}, and its disk lost ${missing}`,
    )
  }

  #vote(voter: NodeId, term: number, candidate: NodeId): void {
    const key = `${voter}:${term}`
    const before = this.#votes.get(key)
    if (before === undefined) this.#votes.set(key, candidate)
    else
      check(
        before === candidate,
        'one-vote',
        () => `${voter} voted for ${before} and for ${candidate} in term ${term}`,
      )
  }

  #checkMatching(
    id: NodeId,
    core: Raft,
    entries: readonly { readonly index: Index; readonly term: number }[],
  ): void {
    for (const entry of entries) {
      const now = core.state.log.entries[entry.index - core.state.log.offset.index - 1]
      const prevTerm = termAt(core.state.log, entry.index - 1)
      if (now === undefined || now.term !== entry.term || prevTerm === null) continue
      check(
        entry.term >= prevTerm,
        'terms-rise',
        () => `${id} has entry ${entry.index} of term ${entry.term} behind one of term ${prevTerm}`,
      )
      const key = `${entry.index}:${entry.term}`
      const hash = entryHash(now)
      const known = this.#entries.get(key)
      if (known === undefined) this.#entries.set(key, { hash, prevTerm })
      else
        check(
          known.hash === hash && known.prevTerm === prevTerm,
          'log-matching',
          () => `${id} has another entry ${key} than a node before it, or another before that`,
        )
    }
  }

  /**
   * A leader commits by counting copies only for entries of its own term; earlier ones are
   * committed with them (§5.4.2).
   */
  #checkOwnTerm(id: NodeId, before: StateSummary, core: Raft): void {
    const { role, commitIndex, log, term } = core.state
    if (role.type !== 'leader' || commitIndex <= before.commitIndex) return
    const committed = termAt(log, commitIndex)
    check(
      committed === term,
      'commit-own-term',
      () =>
        `${id} leads term ${term} and commits ${commitIndex} of term ${committed} by its copies`,
    )
  }

  /** A committed entry never changes, and was on the disks of a majority when it was committed. */
  #checkCommit(id: NodeId, core: Raft): void {
    const { commitIndex, log } = core.state
    for (let index = this.#committedThrough + 1; index <= commitIndex; index++) {
      const term = termAt(log, index)
      if (term === null) continue
      for (const voters of voterSets(configurationOf(core.state))) {
        // Counts what was synced to each disk. Entries that were corrupted later had been
        // acknowledged correctly.
        const holders = voters.filter((one) => this.#nodes.get(one)?.disk.hadOnce(index, term))
        check(
          2 * holders.length > voters.length,
          'durable-commit',
          () => `${id} committed ${index} of term ${term}, which is on the disks of ${holders}`,
        )
      }
      this.#committed[index] = term
      this.#committedIn[index] = core.state.term
    }
    const from = Math.max(1, Math.min(this.#committedThrough, commitIndex) - 2)
    for (let index = from; index <= commitIndex; index++) this.#checkCommitted(id, core, index)
    this.#committedThrough = Math.max(this.#committedThrough, commitIndex)
  }

  #checkCommitted(id: NodeId, core: Raft, index: Index): void {
    const term = this.#committed[index]
    const here = termAt(core.state.log, index)
    if (term === undefined || here === null) return
    check(
      here === term,
      'committed-entry',
      () => `${id} has term ${here} at ${index}, where term ${term} is committed`,
    )
  }

  /** Leader Completeness (§5.4.3): a leader has all entries committed in earlier terms. */
  #checkCompleteness(id: NodeId, core: Raft): void {
    const key = `${core.state.term}:${id}`
    if (this.#leaders.has(key)) return
    this.#leaders.add(key)
    checkElected(id, core, (voter, term) => this.#votes.get(`${voter}:${term}`))
    for (let index = core.state.log.offset.index + 1; index <= this.#committedThrough; index++) {
      const term = this.#committed[index]
      if (term === undefined || (this.#committedIn[index] ?? 0) >= core.state.term) continue
      const here = termAt(core.state.log, index)
      check(
        here === term,
        'leader-completeness',
        () => `${id} leads term ${core.state.term} without entry ${index} of term ${term}`,
      )
    }
  }
}
