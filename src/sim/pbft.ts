/**
 * PBFT in the simulator. Keys cannot be forged, and every signature is verified before the core
 * receives a message.
 */

import { chance, pick } from '../base/random.js'
import type { Request } from '../consensus/contract.js'
import { hollowBytes } from '../consensus/fault-injection/byzantine/index.js'
import type { Index } from '../consensus/ids.js'
import { signedBytes } from '../consensus/pbft/encoding.js'
import { beganAt, isEpochDurable } from '../consensus/pbft/epochs.js'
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
import { decodedOnce } from './decoded.js'
import { FakeHasher } from './disk/fake-hasher.js'
import { EpochKeys, keyName } from './epoch-keys.js'
import { fakeKeys, fakeVerify } from './fake-suite.js'
import { BYZANTINE_KINDS, type FaultKind, WALL_CLOCK_KINDS, WRONG_TIME } from './faults.js'
import { PBFT_MARKS } from './marks/pbft-table.js'
import { pbftByzantine } from './pbft-byzantine.js'
import type { SimProtocol } from './protocol.js'
import { STREAM, streamOf } from './streams.js'
import { DAMAGES, type SwarmOptions } from './swarm.js'

const CLUSTER_ID = 'sim'
const BATCH_REQUESTS_MIN = 16
/**
 * A view change contains a certificate for each index of the window, and every start reads the
 * whole log.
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
/** Extension of the fault phase until enough operations have succeeded (ms). */
const LONGER_MS = 5_000
/**
 * Mostly the smallest cluster that tolerates one faulty replica, and sometimes the smallest for
 * two.
 */
const SIZES = [4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 4, 5, 6, 7] as const
/** Share of the seeds with faults that have Byzantine replicas. */
const BYZANTINE_SHARE = 0.7
/** Share of the seeds with under f Byzantine replicas in which others may lose synced data. */
const FRAIL_SHARE = 0.5
/** Drawn separately, so that they can be combined with any other behaviour. */
const APART: readonly FaultKind[] = [
  'byzantine-hollow-commits',
  'byzantine-twins',
  'byzantine-off-by-one',
  WRONG_TIME,
]
const APART_SHARE = 0.15
const DRAWN_KINDS = BYZANTINE_KINDS.filter((kind) => !APART.includes(kind))
/**
 * With two of four replicas down there is no progress, and three round trips are easily
 * interrupted, so there is more time between strikes.
 */
const NEMESIS_FACTOR = 2
/**
 * Each index costs about n² messages, whatever it contains. So clients send more requests at once
 * and less often, which needs fewer messages for the same number of operations.
 */
const BURST_FACTOR = 3
const THINK_FACTOR = 2
/**
 * Faults of state transfer only matter if other replicas repeatedly fall behind by more than a
 * window.
 */
const LAGGING: readonly FaultKind[] = [
  'byzantine-wrong-parts',
  'partition-isolate',
  'leader-left-behind',
  'process-killed',
]
const SHORT_MEMORY = { keepEntries: 1, snapshotEntries: 5 }
/** Long and frequent outages with enough requests meanwhile. */
const LONG_ABSENCE = { outageMsMax: 3_000, latencyMs: 1, nemesisMsMean: 400 }
/** View changes have several KiB, and every segment begins with one. */
const SEGMENT_FACTOR = 4

type PbftSim = SimProtocol<Message, WalRecord, Options, Pbft>

/** Returns the protocol for a replica whose key is valid since this epoch. */
function protocolWith(keys: EpochKeys): (since: number) => PbftSim['protocol'] {
  const encodeMessage = (message: Message) =>
    isShowable(message, keys) ? pbft.encodeMessage(message) : null
  const decodeMessage = decodedOnce((bytes) => {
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
      beganAt: ({ state }) => beganAt(state),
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
      // An index takes three round trips and syncs, so single requests would be slower than the
      // clients.
      batchRequestsMax: Math.max(
        BATCH_REQUESTS_MIN,
        Math.min(DEFAULT_OPTIONS.batchRequestsMax, swarm.entryRequestsMax),
      ),
      waitingRequestsMax: WAITING_REQUESTS_MAX,
      requestTicks: 2 * swarm.electionTicks,
      viewChangeTicks: 2 * swarm.electionTicks,
      viewChangeTicksMax: 8 * swarm.electionTicks,
      // Short enough to end within a run.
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
  // A replica that left a view alone cannot rejoin it until the next one. It executes committed
  // requests, but does not vote.
  quorumIsLed: true,
  snapshotHashing: {
    newHasher: () => new FakeHasher(),
    // Small, so that a few KB are divided into many parts on several levels.
    cutting: { chunkBytesMin: 128, chunkBytesMax: 1_024, bits: 8, fanOut: 4 },
  },
  fitted,
  newByzantine: pbftByzantine,
  liarsMax: faultsMax,
  sceptical: true,
  isMute: ({ state }) => state.mute,
  marks: PBFT_MARKS,
  // ~ the answers => the responses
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
  // The primary is determined by the view.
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
  if (!isFrail || (lies && faultsMax(nodes) === 1)) for (const kind of DAMAGES) kinds.delete(kind)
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
 * MAC-authenticated commits may prove nothing to a lagging replica. A real host checks this before
 * it sends them.
 */
function isShowable(message: Message, keys: EpochKeys): boolean {
  return message.type !== 'CommittedBatch' || message.commits.every((one) => isSigned(one, keys))
}

/**
 * Whether a COMMIT has a valid MAC but an invalid signature. A host counts it by its MAC (decision
 * 14). The simulator never detects it.
 */
function isHollow(commit: Commit, keys: EpochKeys): boolean {
  const { sender, epoch, signature } = commit
  return fakeVerify(keys.nameOf(sender, epoch), hollowBytes(CLUSTER_ID, commit), signature)
}
