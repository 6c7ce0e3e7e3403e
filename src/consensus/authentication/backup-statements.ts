/** The byte strings that clients and replicas sign for a data backup that f+1 replicas confirm. */
import { Writer } from '../../base/varint.js'
import { writeText } from '../encoding.js'
import type { NodeId } from '../ids.js'

export interface BackupCopy {
  readonly clusterId: string
  readonly replica: NodeId
  readonly id: Uint8Array
}

/** The length and the SHA-256 of a file without its checksum. */
export interface BackupSum {
  readonly size: number
  readonly digest: Uint8Array
}

/** What a client signs to request a copy. A faulty replica cannot replay it to another replica. */
export function downloadRequestBytes(copy: BackupCopy): Uint8Array {
  return begin('quorate-pbft-backup-claim-1', copy).finish()
}

/** What a replica signs to confirm the size and digest of its copy. */
export function confirmationBytes(copy: BackupCopy, { size, digest }: BackupSum): Uint8Array {
  const w = begin('quorate-pbft-backup-confirmation-1', copy)
  // Encode the size as text, since a faulty replica may send a number that is not a safe integer.
  writeText(w, String(size))
  return w.chunk(digest).finish()
}

function begin(purpose: string, { clusterId, replica, id }: BackupCopy): Writer {
  const w = new Writer(192)
  for (const text of [purpose, clusterId, replica]) writeText(w, text)
  return w.chunk(id)
}
