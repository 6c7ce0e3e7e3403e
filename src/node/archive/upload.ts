/** Turns a node's state into the bytes of an upload, without blocking the node. */
import { createHash } from 'node:crypto'
import { present } from '../../base/assert.js'
import { exportStore } from '../../machine/backup/export.js'
import { exportMachine } from '../../machine/backup/own-machine.js'
import type { FrozenStore } from '../../machine/kv/frozen.js'
import type { BackupSteps } from '../../server/etcd/backups.js'
import type { Node } from '../node.js'

const SLICE_MS = 2

/** Thrown when work is abandoned for a local reason. It is not reported as a failure. */
export class UploadInterruptedError extends Error {}

/** A consistent snapshot of the state machine, held open while it is uploaded. */
export interface CapturedState {
  readonly steps: BackupSteps
  close(): void
}

export function captureState(node: Node): CapturedState {
  const { replica, members } = node
  const { clusterId } = members
  if (replica.kv !== null) return capturedStore(node, replica.kv.freeze(), replica.appliedIndex())
  const steps = exportMachine(replica.machine, clusterId)
  // Advance the generator now, because its first step takes the snapshot.
  const first = present(steps.next().value)
  function* all(): BackupSteps {
    yield first
    return yield* steps
  }
  return { steps: all(), close: () => void steps.return(undefined) }
}

export function capturedStore(
  { replica, members }: Node,
  frozen: FrozenStore,
  appliedIndex: number,
): CapturedState {
  const origin = { clusterId: members.clusterId, appliedIndex, term: replica.term }
  return { steps: exportStore(frozen, origin), close: () => frozen.close() }
}

/** Yields a backup's chunks, then its checksum. Yields null where the caller may pause. */
export function* backupChunks(
  node: Node,
  { steps, close }: CapturedState,
): Generator<Uint8Array | null> {
  const { kv } = node.replica
  const hash = createHash('sha256')
  for (const step of steps) {
    // Give up if the store is full: this backup pins compacted versions, which blocks writes.
    if (kv?.isHeldBack && kv.alarms.length > 0) throw new UploadInterruptedError()
    if (ArrayBuffer.isView(step)) hash.update(step)
    // Copy the chunk, because the exporter reuses its buffer.
    yield ArrayBuffer.isView(step) ? new Uint8Array(step) : null
  }
  close()
  yield hash.digest()
}

/** Yields the chunks, and returns to the event loop after each time slice. */
export async function* timeSliced(
  { life }: Node,
  steps: Iterable<Uint8Array | null>,
  count: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let isOver = life.clock.slice(SLICE_MS)
  // Stop if the node has stopped, because it has closed the store's files.
  if (life.hasEnded) throw new UploadInterruptedError()
  for (const step of steps) {
    if (step !== null) {
      count(step.length)
      yield step
    }
    if (isOver()) {
      await life.nextTurn()
      isOver = life.clock.slice(SLICE_MS)
    }
    if (life.hasEnded) throw new UploadInterruptedError()
  }
}
