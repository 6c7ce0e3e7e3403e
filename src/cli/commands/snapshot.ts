/** `snapshot save` and `status`: backups in etcd's format, of Quorate or etcd. */

import { createHash } from 'node:crypto'
import { type FileHandle, open, rename, rm } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { BoltReader } from '../../machine/backup/bolt-reader.js'
import { summaryOf } from '../../machine/backup/summary.js'
import { syncDirectory, syncFile } from '../../node/host/small-file.js'
import { openBackup, refused } from '../../node/restore/backup-file.js'
import { CliError, complain, EXIT, lineOf, usageError } from '../errors.js'
import { bytesText } from '../format/bytes.js'
import { type WriteOutFlag, writeOut } from '../format/etcd/write-out.js'
import { print } from '../output.js'
import { type ClientFlags, endpointsOf, withEtcd } from '../session.js'

const SUM_BYTES = 32

type Pieces = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** Uses the first endpoint that answers. */
export async function save(file: string, flags: ClientFlags): Promise<void> {
  const path = resolve(file)
  await withEtcd(flags, async (client) => {
    const endpoints = endpointsOf(flags)
    for (const [i, endpoint] of endpoints.entries()) {
      try {
        await writeBackup(path, endpoint, client.snapshot(endpoint))
        print(`Snapshot saved at ${file}`)
        return
      } catch (error) {
        if (i === endpoints.length - 1 || !isClientError(error)) throw error
        complain(`${lineOf(error)}; asking ${endpoints[i + 1]}`)
      }
    }
  })
}

function isClientError(error: unknown): boolean {
  return error instanceof Error && error.name === 'ClientError'
}

/**
 * The file gets its final name when it is complete and on disk. An older one is kept until then.
 */
export async function writeBackup(path: string, source: string, pieces: Pieces): Promise<void> {
  const part = `${path}.part`
  const file = await onFile(path, () => open(part, 'w', 0o600))
  try {
    await receive(pieces, { file, path, endpoint: source })
    await onFile(path, () => syncFile(file))
  } catch (error) {
    await file.close()
    await rm(part, { force: true })
    throw error
  }
  await file.close()
  await onFile(path, () => rename(part, path))
  await onFile(path, () => syncDirectory(dirname(path)))
}

/** The last piece is the checksum of the others. */
async function receive(
  pieces: Pieces,
  {
    file,
    path,
    endpoint,
  }: { readonly file: FileHandle; readonly path: string; readonly endpoint: string },
): Promise<void> {
  const hash = createHash('sha256')
  let last: Uint8Array = new Uint8Array(0)
  for await (const piece of pieces) {
    hash.update(last)
    last = piece
    await onFile(path, () => file.appendFile(piece))
  }
  if (last.length !== SUM_BYTES || Buffer.compare(hash.digest(), last) !== 0)
    throw new CliError(EXIT.dataRefused, `${endpoint}: what arrived is not the whole snapshot`)
}

/** Converts errors of the file into CliError. */
async function onFile<T>(path: string, act: () => Promise<T>): Promise<T> {
  try {
    return await act()
  } catch (error) {
    if (systemCode(error) === 'ENOENT')
      throw usageError(`${path} cannot be written: there is no directory ${dirname(path)}`)
    throw new CliError(EXIT.disk, `${path} cannot be written: ${messageOf(error)}`)
  }
}

export function status(path: string, flags: WriteOutFlag): void {
  const backup = openBackup(path, { skipHashCheck: false, sumNeeded: false })
  try {
    const { hash, revision, keys, bytes, version } = summaryOf(new BoltReader(backup.file))
    const row = [hash.toString(16), String(revision), String(keys), bytesText(bytes), version]
    writeOut(flags, {
      simple: () => print(row.join(', ')),
      json: () => ({ hash, revision, totalKey: keys, totalSize: bytes, version }),
      fields: () => [
        ['Hash', hash],
        ['Revision', revision],
        ['Keys', keys],
        ['Size', bytes],
        ['Version', version],
      ],
      table: () => ({
        head: ['HASH', 'REVISION', 'TOTAL KEYS', 'TOTAL SIZE', 'STORAGE VERSION'],
        rows: [row],
      }),
    })
  } catch (error) {
    throw refused(path, error)
  } finally {
    backup.close()
  }
}
