/** `snapshot status`: verifies a backup of Quorate with any machine, or of etcd. */

import { bytesText } from '../../base/bytes-text.js'
import { type BackupFile, BoltReader } from '../../machine/backup/bolt-reader.js'
import { importMachine } from '../../machine/backup/own-machine.js'
import { summaryOf } from '../../machine/backup/summary.js'
import { openBackup, withBackupPath } from '../../node/restore/backup-file.js'
import { backupAt } from '../../node/restore/backup-folder.js'
import { isArchived } from '../../node/restore/restore.js'
import { type WriteOutFlag, writeOut } from '../format/etcd/write-out.js'
import { note, print } from '../output.js'

export async function status(given: string, flags: WriteOutFlag): Promise<void> {
  if (isArchived(given))
    return (await import('./snapshot-archive.js')).withNewest(given, (path) => show(path, flags))
  const path = backupAt(given)
  if (path !== given) note(`the newest backup is ${path}`)
  show(path, flags)
}

function show(path: string, flags: WriteOutFlag): void {
  const backup = openBackup(path, { skipHashCheck: false, sumNeeded: false })
  try {
    if (!backup.isOfStore) return machineStatus(backup.file, flags)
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
    throw withBackupPath(path, error)
  } finally {
    backup.close()
  }
}

function machineStatus(file: BackupFile, flags: WriteOutFlag): void {
  const { place, machine: identity } = importMachine(file)
  const { name: machine, version } = identity
  const { appliedIndex: index } = place
  const size = bytesText(file.bytes)
  writeOut(flags, {
    simple: () => print(`machine ${machine}, version ${version}, index ${index}, ${size}`),
    json: () => ({ machine, version, index, totalSize: file.bytes }),
    fields: () => [
      ['Machine', JSON.stringify(machine)],
      ['Version', version],
      ['Index', index],
      ['Size', file.bytes],
    ],
    table: () => ({
      head: ['MACHINE', 'VERSION', 'INDEX', 'TOTAL SIZE'],
      rows: [[machine, String(version), String(index), size]],
    }),
  })
}
