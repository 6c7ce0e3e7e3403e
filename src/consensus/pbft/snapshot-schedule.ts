/** Decides at which indices a replica writes a snapshot. */
import type { PbftOut, State } from './state.js'

/**
 * Takes a snapshot if one is due. The log determines the indices, so that all replicas write the
 * same file. A replica that has fetched a snapshot outside that schedule may differ until the next
 * multiple of the interval. After two failed snapshots a replica tries at every checkpoint: such a
 * file gets no votes, but it lets the log be released. The last state of an epoch is written for
 * the replica with the new key, unless the state before it is still being written.
 */
export function takeSnapshotIfDue(s: State, isLast: boolean, out: PbftOut): void {
  const { checkpointInterval, snapshotIndices, snapshotBytes } = s.options
  const every = checkpointInterval * Math.ceil(snapshotIndices / checkpointInterval)
  const stride = strideOf(every, s.indicesWhileWriting ?? 0)
  const isLate = s.lastExecuted - (s.snapshot?.index ?? 0) > 2 * stride
  const isDue = isLast || s.lastExecuted % stride === 0 || s.executedBytes >= snapshotBytes
  if (isDue || s.lastExecuted % every === 0) s.executedBytes = 0
  const { snapshotWanted = 0 } = s
  const isWanted = (s.snapshot?.index ?? 0) < snapshotWanted && snapshotWanted <= s.lastExecuted
  if (isDue || isLate || isWanted) takeSnapshot(s, out)
}

/**
 * Returns the snapshot interval for a replica that may be too slow for the regular one. It grows by
 * powers of two, so this replica's snapshots are among those of any faster replica. Otherwise:
 * 1. Each replica starts its next file as soon as it has written the last, at a different index.
 * 2. No file gets f+1 votes, and a replica that is behind stays there while the load lasts.
 */
function strideOf(every: number, indicesWhileWriting: number): number {
  let stride = every
  while (stride <= indicesWhileWriting) stride *= 2
  return stride
}

/**
 * Takes a snapshot of the state after lastExecuted. Nothing later may have been applied. The last
 * state of an epoch has to wait until the next one begins (epochs.ts).
 */
export function takeSnapshot(s: State, out: PbftOut): void {
  if (s.takingSnapshot !== null || s.ending !== null) return
  s.histories.set(s.lastExecuted, s.history)
  s.takingSnapshot = {
    index: s.lastExecuted,
    term: 0,
    time: s.agreedTime,
    configuration: s.configuration,
    digest: '',
    bytes: 0,
  }
  out.takeSnapshot(s.takingSnapshot)
}
