/** Turns a node's state into the bytes of an upload, without blocking the node. */
import { createHash } from 'node:crypto'
import { present } from '../../base/assert.js'
import { exportStore } from '../../machine/backup/export.js'
import { exportMachine } from '../../machine/backup/own-machine.js'
import type { BackupSteps } from '../../server/etcd/backups.js'
import type { Node } from '../node.js'

const SLICE_MS = 2

/** The work is given up for a reason that is no fault of the archive. */
export class Interrupted extends Error {}

/** The state as of one instant. */
export interface Captured {
  readonly steps: BackupSteps
  close(): void
}

export function capture({ replica, members }: Node): Captured {
  const { clusterId } = members
  if (replica.kv !== null) {
    const frozen = replica.kv.freeze()
    const origin = { clusterId, appliedIndex: replica.appliedIndex(), term: replica.term }
    return { steps: exportStore(frozen, origin), close: () => frozen.close() }
  }
  const steps = exportMachine(replica.machine, clusterId)
  // The first pull takes the snapshot.
  const first = present(steps.next().value)
  function* all(): BackupSteps {
    yield first
    return yield* steps
  }
  return { steps: all(), close: () => void steps.return(undefined) }
}

/** Yields a backup file and its checksum. Null: the caller may pause. */
export function* backupChunks(
  node: Node,
  { steps, close }: Captured,
): Generator<Uint8Array | null> {
  const { kv } = node.replica
  const hash = createHash('sha256')
  for (const step of steps) {
    // The backup keeps compacted versions, and writes would wait for their space.
    if (kv?.isHeldBack && kv.alarms.length > 0) throw new Interrupted()
    if (ArrayBuffer.isView(step)) hash.update(step)
    // They share their memory.
    yield ArrayBuffer.isView(step) ? new Uint8Array(step) : null
  }
  close()
  yield hash.digest()
}

/** Lets the node work between the steps. */
export async function* sliced(
  { life }: Node,
  steps: Iterable<Uint8Array | null>,
  count: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let isOver = life.clock.slice(SLICE_MS)
  // The files of the store are closed at the end of the node.
  if (life.hasEnded) throw new Interrupted()
  for (const step of steps) {
    if (step !== null) {
      count(step.length)
      yield step
    }
    if (isOver()) {
      await life.nextTurn()
      isOver = life.clock.slice(SLICE_MS)
    }
    if (life.hasEnded) throw new Interrupted()
  }
}
