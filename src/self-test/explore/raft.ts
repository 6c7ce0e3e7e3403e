/**
 * Adapts Raft's real core to the model checker: replaces its timers by events, and removes
 * differences between states that no future step can notice.
 */
import { assert, present } from '../../base/assert.js'
import { encodePlain } from '../../base/plain.js'
import { seededRandom } from '../../base/random.js'
import type { Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { type MemberChange, withDetails } from '../../consensus/member-change.js'
import { isVoter, voterSets } from '../../consensus/quorum.js'
import { mayCampaign } from '../../consensus/raft/election.js'
import {
  DEFAULT_OPTIONS,
  type Message,
  type Options,
  Raft,
  raft,
  type State,
  type WalRecord,
} from '../../consensus/raft/index.js'
import { checkState, checkTransition, summarizeState } from '../../consensus/raft/invariants.js'
import type { LogEntry } from '../../consensus/raft/messages.js'
import { bootstrapEntry } from '../../consensus/raft/records.js'
import { configurationOf } from '../../consensus/raft/state.js'
import { NOW_MS, type ProtocolAdapter, type ReadState, type Timer } from './adapter.js'
import {
  checkInvariants,
  checkLeaving,
  EMPTY_GHOST_STATE,
  type RaftFacts,
  type RaftGhostState,
  renameGhost,
} from './raft-promises.js'
import { describeCore, describeMessage } from './raft-words.js'

export type RaftAdapter = ProtocolAdapter<
  Message,
  WalRecord,
  Options,
  Raft,
  RaftFacts,
  RaftGhostState
>

/** Arbitrary values, far enough apart that one tick fires only one of the two timers. */
const ELECTION_TICKS = 10
const HEARTBEAT_TICKS = 2

export interface RaftWorldOptions {
  readonly nodes: number
  /** No node begins an election above this term. */
  readonly termMax: number
  readonly appendEntriesMax?: number
  /** The change that each leader's first proposal requests, instead of a client's request. */
  readonly change?: WorldChange
  /** Whether a follower's connection to the leader may close, even if the leader is healthy. */
  readonly disconnects?: boolean
}

/**
 * `remove`: the last node is removed. `replace`: the last node is a learner at first, and replaces
 * the one before it.
 */
export type WorldChange = 'remove' | 'replace'

export function raftAdapter(given: RaftWorldOptions): RaftAdapter {
  const members = Array.from({ length: given.nodes }, (_, i) => `n${i + 1}`)
  const options: Options = {
    ...DEFAULT_OPTIONS,
    electionTicks: ELECTION_TICKS,
    firstElectionTicks: ELECTION_TICKS,
    heartbeatTicks: HEARTBEAT_TICKS,
    inflightMessagesMax: 2,
    ...(given.appendEntriesMax === undefined ? {} : { appendEntriesMax: given.appendEntriesMax }),
  }
  const { first, bootstrap } = formed(members, given.change)
  const shared = new Set<object>([options, bootstrap, first, present(first.configuration)])
  const textOf = ({ term, requests, configuration }: LogEntry) =>
    encodePlain([term, requests, configuration], shared)
  const change = given.change === undefined ? null : changeOf(members, given.change)
  return {
    protocol: raft,
    options,
    members,
    bootstrap,
    shared,
    timers: [
      ...timersOf(given.termMax),
      ...(given.disconnects ? failoverTimers(members, given.termMax) : []),
    ],
    stateOf: (core) => core.state,
    coreOf: (state) => new Raft(state as State),
    normalise: (core) => normalise(core.state, first),
    beforeStep,
    compact: (id, records) => compact(id, records, { options, bootstrap }),
    mayPropose: (core) => core.state.role.type === 'leader',
    proposal: (seq) =>
      change === null || seq > 1
        ? null
        : { type: 'ChangeMembers', number: 1, change, initialUrls: new Map() },
    checkStep: (before, after) =>
      (before === null ? null : checkTransition(summarizeState(before.state), after.state)) ??
      checkState(after.state),
    checkLeaving,
    factsOf: (core, disk, reads) => factsOf(core.state, { disk, reads, members, textOf }),
    noGhost: EMPTY_GHOST_STATE,
    judge: checkInvariants,
    renameGhost,
    describeMessage,
    describeCore,
  }
}

/** Returns the first entry of every log, and the record that contains it. */
function formed(
  members: readonly NodeId[],
  change: WorldChange | undefined,
): { readonly first: LogEntry; readonly bootstrap: WalRecord } {
  const bootstrap = raft.bootstrap(members.map((id) => ({ id, uid: `uid-${id}` })))
  assert(bootstrap.type === 'Bootstrap')
  const first = bootstrapEntry(bootstrap.members)
  if (change !== 'replace') return { first, bootstrap }
  const configuration = withDetails(present(first.configuration), new Map())
  const [voters, learners] = [members.slice(0, -1), members.slice(-1)]
  const [replaces = null] = members.slice(-2)
  const described = configuration.members.map((member) => {
    const details = present(member.details)
    return learners.includes(member.id) ? { ...member, details: { ...details, replaces } } : member
  })
  const begun = {
    ...first,
    configuration: { ...configuration, voters, learners, members: described },
  }
  return { first: begun, bootstrap: { type: 'Append', entries: [begun] } }
}

function changeOf(members: readonly NodeId[], change: WorldChange): MemberChange {
  const id = present(members.at(-1))
  return change === 'remove' ? { type: 'Remove', id } : { type: 'Promote', id }
}

/**
 * Models Raft's timers as events. Any amount of time may pass at one node and none at another,
 * which covers every real clock. So a running timer may fire at any moment, and its progress is not
 * part of the state. A leader steps down after two quorum checks without replies in between, which
 * may also happen at any moment.
 */
function timersOf(termMax: number): Timer<Raft>[] {
  return [
    {
      name: 'election timeout',
      cost: 'timeouts',
      enabled: ({ state }) =>
        state.role.type !== 'leader' && mayCampaign(state) && state.term < termMax,
      arm: ({ state }) => {
        state.electionElapsed = state.electionTimeout - 1
      },
    },
    {
      name: 'heartbeat',
      cost: 'resends',
      enabled: ({ state }) => state.role.type === 'leader',
      arm: ({ state }) => {
        if (state.role.type === 'leader') state.role.heartbeatElapsed = HEARTBEAT_TICKS - 1
      },
    },
    {
      name: 'asks for votes again',
      cost: 'resends',
      enabled: ({ state }) =>
        state.role.type === 'pre-candidate' || state.role.type === 'candidate',
      arm: ({ state }) => {
        state.electionElapsed = HEARTBEAT_TICKS - 1
      },
    },
    {
      name: 'asks for a read index again',
      cost: 'resends',
      enabled: ({ state: { role } }) =>
        role.type === 'follower' && role.reads.some(({ index }) => index === null),
      arm: ({ state: { role } }) => {
        if (role.type === 'follower')
          for (const read of role.reads) read.elapsed = HEARTBEAT_TICKS - 1
      },
    },
    {
      name: 'the next step of a change',
      cost: 'resends',
      enabled: ({ state }) => state.role.type === 'leader' && isChanging(state),
      arm: () => {},
    },
    {
      name: 'no answers from a majority',
      cost: 'stepDowns',
      enabled: ({ state }) => state.role.type === 'leader',
      arm: ({ state }) => {
        state.electionElapsed = ELECTION_TICKS - 1
      },
    },
  ]
}

function failoverTimers(members: readonly NodeId[], termMax: number): Timer<Raft>[] {
  return [
    {
      name: "the leader's connection closes",
      cost: 'timeouts',
      enabled: ({ state: { role, term } }) =>
        role.type === 'follower' && role.leader !== null && term < termMax,
      // Forget the last failover, or the node would ignore this event for an election timeout.
      arm: ({ state }) => {
        state.failover = undefined
      },
      disconnected: members,
    },
    {
      name: 'its turn after the closed connection',
      cost: 'resends',
      enabled: ({ state }) => state.failover?.turnAt != null,
      arm: ({ state }) => {
        present(state.failover).turnAt = 0
      },
    },
  ]
}

/** Whether a tick makes the leader append another configuration, or step down. */
function isChanging(s: State): boolean {
  const { index, configuration } = present(s.configurations.at(-1))
  const isOver = configuration.votersOutgoing.length === 0 && isVoter(configuration, s.id)
  return !isOver && index <= s.commitIndex
}

/**
 * Adjusts the core before a step, to skip behaviour that the search covers in another way.
 * - A follower that recently heard from its leader ignores vote requests. That equals a dropped
 *   message, so here the election timeout has always passed.
 * - A leader announces a commit with an early heartbeat. Heartbeats are separate events, so here
 *   all followers count as informed.
 */
function beforeStep({ state }: Raft, input: Input<Message>): void {
  const type = input.type === 'Receive' ? input.message.type : null
  const asks = type === 'PreVote' || type === 'RequestVote'
  if (asks && state.role.type === 'follower') state.electionElapsed = ELECTION_TICKS
  if (state.role.type !== 'leader') return
  for (const p of state.role.progress.values()) {
    p.sentCommit = Number.MAX_SAFE_INTEGER
    // A membership change requires connected members, so treat all as having replied recently.
    p.wasActive = true
  }
}

/** Normalizes the state. Each comment below explains why no step can notice the change. */
function normalise(s: State, first: LogEntry): number {
  // Random numbers only determine election timeouts, which are events here.
  Object.assign(s.random, seededRandom(1))
  // Reset the timers' counters, since each is set again before the step that reads it.
  s.electionTimeout = 2 * ELECTION_TICKS - 1
  s.electionElapsed = 0
  if (s.role.type === 'follower') for (const read of s.role.reads) read.elapsed = 0
  // A failover that is over only makes the node ignore the next closed connection.
  if (s.failover?.isOver === true) s.failover = undefined
  if (s.failover !== undefined) {
    s.failover.elapsed = 0
    if (s.failover.turnAt !== null) s.failover.turnAt = ELECTION_TICKS
  }
  // All entries have the same time. Only a leadership transfer checks whether the clock has ticked,
  // and the search has no transfers.
  s.now = NOW_MS
  // `unsynced` counts the ticks until a disk is considered stalled, and no disk stalls here.
  s.unsynced = { batch: 0, ticks: 0 }
  // `termBatch` is read only once the disk has stalled for half an election timeout.
  s.termBatch = 0
  // No caller waits for the outcome of a membership change.
  s.endedChange = null
  s.leaderCommit = 0
  // This count only triggers a snapshot after megabytes, which a few entries never reach.
  s.appliedBytesSinceSnapshot = 0
  // The first entry is the same everywhere. All nodes share one object, which renaming does not
  // change.
  const begin = s.log.entries[0]
  if (begin !== undefined && begin.index === first.index) s.log.entries[0] = first
  for (const [i, at] of s.configurations.entries())
    if (at.index === first.index)
      s.configurations[i] = { index: at.index, configuration: present(first.configuration) }
  if (s.role.type === 'leader') normaliseLeader(s.role)
  return normaliseBatches(s)
}

function normaliseLeader(role: State['role'] & { type: 'leader' }): void {
  role.heartbeatElapsed = 0
  // No election timeout passes, so a learner counts as caught up once its entries are in flight.
  role.checkedIndex = Number.MAX_SAFE_INTEGER
  for (const p of role.progress.values()) {
    // Only the leader's quorum check reads these two flags, and that check is an event here.
    p.recentActive = false
    p.wasActive = false
    // `beforeStep` sets `sentCommit` before each step.
    p.sentCommit = 0
  }
}

/**
 * Renumbers batches so that the last one on disk is 0, and returns its old number. This is safe
 * because batch numbers only grow, and are only compared with that batch.
 */
function normaliseBatches(s: State): number {
  const zero = s.persistedBatch
  if (zero === 0) return 0
  s.persistedBatch = 0
  s.batch -= zero
  s.log.batches = s.log.batches.map((batch) => Math.max(0, batch - zero))
  if (s.role.type === 'candidate')
    s.role = { ...s.role, voteBatch: Math.max(0, s.role.voteBatch - zero) }
  return zero
}

/** Returns a minimal log that recovers to the same state as `records`, also after more appends. */
function compact(
  id: NodeId,
  records: readonly WalRecord[],
  given: { readonly options: Options; readonly bootstrap: WalRecord },
): WalRecord[] {
  const self = { id, seed: 1, incarnation: 1 }
  // State term 1 explicitly, since a log that lacks a Bootstrap record does not imply it.
  const formedIn = { type: 'HardState', term: 1, votedFor: null } as const
  const { state } = raft.recover([formedIn, ...records], self, given.options).core
  const { term, votedFor } = state
  const entries = state.log.entries.slice(1)
  return [
    given.bootstrap,
    { type: 'HardState', term, votedFor },
    ...(entries.length === 0 ? [] : [{ type: 'Append' as const, entries }]),
  ]
}

function factsOf(
  s: State,
  given: {
    readonly disk: readonly WalRecord[]
    readonly reads: readonly ReadState[]
    readonly members: readonly NodeId[]
    readonly textOf: (entry: LogEntry) => string
  },
): RaftFacts {
  const { disk, reads, members, textOf } = given
  const durable: string[] = ['']
  for (const record of disk)
    if (record.type === 'Append')
      durable.push(...record.entries.filter(({ index }) => index > 1).map(textOf))
  return {
    term: s.term,
    leads: s.role.type === 'leader',
    commitIndex: s.commitIndex,
    terms: s.log.entries.map((entry) => entry.term),
    // The first entry is on every node from the start.
    log: s.log.entries.map((entry, i) => (i === 0 ? '' : textOf(entry))),
    durable,
    voters: voterSets(configurationOf(s)).map((ids) => ids.map((id) => members.indexOf(id))),
    reads,
  }
}
