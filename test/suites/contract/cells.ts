/**
 * What each promise comes to through each way in. The type has no defaults, so a new way or a new
 * promise does not compile without its cells.
 */
import type { ProtocolName } from '../../../src/consensus/protocols.js'
import type { PROMISES } from './promises.js'
import type { SEEDED_PROMISES } from './seeded.js'
import type { WAYS } from './ways.js'

export type WayName = keyof typeof WAYS
export type PromiseName = keyof typeof PROMISES | keyof typeof SEEDED_PROMISES

export type Verdict =
  /** With `hasGap`, it fails in a special situation. gaps.test.ts shows it, and the page states it. */
  | { readonly is: 'kept'; readonly hasGap?: true }
  | { readonly is: 'void'; readonly because: string }
  /** The promise runs all the same, and has to fail in this way. docs/promises.md states it. */
  | { readonly is: 'limit'; readonly failure: RegExp }

export interface Cell {
  readonly way: WayName
  readonly promise: PromiseName
  readonly protocol: ProtocolName
  readonly verdict: Verdict
}

const KEPT: Verdict = { is: 'kept' }
const GAP: Verdict = { is: 'kept', hasGap: true }

const NO_CALL: Verdict = { is: 'void', because: 'it has no such call' }
const NO_LEARNERS: Verdict = { is: 'void', because: 'PBFT has no learners' }
const NO_PEERS: Verdict = { is: 'void', because: 'a command runs only a node without peers' }
const BRIEF: Verdict = { is: 'void', because: 'its node ends with the command' }
const ONE_CALL: Verdict = { is: 'void', because: 'a command exits after one call' }
const NO_LINK: Verdict = { is: 'void', because: 'its node is on the same machine' }
const FOR_PBFT: Verdict = { is: 'void', because: 'a gateway refuses a Raft cluster' }

const BANNED: Verdict = { is: 'limit', failure: /rpc not supported for learner/ }
const ROOT: Verdict = { is: 'limit', failure: /^the call was not refused/ }
const HOURLY: Verdict = { is: 'limit', failure: /in vain for the write in the archive$/ }

const TABLE: Record<WayName, Record<PromiseName, readonly [raft: Verdict, pbft: Verdict]>> = {
  Client: {
    values: [KEPT, KEPT],
    errors: [KEPT, KEPT],
    readiness: [KEPT, KEPT],
    calls: [KEPT, KEPT],
    watches: [NO_CALL, NO_CALL],
    leases: [NO_CALL, NO_CALL],
    workers: [NO_CALL, NO_CALL],
    learner: [KEPT, NO_LEARNERS],
    quota: [KEPT, KEPT],
    compaction: [KEPT, KEPT],
    retention: [KEPT, KEPT],
    rights: [KEPT, KEPT],
    archive: [KEPT, HOURLY],
    problems: [KEPT, KEPT],
    procedures: [NO_CALL, NO_CALL],
    fleets: [KEPT, KEPT],
    capacity: [KEPT, KEPT],
    release: [KEPT, KEPT],
  },
  EtcdClient: {
    values: [KEPT, KEPT],
    errors: [KEPT, KEPT],
    readiness: [KEPT, KEPT],
    calls: [KEPT, KEPT],
    watches: [GAP, GAP],
    leases: [KEPT, KEPT],
    workers: [KEPT, KEPT],
    learner: [BANNED, NO_LEARNERS],
    quota: [KEPT, KEPT],
    compaction: [KEPT, KEPT],
    retention: [KEPT, KEPT],
    rights: [KEPT, KEPT],
    archive: [KEPT, HOURLY],
    problems: [KEPT, KEPT],
    procedures: [KEPT, KEPT],
    fleets: [KEPT, KEPT],
    capacity: [KEPT, KEPT],
    release: [KEPT, KEPT],
  },
  'remote tables': {
    values: [KEPT, KEPT],
    errors: [KEPT, KEPT],
    readiness: [KEPT, KEPT],
    calls: [KEPT, KEPT],
    watches: [KEPT, KEPT],
    leases: [NO_CALL, NO_CALL],
    workers: [KEPT, KEPT],
    learner: [BANNED, NO_LEARNERS],
    quota: [KEPT, KEPT],
    compaction: [KEPT, KEPT],
    retention: [KEPT, KEPT],
    rights: [KEPT, KEPT],
    archive: [KEPT, HOURLY],
    problems: [KEPT, KEPT],
    procedures: [KEPT, KEPT],
    fleets: [KEPT, KEPT],
    capacity: [KEPT, KEPT],
    release: [KEPT, KEPT],
  },
  createNode: {
    values: [KEPT, KEPT],
    errors: [KEPT, KEPT],
    readiness: [KEPT, KEPT],
    calls: [KEPT, KEPT],
    watches: [KEPT, KEPT],
    leases: [KEPT, KEPT],
    workers: [KEPT, KEPT],
    learner: [KEPT, NO_LEARNERS],
    quota: [KEPT, KEPT],
    compaction: [KEPT, KEPT],
    retention: [KEPT, KEPT],
    rights: [ROOT, KEPT],
    archive: [KEPT, HOURLY],
    problems: [KEPT, KEPT],
    procedures: [KEPT, KEPT],
    fleets: [KEPT, KEPT],
    capacity: [NO_LINK, NO_LINK],
    release: [KEPT, KEPT],
  },
  holder: {
    values: [KEPT, KEPT],
    errors: [KEPT, KEPT],
    readiness: [KEPT, KEPT],
    calls: [KEPT, KEPT],
    watches: [KEPT, KEPT],
    leases: [NO_CALL, NO_CALL],
    workers: [KEPT, KEPT],
    learner: [KEPT, NO_LEARNERS],
    quota: [KEPT, KEPT],
    compaction: [KEPT, KEPT],
    retention: [KEPT, KEPT],
    rights: [ROOT, KEPT],
    archive: [KEPT, HOURLY],
    problems: [KEPT, KEPT],
    procedures: [KEPT, KEPT],
    fleets: [KEPT, KEPT],
    capacity: [NO_LINK, NO_LINK],
    release: [KEPT, KEPT],
  },
  'second process': {
    values: [KEPT, KEPT],
    errors: [KEPT, KEPT],
    readiness: [KEPT, KEPT],
    calls: [KEPT, KEPT],
    watches: [KEPT, KEPT],
    leases: [NO_CALL, NO_CALL],
    workers: [KEPT, KEPT],
    learner: [KEPT, NO_LEARNERS],
    quota: [KEPT, KEPT],
    compaction: [KEPT, KEPT],
    retention: [KEPT, KEPT],
    rights: [ROOT, KEPT],
    archive: [KEPT, HOURLY],
    problems: [KEPT, KEPT],
    procedures: [KEPT, KEPT],
    fleets: [KEPT, KEPT],
    capacity: [NO_LINK, NO_LINK],
    release: [KEPT, KEPT],
  },
  command: {
    values: [KEPT, KEPT],
    errors: [KEPT, KEPT],
    readiness: [KEPT, KEPT],
    calls: [KEPT, KEPT],
    watches: [NO_CALL, NO_CALL],
    leases: [NO_CALL, NO_CALL],
    workers: [NO_CALL, NO_CALL],
    learner: [KEPT, NO_LEARNERS],
    quota: [KEPT, KEPT],
    compaction: [KEPT, KEPT],
    retention: [KEPT, KEPT],
    rights: [ROOT, KEPT],
    archive: [KEPT, HOURLY],
    problems: [KEPT, KEPT],
    procedures: [NO_CALL, NO_CALL],
    fleets: [ONE_CALL, ONE_CALL],
    capacity: [NO_LINK, NO_LINK],
    release: [ONE_CALL, ONE_CALL],
  },
  'lone command': {
    values: [KEPT, NO_PEERS],
    errors: [KEPT, NO_PEERS],
    readiness: [NO_PEERS, NO_PEERS],
    calls: [NO_PEERS, NO_PEERS],
    watches: [NO_CALL, NO_PEERS],
    leases: [NO_CALL, NO_PEERS],
    workers: [NO_CALL, NO_PEERS],
    learner: [NO_PEERS, NO_PEERS],
    quota: [KEPT, NO_PEERS],
    compaction: [KEPT, NO_PEERS],
    retention: [BRIEF, NO_PEERS],
    rights: [ROOT, NO_PEERS],
    archive: [KEPT, NO_PEERS],
    problems: [KEPT, NO_PEERS],
    procedures: [NO_CALL, NO_PEERS],
    fleets: [ONE_CALL, NO_PEERS],
    capacity: [NO_LINK, NO_PEERS],
    release: [ONE_CALL, NO_PEERS],
  },
  gateway: {
    values: [FOR_PBFT, KEPT],
    errors: [FOR_PBFT, KEPT],
    readiness: [FOR_PBFT, KEPT],
    calls: [FOR_PBFT, KEPT],
    watches: [FOR_PBFT, GAP],
    leases: [FOR_PBFT, KEPT],
    workers: [FOR_PBFT, KEPT],
    learner: [FOR_PBFT, NO_LEARNERS],
    quota: [FOR_PBFT, KEPT],
    compaction: [FOR_PBFT, KEPT],
    retention: [FOR_PBFT, KEPT],
    rights: [FOR_PBFT, KEPT],
    archive: [FOR_PBFT, HOURLY],
    problems: [FOR_PBFT, KEPT],
    procedures: [FOR_PBFT, KEPT],
    fleets: [FOR_PBFT, KEPT],
    capacity: [FOR_PBFT, KEPT],
    release: [FOR_PBFT, KEPT],
  },
}

export const CELLS: readonly Cell[] = Object.entries(TABLE).flatMap(([way, row]) =>
  Object.entries(row).flatMap(([promise, [raft, pbft]]) => {
    const place = { way: way as WayName, promise: promise as PromiseName }
    return [
      { ...place, protocol: 'raft', verdict: raft },
      { ...place, protocol: 'pbft', verdict: pbft },
    ]
  }),
)
