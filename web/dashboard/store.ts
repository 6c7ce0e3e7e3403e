/** Reads and writes of single keys, through etcd's JSON gateway. */
import { equalBytes } from '../../src/base/bytes.js'
import { post } from './api.js'
import { fromBase64, toBase64 } from './bytes.js'
import type { SaveTarget, Stored } from './saving.js'

export interface Version {
  /** Base64. */
  readonly key: string
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  /** The lease id in decimal, or '0' for none. */
  readonly lease: string
}

/** The gateway leaves out zeros and empty values, and writes 64-bit numbers as strings. */
interface KeyValue {
  readonly key: string
  readonly value?: string
  readonly create_revision: string
  readonly mod_revision: string
  readonly version: string
  readonly lease?: string
}

interface RangeAnswer {
  readonly kvs?: readonly KeyValue[]
}

/** Reads a key at a revision (0: latest). Returns null if absent. Rejects with ApiError. */
export function readKey(key: string, revision = 0, signal?: AbortSignal): Promise<Version | null> {
  // Use a serializable read, which also works without a quorum.
  return range({ key, revision, serializable: true }, signal)
}

/** Reads a key again. It fetches the value only if it is no longer that of `known`. */
export async function refreshKey(
  key: string,
  known: Version | null,
  signal: AbortSignal,
): Promise<Version | null> {
  if (known === null) return readKey(key, 0, signal)
  const found = await range({ key, serializable: true, keys_only: true }, signal)
  return found?.modRevision === known.modRevision ? known : readKey(key, 0, signal)
}

export function keyTarget(key: string): SaveTarget<Uint8Array> {
  return {
    noun: 'key',
    isSame: equalBytes,
    read: async () => storedOf(await range({ key })),
    write: (value, revision) => writeKey(key, value, revision),
  }
}

export function storedOf(version: Version | null): Stored<Uint8Array> {
  return { revision: version?.modRevision ?? 0, value: version?.value ?? null }
}

async function range(
  fields: Readonly<Record<string, unknown>>,
  signal?: AbortSignal,
): Promise<Version | null> {
  const { kvs = [] } = await post<RangeAnswer>('v3/kv/range', fields, { signal })
  return kvs[0] === undefined ? null : versionOf(kvs[0])
}

/** Writes the key if it still has `modRevision`, where 0 means absent. A null value deletes. */
async function writeKey(
  key: string,
  value: Uint8Array | null,
  modRevision: number,
): Promise<boolean> {
  const put = value === null ? {} : { key, value: toBase64(value), ignore_lease: modRevision !== 0 }
  const { succeeded } = await post<{ succeeded?: boolean }>('v3/kv/txn', {
    compare: [{ key, target: 'MOD', result: 'EQUAL', mod_revision: modRevision }],
    success: [value === null ? { request_delete_range: { key } } : { request_put: put }],
  })
  return succeeded === true
}

function versionOf(kv: KeyValue): Version {
  return {
    key: kv.key,
    value: fromBase64(kv.value ?? ''),
    createRevision: Number(kv.create_revision),
    modRevision: Number(kv.mod_revision),
    version: Number(kv.version),
    lease: kv.lease ?? '0',
  }
}
