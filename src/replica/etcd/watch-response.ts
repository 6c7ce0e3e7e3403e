/**
 * Encodes the responses of watches. Thousands of watchers may get the same events, which are then
 * encoded once.
 */
import { concat, EMPTY } from '../../base/bytes.js'
import { varintLength, Writer } from '../../base/varint.js'
import { ResponseHeader, WatchResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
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

const HEADER_TAG = 0x0a
const REVISION_TAG = 0x18
const TERM_TAG = 0x20
const WATCH_ID_TAG = 0x10
/** Space for the header and the watch id. */
const START_BYTES_MAX = 64

const ENCODED = new WeakMap<readonly Event[], Uint8Array>()
/** The ids of the last header, and their encoding. */
const last = { clusterId: '0', memberId: '0', bytes: EMPTY }

export function encodeWatchResponse(response: LargeWatchResponse): Uint8Array {
  const shared = encodeSharedWatchResponse(response)
  if (shared !== null) return concat([shared.start, shared.bytes])
  const bytes = WatchResponse.encode(response).finish()
  // The encoded events can simply be appended, because they are the response's last field.
  return response.encodedEvents === undefined ? bytes : concat([bytes, ...response.encodedEvents])
}

/**
 * Encodes a response that has only events. All watchers of those events get the same `bytes`.
 * Returns null for any other response.
 */
export function encodeSharedWatchResponse(
  response: LargeWatchResponse,
): { readonly start: Uint8Array; readonly bytes: Uint8Array } | null {
  const { header, watchId, events, encodedEvents, fragment, created, canceled } = response
  if (header === undefined || events.length === 0 || encodedEvents !== undefined) return null
  if (watchId < 0 || fragment || created || canceled) return null
  const start = new Writer(START_BYTES_MAX)
  writeHeader(start, header)
  if (watchId > 0) start.byte(WATCH_ID_TAG).varint(watchId)
  return { start: start.finish(), bytes: encodeEvents(events) }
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

/** The generated encoder parses the two 64-bit ids each time, which takes longer than the rest. */
function writeHeader(out: Writer, header: ResponseHeader): void {
  const { clusterId, memberId, revision, raftTerm } = header
  if (clusterId !== last.clusterId || memberId !== last.memberId) {
    const bytes = ResponseHeader.encode({ clusterId, memberId, revision: 0, raftTerm: 0 }).finish()
    Object.assign(last, { clusterId, memberId, bytes })
  }
  const length = last.bytes.length + fieldLength(revision) + fieldLength(raftTerm)
  out.byte(HEADER_TAG).byte(length).raw(last.bytes)
  if (revision > 0) out.byte(REVISION_TAG).varint(revision)
  if (raftTerm > 0) out.byte(TERM_TAG).varint(raftTerm)
}

function fieldLength(value: number): number {
  return value > 0 ? 1 + varintLength(value) : 0
}
