/** Checks that a restarted node still has its votes and everything that was durable. */
import type { Index, NodeId } from '../../consensus/ids.js'
import type { Raft } from '../../consensus/raft/index.js'
import { baseOf, termAt } from '../../consensus/raft/log.js'
import type { WalRecord } from '../../consensus/raft/records.js'
import type { DurableLog } from './durable-log.js'
import { check } from './violation.js'

/** A node's durable log and unsynced writes before its restart. */
interface Former {
  readonly disk: DurableLog
  readonly written: readonly { readonly records: readonly WalRecord[] }[]
}

export function checkVote(id: NodeId, core: Raft, given: NodeId | undefined): void {
  const { term, votedFor } = core.state
  check(
    given === undefined || given === votedFor,
    'durable-vote',
    () => `${id} voted for ${given} in term ${term}, and after a restart for ${votedFor}`,
  )
}

/** Checks that a restart without corruption kept all synced entries that no write replaced. */
export function checkLogSurvived(
  id: NodeId,
  core: Raft,
  former: Former,
  records: readonly WalRecord[],
): void {
  if (records.some(({ type }) => type === 'Lost' || type === 'SnapshotLost')) return
  const through = untouched(former)
  const { log } = core.state
  for (const [index, term] of former.disk.entries()) {
    if (index > through || index <= baseOf(log).index) continue
    const here = termAt(log, index)
    check(
      here === term,
      'durable-log',
      () => `${id} had synced entry ${index} of term ${term}; after a restart it has ${here}`,
    )
  }
}

/** Returns the last index that no unsynced write may have replaced. */
function untouched({ written }: Former): Index {
  let through = Number.POSITIVE_INFINITY
  for (const { records } of written)
    for (const record of records) {
      if (record.type === 'SnapshotInstalled') return 0
      if (record.type !== 'Append') continue
      const first = record.entries[0]
      if (first !== undefined) through = Math.min(through, first.index - 1)
    }
  return through
}
