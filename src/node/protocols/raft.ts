/** Sets up a node that runs Raft. */

import { present } from '../../base/assert.js'
import { NO_SEALS } from '../../consensus/authentication/handshake-seals.js'
import { protocols } from '../../consensus/protocols.js'
import {
  DEFAULT_OPTIONS,
  type Message,
  type Options,
  type Raft,
  type WalRecord,
} from '../../consensus/raft/index.js'
import { recordableRaft } from '../../diagnostics/incident/raft.js'
import { traceableRaft } from '../../diagnostics/trace/raft.js'
import type { NodeConfig } from '../config.js'
import { logBytesPerSnapshot, memoryMax } from '../host/memory.js'
import { ByzantineSwitches } from './byzantine.js'
import type { NodeProtocol } from './protocol.js'
import { RaftMembership } from './raft-membership.js'
import { memberProofOf } from './stream-proof.js'

/**
 * The minimum log capacity, so that writes continue while a snapshot is written, even with a small
 * `--snapshot-count`. A separate byte limit bounds the memory.
 */
const LOG_ENTRIES_MIN = 10_000

/**
 * The bytes of log between two checkpoints of the store. Startup replays up to twice this
 * (docs/reference/performance.md). A smaller value would slow writes, as each checkpoint rewrites
 * the frequently changed pages.
 */
const CHECKPOINT_BYTES = 8 * 1024 * 1024

/** Sets up Raft for a node. `hasPages` is true if the state machine writes checkpoints. */
export function raftOf(
  config: NodeConfig,
  memoryBytes: number = memoryMax(),
  hasPages = false,
): NodeProtocol<Message, WalRecord> {
  const options = {
    ...optionsOf(config, memoryBytes),
    ...(hasPages ? { checkpoints: checkpointsOf(config) } : {}),
  }
  const encodeMessage = messageEncoder(config.timing.heartbeatMs / 2, () => performance.now())
  let core: Raft | null = null
  return {
    protocol: { ...protocols.raft, encodeMessage },
    recover: (records, self) => {
      const recovered = protocols.raft.recover(records, self, options)
      core = recovered.core
      return recovered
    },
    traceable: () => traceableRaft(present(core)),
    recordable: () => recordableRaft(present(core)),
    isBootstrapped: (records) =>
      records.some(
        (record) =>
          record.type === 'Bootstrap' ||
          // An added member has no Bootstrap record, as it gets its first entries from the leader.
          record.type === 'Append' ||
          record.type === 'SnapshotInstalled' ||
          record.type === 'Lost' ||
          (record.type === 'State' && record.snapshot !== null),
      ),
    wallClock: false,
    membership: (node) => new RaftMembership(node),
    signedReplies: () => null,
    submitting: {},
    memberProof: () => memberProofOf(config, undefined),
    seals: NO_SEALS,
    weakQuorum: 1,
    electsLeader: true,
    certifiesState: false,
    firstRole: 'follower',
    behindMax: 100,
    byzantine: new ByzantineSwitches([]),
    advice: () => null,
    counters: () => [],
    details: () => undefined,
  }
}

function checkpointsOf({ checkpointBytes: bytes = CHECKPOINT_BYTES }: NodeConfig) {
  return { bytes, oldBytes: bytes / 2, oldMs: 30_000 }
}

function optionsOf({ timing, limits }: NodeConfig, memoryBytes: number): Options {
  const logBytes = logBytesPerSnapshot(memoryBytes)
  return {
    ...DEFAULT_OPTIONS,
    electionTicks: Math.max(2, Math.round(timing.electionTimeoutMs / timing.tickMs)),
    firstElectionTicks: Math.max(1, Math.round(timing.heartbeatMs / timing.tickMs)),
    heartbeatTicks: Math.max(1, Math.round(timing.heartbeatMs / timing.tickMs)),
    snapshotEntries: limits.snapshotEntries,
    logEntriesMax: Math.max(2 * limits.snapshotEntries, LOG_ENTRIES_MIN),
    snapshotBytes: logBytes,
    keepBytes: logBytes,
    uncommittedBytesMax: logBytes,
    keepEntries: limits.keepEntries,
  }
}

type AppendEntries = Message & { readonly type: 'AppendEntries' }
type Reply = Message & { readonly type: 'AppendEntriesReply'; readonly accepted: true }

/**
 * Returns a message encoder that avoids duplicate work. Up-to-date followers share one encoded
 * AppendEntries, and a reply identical to the previous reply is dropped. For a single Put, a
 * follower would otherwise reply twice: to the entry, and to its commit. After `repeatMs` a
 * duplicate is sent anyway, so that every heartbeat gets a reply, which also makes up for lost
 * replies.
 */
export function messageEncoder(
  repeatMs: number,
  now: () => number,
): (message: Message) => Uint8Array | null {
  let last: Reply | null = null
  let sentAt = 0
  const encodeAppend = onceForAllFollowers()
  return (message) => {
    if (message.type === 'AppendEntries') return encodeAppend(message)
    if (message.type === 'AppendEntriesReply') {
      if (!message.accepted) last = null
      else if (last !== null && isSame(last, message) && now() - sentAt < repeatMs) return null
      else {
        last = message
        sentAt = now()
      }
    }
    return protocols.raft.encodeMessage(message)
  }
}

/** Whether two replies are equal. Skips the incarnation, which is always this node's. */
function isSame(one: Reply, other: Reply): boolean {
  return one.matchIndex === other.matchIndex && one.round === other.round && one.term === other.term
}

/** Encodes identical AppendEntries once for all followers, so they are also framed only once. */
function onceForAllFollowers(): (message: AppendEntries) => Uint8Array | null {
  let last: AppendEntries | null = null
  let bytes: Uint8Array | null = null
  return (message) => {
    if (last === null || !isSameAppend(last, message)) bytes = protocols.raft.encodeMessage(message)
    last = message
    return bytes
  }
}

/**
 * Whether two AppendEntries are equal. Comparing the number of entries suffices: within a term, a
 * leader always has the same entries after a given index.
 */
function isSameAppend(one: AppendEntries, other: AppendEntries): boolean {
  return (
    one.term === other.term &&
    one.prev.index === other.prev.index &&
    one.entries.length === other.entries.length &&
    one.leaderCommit === other.leaderCommit &&
    one.round === other.round &&
    one.agreedTime === other.agreedTime
  )
}
