/**
 * The backup of a custom state machine: a line that names the format, a line of JSON, and a
 * snapshot of the replicated machine. In a file, their SHA-256 follows.
 */
import { equalBytes } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { finish, type Steps } from '../../base/steps.js'
import { utf8Encode } from '../../base/utf8.js'
import { FIRST_VERSION } from '../../consensus/machine-version.js'
import { MACHINE_LIMITS } from '../limits.js'
import type { SessionMachine } from '../machine.js'
import { readSnapshot, type SnapshotPosition } from '../snapshot.js'
import { type MachineIdentity, SnapshotError } from '../state-machine.js'
import { BackupError, type BackupFile } from './bolt-reader.js'

const MAGIC = utf8Encode('quorate backup\n')
const FORMAT = 1
const HEAD_BYTES_MAX = 4_096
const READ_BYTES = 1024 * 1024

export interface MachineBackup {
  readonly clusterId: string
  /** The machine's name, and the version that the cluster had reached. */
  readonly machine: MachineIdentity
  readonly place: SnapshotPosition
  /** The chunks that the state machine's `snapshot` method returned. */
  readonly chunks: readonly Uint8Array[]
}

/**
 * Yields a backup of the machine. The first `next()` must be called between two log entries. Call
 * `return()` to stop early.
 */
export function* exportMachine(
  machine: SessionMachine,
  clusterId: string,
): Generator<Uint8Array, undefined> {
  const pieces = machine.snapshot()
  try {
    const head = { format: FORMAT, clusterId, name: machine.identity.name }
    yield MAGIC
    yield utf8Encode(`${JSON.stringify(head)}\n`)
    // Copy each chunk, because the snapshot reuses one buffer.
    for (const piece of pieces) yield new Uint8Array(piece)
  } finally {
    pieces.return?.()
  }
}

/** Whether a file that begins with these bytes is the backup of a custom state machine. */
export function isMachineBackup(start: Uint8Array): boolean {
  return equalBytes(start.subarray(0, MAGIC.length), MAGIC)
}

/** Parses the backup of a custom state machine. Throws BackupError. */
export function importMachine(file: BackupFile): MachineBackup {
  const [line = ''] = latin1Decode(file.read(MAGIC.length, HEAD_BYTES_MAX)).split('\n')
  const { clusterId, name } = headOf(line)
  function* rest(): Iterable<Uint8Array> {
    for (let at = MAGIC.length + line.length + 1; at < file.bytes; at += READ_BYTES)
      yield file.read(at, READ_BYTES)
  }
  const chunks: Uint8Array[] = []
  function* collect(inner: Iterable<Uint8Array>): Steps<void> {
    for (const chunk of inner) {
      chunks.push(chunk)
      yield
    }
  }
  try {
    const { place } = finish(readSnapshot(rest(), collect, MACHINE_LIMITS))
    return { clusterId, machine: { name, version: place.version ?? FIRST_VERSION }, place, chunks }
  } catch (error) {
    throw error instanceof SnapshotError ? new BackupError(error.message) : error
  }
}

function headOf(line: string): { readonly clusterId: string; readonly name: string } {
  let head: Readonly<Record<string, unknown>> | null = null
  try {
    head = JSON.parse(line)
  } catch {}
  const { format, clusterId, name } = head ?? {}
  if (typeof format === 'number' && format > FORMAT)
    throw new BackupError('a later release wrote it: restore it with that one')
  if (format !== FORMAT || typeof clusterId !== 'string' || typeof name !== 'string')
    throw new BackupError('its header is damaged')
  return { clusterId, name }
}
