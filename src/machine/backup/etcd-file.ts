/**
 * The content of etcd's file: its buckets, and the encoding of revisions, leases and key versions.
 */
import { BinaryReader } from '@bufbuild/protobuf/wire'
import { writeVarint } from '../../base/varint.js'

export const BUCKETS = {
  alarm: 'alarm',
  auth: 'auth',
  authRoles: 'authRoles',
  authUsers: 'authUsers',
  cluster: 'cluster',
  key: 'key',
  lease: 'lease',
  members: 'members',
  membersRemoved: 'members_removed',
  meta: 'meta',
} as const

export const META_KEYS = {
  consistentIndex: 'consistent_index',
  term: 'term',
  confState: 'confState',
  scheduledCompact: 'scheduledCompactRev',
  finishedCompact: 'finishedCompactRev',
  storageVersion: 'storageVersion',
} as const

/** Quorate's own bucket, which etcd ignores. */
export const QUORATE_BUCKET = 'quorate'
export const CLUSTER_ID = 'clusterId'

/** Length of an encoded revision: 8 bytes of main revision, `_`, 8 bytes of sub-revision. */
export const REVISION_BYTES = 17
const SEPARATOR = 0x5f
/** The tombstone marker `t`, which etcd appends to the revision of a deletion. */
export const TOMBSTONE_MARK = 0x74

export interface Revision {
  readonly main: number
  readonly sub: number
}

export function writeNumber(out: Uint8Array, at: number, value: number): void {
  let rest = value
  for (let i = 7; i >= 0; i--) {
    out[at + i] = rest % 0x100
    rest = Math.floor(rest / 0x100)
  }
}

/** Returns null if the number is not a safe integer. */
export function readNumber(bytes: Uint8Array, at: number): number | null {
  let value = 0
  for (let i = 0; i < 8; i++) value = value * 0x100 + (bytes[at + i] ?? 0)
  return Number.isSafeInteger(value) && at + 8 <= bytes.length ? value : null
}

export function numberBytes(value: number): Uint8Array {
  const out = new Uint8Array(8)
  writeNumber(out, 0, value)
  return out
}

export function writeRevision(out: Uint8Array, at: number, { main, sub }: Revision): void {
  writeNumber(out, at, main)
  out[at + 8] = SEPARATOR
  writeNumber(out, at + 9, sub)
}

export function revisionBytes(revision: Revision): Uint8Array {
  const out = new Uint8Array(REVISION_BYTES)
  writeRevision(out, 0, revision)
  return out
}

/** Returns the revision in the first 17 bytes, or null if there is none. */
export function readRevision(bytes: Uint8Array): Revision | null {
  if (bytes.length < REVISION_BYTES || bytes[8] !== SEPARATOR) return null
  const main = readNumber(bytes, 0)
  const sub = readNumber(bytes, 9)
  return main === null || sub === null ? null : { main, sub }
}

export const LEASE_KEY_BYTES = 8

/** Returns a lease's key in the lease bucket. `id` must be unsigned. */
export function leaseKey(id: bigint): Uint8Array {
  const out = new Uint8Array(8)
  new DataView(out.buffer).setBigUint64(0, id)
  return out
}

/** Encodes a leasepb.Lease: the id and the TTL (s). The TTL restarts when the file is restored. */
export function leaseValue(id: bigint, ttl: number): Uint8Array {
  const out = new Uint8Array(LEASE_BYTES_MAX)
  let at = 0
  out[at++] = 0x08
  let rest = id
  for (; rest >= 0x80n; rest >>= 7n) out[at++] = Number(rest & 0x7fn) | 0x80
  out[at++] = Number(rest)
  out[at++] = 0x10
  return out.subarray(0, writeVarint(out, at, ttl))
}

/** Two numbers of up to 10 bytes, each with its tag. */
const LEASE_BYTES_MAX = 22

/** Decodes a leasepb.Lease, or returns null if it is malformed. Ignores the remaining TTL. */
export function readLease(value: Uint8Array): { id: string; ttl: number } | null {
  const fields = [0n, 0n, 0n]
  try {
    const reader = new BinaryReader(value)
    while (reader.pos < reader.len) {
      const [field, type] = reader.tag()
      if (field < fields.length && type === 0) fields[field] = BigInt(reader.int64())
      else reader.skip(type, field)
    }
  } catch {
    return null
  }
  const [, id = 0n, ttl] = fields
  return id === 0n ? null : { id: String(id), ttl: Number(ttl) }
}
