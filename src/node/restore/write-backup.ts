/** Writes a backup to a file, and verifies its checksum meanwhile. */
import { createHash } from 'node:crypto'
import { open, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { type ExportedStore, exportStore } from '../../machine/backup/export.js'
import { dataRefused, diskFailed, NodeError, USAGE } from '../../replica/errors.js'
import { rename } from '../host/file-names.js'
import { syncDirectory, syncFile } from '../host/small-file.js'

const SUM_BYTES = 32
/** Chunks are joined up to this size, because each write costs a round trip to the thread pool. */
const WRITE_BYTES = 1024 * 1024

export type BackupChunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/**
 * Writes a backup to `path`, and replaces any older file only once the new one is complete and
 * synced. `verify` gets the complete file before that, and throws to reject it.
 */
export async function writeBackup(
  path: string,
  source: string,
  pieces: BackupChunks,
  verify?: (part: string) => void,
): Promise<void> {
  // Reject a second writer, which would mix its bytes into the same temporary file.
  if (writing.has(path)) throw new NodeError(USAGE, `${path} is already being written`)
  writing.add(path)
  await writeAtomically(path, verifyChunks(pieces, source), verify).finally(() =>
    writing.delete(path),
  )
}

const writing = new Set<string>()

/** Writes any content to a temporary file, syncs it, and renames it to `path`. */
export async function writeAtomically(
  path: string,
  pieces: BackupChunks,
  verify?: (part: string) => void,
): Promise<void> {
  const part = `${path}.part`
  const file = await onFile(path, () => open(part, 'w', 0o600))
  try {
    for await (const bytes of joined(pieces)) await onFile(path, () => file.appendFile(bytes))
    await onFile(path, () => syncFile(file))
    verify?.(part)
  } catch (error) {
    await file.close()
    await rm(part, { force: true })
    throw error
  }
  await file.close()
  await onFile(path, () => rename(part, path))
  await onFile(path, () => syncDirectory(dirname(path)))
}

/** Yields the same bytes in chunks of `WRITE_BYTES`. Each is valid until the next is requested. */
async function* joined(pieces: BackupChunks): AsyncGenerator<Uint8Array> {
  const chunk = Buffer.allocUnsafe(WRITE_BYTES)
  let length = 0
  for await (const piece of pieces)
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + WRITE_BYTES - length)
      chunk.set(part, length)
      at += part.length
      length = (length + part.length) % WRITE_BYTES
      if (length === 0) yield chunk
    }
  if (length > 0) yield chunk.subarray(0, length)
}

/** Yields a backup of an offline store in chunks, followed by its checksum. */
export function* backupOf(
  store: ExportedStore,
  clusterId: string,
  appliedIndex: number,
): Generator<Uint8Array> {
  const hash = createHash('sha256')
  for (const piece of exportStore(store, { clusterId, appliedIndex, term: 1 })) {
    if (!(piece instanceof Uint8Array)) continue
    hash.update(piece)
    yield piece.slice()
  }
  yield hash.digest()
}

/** Passes a backup's chunks on. Throws NodeError unless the last chunk is the others' checksum. */
export async function* verifyChunks(
  pieces: BackupChunks,
  source: string,
): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256')
  let last: Uint8Array = new Uint8Array(0)
  for await (const piece of pieces) {
    hash.update(last)
    last = piece
    yield piece
  }
  if (last.length !== SUM_BYTES || Buffer.compare(hash.digest(), last) !== 0)
    throw dataRefused(`${source}: the received snapshot is incomplete`)
}

async function onFile<T>(path: string, act: () => Promise<T>): Promise<T> {
  try {
    return await act()
  } catch (error) {
    if (systemCode(error) === 'ENOENT')
      throw new NodeError(
        USAGE,
        `${path} cannot be written: there is no directory ${dirname(path)}`,
      )
    throw diskFailed(`${path} cannot be written: ${messageOf(error)}`)
  }
}
