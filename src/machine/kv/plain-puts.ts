/**
 * The fast path for a transaction of only plain Puts, as used for bulk loads. The general path's
 * scan, decode and check cost a third as much as storing it. A test compares the two paths.
 */
import type { Span } from '../../base/bytes.js'
import type { Steps } from '../../base/steps.js'
import { Reader } from '../../base/varint.js'
import { Hasher } from '../hash.js'
import { COMMAND_BYTES_MAX, CommandTag } from './commands.js'
import { PutFields } from './put-fields.js'
import { encodeReply, withEncodedSize } from './replies.js'
import type { Store } from './store.js'
import { STEP_OPERATIONS } from './txn.js'
import { TXN_OPS_MAX } from './validate.js'

/** The tags of `success` in a TxnRequest, and of `request_put` in a RequestOp. */
const SUCCESS = 0x12
const REQUEST_PUT = 0x12

export interface PlainPut {
  readonly key: Span
  readonly value: Span
}

/** Returns null if the command is something else, or might be invalid. */
export function plainPutsOf(bytes: Uint8Array): PlainPut[] | null {
  if (bytes[0] !== CommandTag.TXN || bytes[1] !== SUCCESS || bytes.length > COMMAND_BYTES_MAX)
    return null
  const [reader, put, hasher] = [new Reader(bytes, 1), new PutFields(), new Hasher()]
  const puts: PlainPut[] = []
  const hashes = new Set<number>()
  while (reader.left > 0) {
    if (puts.length === TXN_OPS_MAX || reader.byte() !== SUCCESS) return null
    const end = reader.varint() + reader.at
    if (reader.byte() !== REQUEST_PUT || reader.varint() + reader.at !== end) return null
    if (!reader.ok || end > bytes.length || !put.read(bytes, reader.at, end) || !put.isPlain)
      return null
    reader.at = end
    const key = { bytes, from: put.keyFrom, to: put.keyTo }
    puts.push({ key, value: { bytes, from: put.valueFrom, to: put.valueTo } })
    hashes.add(hasher.begin(0).bytes(bytes, key.from, key.to).finish().a)
  }
  // Equal hashes probably mean a duplicate key, which the general path must check.
  return hashes.size === puts.length ? puts : null
}

/** Executes the puts. The caller commits the revision. */
export function* runPlainPuts(store: Store, puts: readonly PlainPut[]): Steps<Uint8Array> {
  if (puts.length > 1) store.counts.txns++
  for (let i = 0; i < puts.length; i++) {
    if ((i + 1) % STEP_OPERATIONS === 0) yield
    const { key, value } = puts[i] as PlainPut
    store.put(key, value, '0')
  }
  const revision = store.visibleRevision
  const reply = withEncodedSize({ type: 'Put', revision, prev: null })
  const responses = puts.map(() => reply)
  return yield* encodeReply(withEncodedSize({ type: 'Txn', revision, succeeded: true, responses }))
}
