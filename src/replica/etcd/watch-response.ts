/**
 * Encodes the responses of watches. Thousands of watchers may get the same header and the same
 * events, and then both are encoded once.
 */
import { concat, EMPTY } from '../../base/bytes.js'
import { Writer } from '../../base/varint.js'
import { type ResponseHeader, WatchResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Event } from '../../gen/etcd/api/mvccpb/kv.js'

/** A watch response whose events are so many that some were encoded in advance. */
export interface LargeWatchResponse extends WatchResponse {
  readonly encodedEvents?: readonly Uint8Array[]
}

export const NO_EVENTS: WatchResponse = newWatchResponse(undefined, 0, [])

export function newWatchResponse(
  header: ResponseHeader | undefined,
  watchId: number,
  events: Event[],
): WatchResponse {
  return {
    header,
    watchId,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    fragment: false,
    events,
  }
}

const WATCH_ID_TAG = 0x10
/** Space for the watch id's tag and varint. */
const WATCH_ID_BYTES_MAX = 16

const ENCODED = new WeakMap<readonly Event[], Uint8Array>()
const last: { header: ResponseHeader | undefined; bytes: Uint8Array } = {
  header: undefined,
  bytes: EMPTY,
}

export function encodeWatchResponse(response: LargeWatchResponse): Uint8Array {
  const { header, watchId, events, encodedEvents, fragment, created, canceled } = response
  // The encoded events can simply be appended, because they are the response's last field.
  if (encodedEvents !== undefined)
    return concat([WatchResponse.encode(response).finish(), ...encodedEvents])
  if (events.length === 0 || watchId < 0 || fragment || created || canceled)
    return WatchResponse.encode(response).finish()
  const head = encodeHeader(header)
  const rest = encodeEvents(events)
  const out = new Writer(head.length + WATCH_ID_BYTES_MAX + rest.length).raw(head)
  if (watchId > 0) out.byte(WATCH_ID_TAG).varint(watchId)
  return out.raw(rest).finish()
}

/** Returns the protobuf encoding of a response's `events` field, cached for each array. */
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
