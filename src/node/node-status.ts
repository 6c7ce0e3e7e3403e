/** What a node reports about itself and its peers, for `status` and the dashboard. */

import { VERSION } from '../base/version.js'
import {
  type Features,
  featureSet,
  READABLE,
  releaseOf,
  unreadable,
} from '../consensus/features.js'
import type { NodeId } from '../consensus/ids.js'
import type { TargetFaults } from '../gen/quorate/v1/faults.js'
import type { PbftStatus, StatusResponse } from '../gen/quorate/v1/quorate.js'
import type { Sample } from '../replica/dashboard-answers.js'
import type { Driver } from '../replica/driver/driver.js'
import type { DriverStatus } from '../replica/driver/setup.js'
import type { Replica } from '../replica/replica.js'
import type { SignedSubmissions } from '../server/signed-submissions.js'
import type { NodeConfig } from './config.js'
import type { DataDirIdentity } from './data-dir.js'
import { endpointsOf, type KnownMember } from './members/known.js'
import { PROOF_IS_OPTIONAL } from './members/stream-proof.js'
import type { Signing } from './protocol.js'
import { featuresOfNew } from './senders.js'

/** A replica of either protocol. */
export type Running = Pick<
  Replica<never, never>,
  | 'machine'
  | 'queue'
  | 'snapshots'
  | 'scrubber'
  | 'transfer'
  | 'handOver'
  | 'readUnordered'
  | 'disconnected'
  | 'neededSnapshot'
  | 'isRemovingLog'
  | 'removeOlderSnapshots'
> & { readonly driver: Pick<Driver<never, never>, keyof Driver<never, never>> }

/** Facts about the process, and what other parts of it report. */
export interface NodeFacts {
  readonly config: NodeConfig
  readonly uid: string
  readonly clusterId: string
  readonly incarnation: number
  /** The driver's clock: monotonic ms. */
  readonly now: () => number
  /** Returns what the data directory records. */
  readonly directory: () => DataDirIdentity
  /** Null with Raft, where nothing is signed. */
  readonly signing: Signing | null
  readonly signed: SignedSubmissions | null
  /** Returns undefined with Raft. */
  readonly pbft: () => PbftStatus | undefined
  /** What may help a node that is not ready, or null. */
  readonly advice?: () => string | null
  /** Byzantine behaviours that were injected. */
  readonly lies: () => readonly string[]
  /** As `memberAuthority` of `ServedReplica`. */
  readonly authority: () => Uint8Array | null
  /** Problems that an operator should solve. */
  readonly warnings: () => readonly string[]
  /** When the first of its certificates expires (ms since 1970), or null if it has none. */
  readonly certificateEndsAtMs: () => number | null
  /** Recent mean time of a sync of the log, or null before the first one. */
  readonly syncMs: () => number | null
  /** Returns `host:port` for clients of a peer, or an empty string. */
  readonly clientEndpointOf: (id: NodeId) => string
}

/** What this node knows of its peers. */
export interface PeersView {
  blocked(): readonly NodeId[]
  faults(): { readonly targets: readonly TargetFaults[] }
  connected(id: NodeId): boolean
  /** Features that the peer can read. Null if it has sent nothing since this node started. */
  readableBy(id: NodeId): Features | null
}

export interface StoreSize {
  readonly bytes: number
  /** Null if there is no quota. */
  readonly quotaBytes: number | null
}

export interface StatusParts {
  readonly facts: NodeFacts
  readonly peers: PeersView
  /** Null while the node starts or stops. */
  readonly running: Running | null
  readonly stateHash: string | null
  readonly members: readonly KnownMember[]
  /** `host:port` for clients of this node. */
  readonly endpoint: string
  readonly store: StoreSize
  readonly counters: ReadonlyMap<string, number>
  readonly uptimeMs: number
  /** Committed entries that this node has not applied, and the estimated time for them. */
  readonly entriesBehind: number
  readonly catchUpMs: number | null
  /** The last sample of the dashboard's charts. */
  readonly recent: Sample | undefined
}

export function nodeStatus(parts: StatusParts): StatusResponse {
  const { facts, peers, running, members, endpoint, store, recent } = parts
  const { config, uid, clusterId, incarnation } = facts
  const status = running?.driver.status() ?? null
  const leader = status?.leader ?? null
  const directory = facts.directory()
  // The machine has fewer while the node starts and replays its log.
  const features = featureSet([...directory.features, ...(running?.machine.features ?? [])])
  // A PBFT replica without a client key enables nothing by itself.
  const ofNew = featuresOfNew(facts.signing?.client === null ? {} : directory)
  const endpointOf = (id: NodeId): string =>
    id === config.name ? endpoint : facts.clientEndpointOf(id)
  return {
    name: config.name,
    label: labelOf(members, config.name),
    endpoint,
    pid: process.pid,
    version: VERSION,
    protocol: config.protocol,
    role: status?.role ?? (config.protocol === 'pbft' ? 'backup' : 'follower'),
    term: status?.term ?? 0,
    leader: leader ?? '',
    leaderEndpoint: leader === null ? '' : endpointOf(leader),
    firstIndex: status?.firstIndex ?? 0,
    lastIndex: status?.lastIndex ?? 0,
    commitIndex: status?.commitIndex ?? 0,
    // What the machine has applied; the core only knows what it has passed on.
    appliedIndex: running?.machine.appliedIndex ?? 0,
    entriesBehind: parts.entriesBehind,
    catchUpMs: parts.catchUpMs ?? undefined,
    snapshotIndex: status?.snapshotIndex ?? 0,
    stateHash: parts.stateHash ?? '',
    agreedTimeMs: running?.machine.time ?? 0,
    blocked: [...peers.blocked()],
    faults: [...peers.faults().targets],
    peers: peerStatus(parts, status),
    incarnation,
    uid,
    clusterId,
    formed: status !== null,
    configuration: configurationOf(status),
    uptimeMs: parts.uptimeMs,
    faultInjection: config.enableFaultInjection,
    counters: [...parts.counters].map(([name, value]) => ({ name, value })),
    pbft: facts.pbft(),
    lies: [...facts.lies()],
    storeBytes: store.bytes,
    quotaBytes: store.quotaBytes ?? undefined,
    certificateEndsAtMs: facts.certificateEndsAtMs() ?? undefined,
    diskSyncUs: microseconds(facts.syncMs()),
    requestMedianUs: microseconds(recent?.medianMs),
    requestSlowestUs: microseconds(recent?.slowestMs),
    warnings: [
      ...(config.peerAuth.mode === 'optional' ? [PROOF_IS_OPTIONAL] : []),
      ...facts.warnings(),
    ],
    upgrade: {
      writes: releaseOf(features),
      reads: releaseOf(READABLE),
      readable: [...READABLE],
      finished: unreadable(READABLE, features).size === 0,
      formedBy: ofNew.size === 0 ? undefined : releaseOf(ofNew),
    },
  }
}

/** Returns a member's name for people, unless that is its id. */
function labelOf(members: readonly KnownMember[], id: NodeId): string | undefined {
  return members.find((one) => one.id === id && !['', id].includes(one.name))?.name
}

function peerStatus(
  { facts, peers, members }: StatusParts,
  status: DriverStatus | null,
): StatusResponse['peers'] {
  const { config } = facts
  return [...endpointsOf(members, config.name)].map(([name, address]) => {
    const matchIndex = status?.matchIndex.get(name) ?? 0
    const readable = peers.readableBy(name)
    const leads = status?.role === 'leader' || config.protocol === 'pbft'
    return {
      name,
      label: labelOf(members, name),
      address: address.replace(/^https:\/\//, ''),
      connected: peers.connected(name),
      reads: readable === null ? '' : releaseOf(readable),
      matchIndex,
      lag: status !== null && leads ? Math.max(0, status.lastIndex - matchIndex) : 0,
    }
  })
}

function microseconds(ms: number | null | undefined): number | undefined {
  return ms == null ? undefined : Math.round(ms * 1_000)
}

function configurationOf(status: DriverStatus | null): StatusResponse['configuration'] {
  if (status === null) return undefined
  const c = status.configuration
  return {
    members: c.members.map((member) => ({ name: member.id, uid: member.uid })),
    voters: [...c.voters],
    votersOutgoing: [...c.votersOutgoing],
    learners: [...c.learners],
    learnersNext: [...c.learnersNext],
    autoLeave: c.autoLeave,
  }
}
