/**
 * Encodes the responses of watches. Thousands of watchers may get the same header and the same
 * events, and then both are encoded once.
 */
import { EMPTY } from '../../base/bytes.js'
import { Writer } from '../../base/varint.js'
import { type ResponseHeader, WatchResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Event } from '../../gen/etcd/api/mvccpb/kv.js'

/** A response some of whose events are encoded already, as there are very many. */
export interface LargeWatchResponse extends WatchResponse {
  readonly encodedEvents?: readonly Uint8Array[]
}

export const NO_EVENTS: WatchResponse = {
  header: undefined,
  watchId: 0,
  created: false,
  canceled: false,
  compactRevision: 0,
  cancelReason: '',
  fragment: false,
  events: [],
}

const WATCH_ID_TAG = 0x10
/** For that tag and its number. */
const WATCH_ID_BYTES_MAX = 16

const ENCODED = new WeakMap<readonly Event[], Uint8Array>()
const last: { header: ResponseHeader | undefined; bytes: Uint8Array } = {
  header: undefined,
  bytes: EMPTY,
}

export function encodeWatchResponse(response: LargeWatchResponse): Uint8Array {
  const { header, watchId, events, encodedEvents = [], fragment, created, canceled } = response
  const isPlain = events.length > 0 && watchId >= 0 && !fragment && !created && !canceled
  const head = isPlain ? encodeHeader(header) : WatchResponse.encode(response).finish()
  // The events are the last field.
  const rest = isPlain ? [encodeEvents(events), ...encodedEvents] : encodedEvents
  if (rest.length === 0) return head
  const length = rest.reduce((sum, part) => sum + part.length, head.length)
  const out = new Writer(length + WATCH_ID_BYTES_MAX).raw(head)
  if (isPlain && watchId > 0) out.byte(WATCH_ID_TAG).varint(watchId)
  for (const part of rest) out.raw(part)
  return out.finish()
}

/** Returns the fields of a response that has only these events. */
export function encodeEvents(events: Event[]): Uint8Array {
  let bytes = ENCODED.get(events)
  if (bytes === undefined) {
    bytes = WatchResponse.encode({ ...NO_EVENTS, events }).finish()
    ENCODED.set(events, bytes)
  }
  return bytes
}

function encodeHeader(header: ResponseHeader | undefined): Uint8Array {
  if (header !== last.header) last.bytes = WatchResponse.encode({ ...NO_EVENTS, header }).finish()
  last.header = header
  return last.bytes
}
