/** Raft in the simulator. */

import {
  DEFAULT_OPTIONS,
  type Message,
  type Options,
  type Raft,
  raft,
} from '../consensus/raft/index.js'
import type { WalRecord } from '../consensus/raft/records.js'
import { RaftChecker } from './checkers/raft.js'
import { cachingDecoder } from './decoded.js'
import { PRODUCTION_LIMITS } from './limits.js'
import { RAFT_MARKS } from './marks/raft-table.js'
import type { SimProtocol } from './protocol.js'
import type { SwarmOptions } from './swarm.js'

/**
 * Uncommitted requests allowed per in-flight entry. A pipeline of one entry per round trip commits
 * this many in about ten seconds. With more, even a healthy cluster would not respond within a
 * minute.
 */
const UNCOMMITTED_OF_ONE = 256

function entriesUnderWay({
  appendEntriesMax,
  inflightMessagesMax,
  limits = PRODUCTION_LIMITS,
}: SwarmOptions): number {
  const { appendBytesMax, inflightBytesMax, entryBytesMax } = limits.raft
  const isNarrow = [appendBytesMax, inflightBytesMax, entryBytesMax].some(
    (max) => max !== undefined,
  )
  return isNarrow ? 1 : appendEntriesMax * inflightMessagesMax
}

export const raftSim: SimProtocol<Message, WalRecord, Options, Raft> = {
  protocol: { ...raft, decodeMessage: cachingDecoder(raft.decodeMessage) },
  options: (swarm) => ({
    ...DEFAULT_OPTIONS,
    ...swarm.limits?.raft,
    electionTicks: swarm.electionTicks,
    firstElectionTicks: swarm.heartbeatTicks,
    heartbeatTicks: swarm.heartbeatTicks,
    snapshotEntries: swarm.snapshotEntries,
    keepEntries: swarm.keepEntries,
    entryRequestsMax: swarm.entryRequestsMax,
    appendEntriesMax: swarm.appendEntriesMax,
    inflightMessagesMax: swarm.inflightMessagesMax,
    uncommittedRequestsMax: Math.min(
      DEFAULT_OPTIONS.uncommittedRequestsMax,
      UNCOMMITTED_OF_ONE * entriesUnderWay(swarm),
    ),
  }),
  wallClock: false,
  marks: RAFT_MARKS,
  // Allows for a heartbeat to each follower and its response, doubled because clocks differ.
  idleMessagesMax: ({ nodes, heartbeatTicks }, ticks) =>
    2 * 2 * (nodes - 1) * (1 + ticks / heartbeatTicks),
  entriesIn: (message) =>
    message.type === 'AppendEntries' ? message.entries.map(({ index }) => index) : [],
  entriesUnderWay,
  quorum: (n) => Math.floor(n / 2) + 1,
  newChecker: () => new RaftChecker(),
}
