/**
 * The scope in which a signature is valid: one cluster and one epoch. All signed bytes begin with
 * both. Statements that count towards quorums encode them separately (consensus/pbft/encoding.ts).
 */
import type { Writer } from '../../base/varint.js'
import { writeText } from '../encoding.js'
import type { Suite } from './suite.js'

export interface Realm {
  readonly suite: Suite
  readonly clusterId: string
  /** The epoch of the members. Signatures of another one are invalid. */
  readonly epoch: number
}

export function writeRealm(w: Writer, { clusterId, epoch }: Realm): void {
  writeText(w, clusterId)
  w.varint(epoch)
}

export function isSameRealm(a: Realm, b: Realm): boolean {
  return a.epoch === b.epoch && a.clusterId === b.clusterId && a.suite === b.suite
}
