/**
 * PBFT in the simulator. Keys cannot be forged, and every signature is verified before the core
 * receives a message.
 */

import { chance, pick } from '../base/random.js'
import type { Request } from '../consensus/contract.js'
import { invalidSignatureBytes } from '../consensus/fault-injection/byzantine/index.js'
import type { Index } from '../consensus/ids.js'
import { signedBytes } from '../consensus/pbft/encoding.js'
import { isEpochDurable, previousEpochEnd } from '../consensus/pbft/epochs.js'
import {
  DEFAULT_OPTIONS,
  type Message,
  type Options,
  type Pbft,
  pbft,
  type WalRecord,
} from '../consensus/pbft/index.js'
import { type Commit, type Statement, statementsOf } from '../consensus/pbft/messages.js'
import { epochOf, faultsMax, quorum } from '../consensus/pbft/quorum.js'
import { PbftChecker } from './checkers/pbft.js'
import { cachingDecoder } from './decoded.js'
import { FakeHasher } from './disk/fake-hasher.js'
import { EpochKeys, keyName } from './epoch-keys.js'
import { fakeKeys, fakeVerify } from './fake-suite.js'
import { BYZANTINE_KINDS, type FaultKind, WALL_CLOCK_KINDS } from './faults.js'
import { PBFT_MARKS } from './marks/pbft-table.js'
import { pbftByzantine } from './pbft-byzantine.js'
import type { SimProtocol } from './protocol.js'
import { STREAM, streamOf } from './streams.js'
import { CORRUPTION_KINDS, type SwarmOptions } from './swarm.js'

const CLUSTER_ID = 'sim'
const BATCH_REQUESTS_MIN = 16
/**
 * Caps the checkpoint interval to keep runs fast. A view change contains a certificate for each
 * index of the window, and every restart reads the whole log.
 */
const INTERVAL_MAX = 12
const SNAPSHOT_INDICES_MAX = 100
/** Maximum number of waiting requests, small enough to be reached. */
const WAITING_REQUESTS_MAX = 128
/**
 * Time allowed for finding a primary (simulated ms). Several views may fail first, each with a
 * longer timeout.
 */
const LEADER_MS = 60_000
/** How much the fault phase may be extended if too few operations have succeeded (ms). */
const LONGER_MS = 5_000
/** The cluster sizes to draw from: mostly the smallest for f = 1, sometimes that for f = 2. */
const SIZES = [4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 5, 6, 7] as const
/** Among the seeds with faults, the share that has Byzantine replicas. */
const BYZANTINE_SHARE = 0.7
/** Share of the seeds in which disks may lose synced data, if under f replicas are Byzantine. */
const FRAIL_SHARE = 0.5
/** These Byzantine faults are drawn separately, so that they combine with any other behaviour. */
const APART: readonly FaultKind[] = [
  'byzantine-hollow-commits',
  'byzantine-twins',
  'byzantine-off-by-one',
  'byzantine-wrong-time',
]
const APART_SHARE = 0.15
const DRAWN_KINDS = BYZANTINE_KINDS.filter((kind) => !APART.includes(kind))
/**
 * Faults are this many times rarer than with Raft. With two of four replicas down there is no
 * progress, and PBFT's three phases are easily interrupted.
 */
const NEMESIS_FACTOR = 2
/**
 * Each index costs about n² messages, whatever it contains. So clients send more requests at once
 * and less often, which needs fewer messages for the same number of operations.
 */
const BURST_FACTOR = 3
const THINK_FACTOR = 2
/**
 * The faults of a run that tests state transfer. They make replicas repeatedly fall behind by more
 * than a window, without which wrong snapshot parts would not matter.
 */
const LAGGING: readonly FaultKind[] = [
  'byzantine-wrong-parts',
  'partition-isolate',
  'leader-left-behind',
  'process-killed',
]
const SHORT_MEMORY = { keepEntries: 1, snapshotEntries: 5 }
/** Long, frequent outages on a fast network, so that a replica misses many requests. */
const LONG_ABSENCE = { outageMsMax: 3_000, latencyMs: 1, nemesisMsMean: 400 }
/** Log segments are larger than with Raft, as each begins with a view change of several KiB. */
const SEGMENT_FACTOR = 4

type PbftSim = SimProtocol<Message, WalRecord, Options, Pbft>

/** Returns the protocol for a replica whose key is valid since this epoch. */
function protocolWith(keys: EpochKeys): (since: number) => PbftSim['protocol'] {
  const encodeMessage = (message: Message) =>
    isShowable(message, keys) ? pbft.encodeMessage(message) : null
  const decodeMessage = cachingDecoder((bytes) => {
    const message = pbft.decodeMessage(bytes)
    return message !== null && isAuthentic(message, keys) ? admitted(message, keys) : null
  })
  return (since) => ({
    ...pbft,
    encodeMessage,
    decodeMessage,
    recover: (records, self, options) => {
      const crypto = fakeKeys(keyName(self.id, since))
      return pbft.recover(records, self, { ...options, crypto })
    },
  })
}

export const pbftSim: PbftSim = {
  protocol: protocolWith(new EpochKeys(CLUSTER_ID, []))(0),
  newKeys: (replicas) => {
    const keys = new EpochKeys(CLUSTER_ID, replicas)
    return {
      keys,
      protocolSince: protocolWith(keys),
      epochOf: ({ term }) => epochOf(term),
      isEpochDurable: ({ state }) => isEpochDurable(state),
      beganAt: ({ state }) => previousEpochEnd(state),
    }
  },
  options: (swarm) => {
    const checkpointInterval = Math.min(INTERVAL_MAX, Math.max(2, swarm.keepEntries))
    return {
      ...DEFAULT_OPTIONS,
      ...swarm.limits?.pbft,
      crypto: fakeKeys(''),
      clusterId: CLUSTER_ID,
      checkpointInterval,
      windowIndices: checkpointInterval * (swarm.inflightMessagesMax < 8 ? 2 : 3),
      pipelineIndices: Math.max(4, Math.min(16, swarm.inflightMessagesMax)),
      unpreparedIndices: swarm.inflightMessagesMax < 8 ? 1 : 4,
      lockstepClientsMin: swarm.awaitsClients === true ? 2 : DEFAULT_OPTIONS.lockstepClientsMin,
      // Enforce a minimum batch size. An index takes three phases and syncs, so ordering requests
      // one by one could not keep up with the clients.
      batchRequestsMax: Math.max(
        BATCH_REQUESTS_MIN,
        Math.min(DEFAULT_OPTIONS.batchRequestsMax, swarm.entryRequestsMax),
      ),
      waitingRequestsMax: WAITING_REQUESTS_MAX,
      requestTicks: 2 * swarm.electionTicks,
      viewChangeTicks: 2 * swarm.electionTicks,
      viewChangeTicksMax: 8 * swarm.electionTicks,
      // Keep a primary's trial period and tenure short enough to end within a run.
      trialTicks: 4 * swarm.electionTicks,
      tenureTicks: 16 * swarm.electionTicks,
      statusTicks: statusTicksOf(swarm.heartbeatTicks),
      snapshotIndices: Math.min(SNAPSHOT_INDICES_MAX, swarm.snapshotEntries),
      keepIndices: swarm.keepEntries,
    }
  },
  wallClock: true,
  // A lagging replica gets one response per Status message.
  entriesUnderWay: ({ limits }) => {
    const { catchUpBatchesMax, catchUpBytesMax } = { ...DEFAULT_OPTIONS, ...limits?.pbft }
    return Math.min(catchUpBatchesMax, catchUpBytesMax)
  },
  leaderMs: LEADER_MS,
  longerMs: LONGER_MS,
  // Only a quorum must know the primary. A replica that left a view alone executes committed
  // requests, but cannot vote until the next view.
  quorumIsLed: true,
  snapshotHashing: {
    newHasher: () => new FakeHasher(),
    // Small chunks, so that a snapshot of a few KB has many parts and a deep hash tree.
    cutting: { chunkBytesMin: 128, chunkBytesMax: 1_024, bits: 8, fanOut: 4 },
  },
  fitted,
  newByzantine: pbftByzantine,
  liarsMax: faultsMax,
  sceptical: true,
  isMute: ({ state }) => state.mute,
  marks: PBFT_MARKS,
  // Allows for a Status to each other replica, and the responses. A replica that left its view
  // alone is also sent the NEW-VIEW again.
  idleMessagesMax: ({ nodes, heartbeatTicks }, ticks) =>
    8 * nodes * (nodes - 1) * (1 + ticks / statusTicksOf(heartbeatTicks)),
  entriesIn: batchesIn,
  quorum,
  newChecker: () => new PbftChecker(),
}

function batchesIn(message: Message): readonly Index[] {
  switch (message.type) {
    case 'PrePrepare':
      return [message.proposed.index]
    case 'FetchedBatch':
      return [message.index]
    case 'CommittedBatch':
      return message.commits.slice(0, 1).map(({ index }) => index)
    default:
      return []
  }
}

function statusTicksOf(heartbeatTicks: number): number {
  return Math.max(2, 2 * heartbeatTicks)
}

/** Rejects key changes that fewer than Q replicas have signed, like a host's keyring. */
function admitted(message: Message, keys: EpochKeys): Message | null {
  const isForged = (request: Request) => keys.problem(request) !== null
  if (message.type === 'PrePrepare') return message.batch?.requests.some(isForged) ? null : message
  if (message.type !== 'Forward' || !message.requests.some(isForged)) return message
  return { ...message, requests: message.requests.filter((request) => !isForged(request)) }
}

function fitted(drawn: SwarmOptions, seed: number): SwarmOptions {
  const kinds = new Set(drawn.kinds)
  // PBFT has no leadership transfer, because the view determines the primary.
  kinds.delete('leadership-transferred')
  const r = streamOf(seed, STREAM.fit)
  const nodes = pick(r, SIZES)
  const { workload: load } = drawn
  const workload = {
    ...load,
    burstMax: BURST_FACTOR * load.burstMax,
    thinkMsMean: THINK_FACTOR * load.thinkMsMean,
    inflightMax: Math.max(load.inflightMax, BURST_FACTOR * load.burstMax),
  }
  const lies = !drawn.faultFree && chance(r, BYZANTINE_SHARE)
  const isFrail = chance(streamOf(seed, STREAM.frail, 1), FRAIL_SHARE)
  if (!isFrail || (lies && faultsMax(nodes) === 1))
    for (const kind of CORRUPTION_KINDS) kinds.delete(kind)
  if (lies) {
    kinds.add(pick(r, DRAWN_KINDS))
    kinds.add(pick(r, DRAWN_KINDS))
    for (const [i, kind] of APART.entries())
      if (chance(streamOf(seed, STREAM.apart, i), APART_SHARE)) kinds.add(kind)
  }
  if (!drawn.faultFree && chance(streamOf(seed, STREAM.wallClocks), APART_SHARE))
    for (const kind of WALL_CLOCK_KINDS) kinds.add(kind)
  const lags = kinds.has('byzantine-wrong-parts')
  return {
    ...drawn,
    ...(lags ? SHORT_MEMORY : {}),
    nodes,
    kinds: lags ? new Set(LAGGING) : kinds,
    hopeless: false,
    nemesisMsMean: NEMESIS_FACTOR * drawn.nemesisMsMean,
    ...(lags ? LONG_ABSENCE : {}),
    workload,
    segmentBytes: SEGMENT_FACTOR * drawn.segmentBytes,
  }
}

function isAuthentic(message: Message, keys: EpochKeys): boolean {
  if (statementsOf(message).every((statement) => isSigned(statement, keys))) return true
  return message.type === 'Commit' && isHollow(message, keys)
}

function isSigned(statement: Statement, keys: EpochKeys): boolean {
  const { sender, epoch, signature } = statement
  return fakeVerify(keys.nameOf(sender, epoch), signedBytes(CLUSTER_ID, statement), signature)
}

/**
 * Whether the message may be sent. A real host sends a CommittedBatch only if all its commits have
 * valid signatures, since commits that were accepted by their MACs prove nothing to others.
 */
function isShowable(message: Message, keys: EpochKeys): boolean {
  return message.type !== 'CommittedBatch' || message.commits.every((one) => isSigned(one, keys))
}

/**
 * Whether a COMMIT has a valid MAC but an invalid signature. A real host accepts it by its MAC
 * (docs/internals/decisions/0010), so the simulator delivers it too.
 */
function isHollow(commit: Commit, keys: EpochKeys): boolean {
  const { sender, epoch, signature } = commit
  return fakeVerify(
    keys.nameOf(sender, epoch),
    invalidSignatureBytes(CLUSTER_ID, commit),
    signature,
  )
}
