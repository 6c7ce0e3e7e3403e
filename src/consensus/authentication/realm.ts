/**
 * The scope in which a signature is valid: one cluster and one epoch. All signed bytes begin with
 * both. PBFT's protocol messages encode them in consensus/pbft/encoding.ts instead.
 */
import type { Writer } from '../../base/varint.js'
import { writeText } from '../encoding.js'
import type { Suite } from './suite.js'

export interface SigningRealm {
  readonly suite: Suite
  readonly clusterId: string
  /** The membership epoch. Signatures made for another epoch are invalid. */
  readonly epoch: number
}

export function writeRealm(w: Writer, { clusterId, epoch }: SigningRealm): void {
  writeText(w, clusterId)
  w.varint(epoch)
}

export function isSameRealm(a: SigningRealm, b: SigningRealm): boolean {
  return a.epoch === b.epoch && a.clusterId === b.clusterId && a.suite === b.suite
}
