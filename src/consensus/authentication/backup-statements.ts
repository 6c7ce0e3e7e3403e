/** The bytes that a client and a replica sign for a confirmed backup. */
import { Writer } from '../../base/varint.js'
import { writeText } from '../encoding.js'
import type { NodeId } from '../ids.js'

/** One replica's copy of one backup. */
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

/** A client asks for the copy. A faulty replica cannot use this signature at another one. */
export function claimBytes(copy: BackupCopy): Uint8Array {
  return begin('quorate-pbft-backup-claim-1', copy).finish()
}

/** A replica states what its copy is. */
export function confirmationBytes(copy: BackupCopy, { size, digest }: BackupSum): Uint8Array {
  const w = begin('quorate-pbft-backup-confirmation-1', copy)
  // As text, since a faulty replica may send a number that is no safe integer.
  writeText(w, String(size))
  return w.chunk(digest).finish()
}

function begin(purpose: string, { clusterId, replica, id }: BackupCopy): Writer {
  const w = new Writer(192)
  for (const text of [purpose, clusterId, replica]) writeText(w, text)
  return w.chunk(id)
}
