/** The first records of a restored member's log: the members and the initial snapshot. */
import type { Configuration, Core } from '../../consensus/contract.js'
import { DEFAULT_OPTIONS as PBFT_OPTIONS } from '../../consensus/pbft/index.js'
import { protocols } from '../../consensus/protocols.js'
import { DEFAULT_OPTIONS as RAFT_OPTIONS } from '../../consensus/raft/index.js'
import type { SnapshotFile } from '../../wal/snapshot-store.js'
import type { BatchInfo } from '../../wal/wal.js'
import type { DirectoryOwner } from '../directory/data-dir.js'

/** Raft's first term, which every cluster is formed in, and PBFT's first view. */
export const FIRST_TERM = 1
const FIRST_VIEW = 0

const unused = (): never => {
  throw new Error('nothing is signed here')
}
const NO_CRYPTO = { digest: unused, sign: unused }

export interface FirstBatch {
  readonly records: Uint8Array
  readonly about: BatchInfo
}

/**
 * Builds the first records of a restored member's log. Raft's agreed time continues from `time`,
 * while PBFT's follows the clocks.
 */
export function firstBatch(
  { nodeId, protocol }: DirectoryOwner,
  configuration: Configuration,
  file: SnapshotFile,
  time = 0,
): FirstBatch {
  const self = { id: nodeId, seed: 1, incarnation: 1 }
  const snapshot = { ...file, time: 0, configuration }
  const members = configuration.members
    .filter(({ id }) => configuration.voters.includes(id))
    .map(({ id, uid }) => ({ id, uid }))
  if (protocol === 'raft') {
    const { recover, bootstrap, encodeRecords } = protocols.raft
    const installed = { ...snapshot, term: FIRST_TERM, time }
    const records = [
      bootstrap(members),
      { type: 'SnapshotInstalled', snapshot: installed } as const,
    ]
    const coreOf = (known: typeof records) => recover(known, self, RAFT_OPTIONS).core
    return batchOf(records, { encodeRecords, coreOf, index: file.index })
  }
  const { recover, bootstrap, encodeRecords } = protocols.pbft
  const installed = { ...snapshot, term: FIRST_VIEW }
  // All replicas need the same history digest. No entries led to this state, so use the snapshot's.
  const history = file.digest
  const records = [
    bootstrap(members),
    { type: 'SnapshotInstalled', snapshot: installed, history } as const,
  ]
  // Recover from an empty log: PBFT's log metadata (`shape`) does not depend on the records.
  const options = { ...PBFT_OPTIONS, clusterId: '', crypto: NO_CRYPTO }
  const coreOf = () => recover([], self, options).core
  return batchOf(records, { encodeRecords, coreOf, index: file.index })
}

function batchOf<R>(
  records: readonly R[],
  of: {
    encodeRecords(records: readonly R[]): Uint8Array
    coreOf(records: readonly R[]): Pick<Core<never, R>, 'shape' | 'stateRecord'>
    readonly index: number
  },
): FirstBatch {
  return {
    records: of.encodeRecords(records),
    about: {
      lastIndex: of.index,
      shape: of.coreOf(records).shape(),
      stateRecord: () => of.encodeRecords([of.coreOf([]).stateRecord()]),
    },
  }
}
