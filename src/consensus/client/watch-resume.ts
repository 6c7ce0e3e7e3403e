/**
 * Tracks a watch's position, so that it resumes after a disconnection without gaps or duplicates.
 * Pure: the owner of the stream passes in each response, and reads the revision to resume from.
 */
import type { WatchResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Event } from '../../gen/etcd/api/mvccpb/kv.js'

/** A watch's position. Every change below `next` has been delivered once, and `next` only grows. */
export interface WatchPosition {
  /** The revision to continue from; 0 until the server has reported the current one. */
  readonly next: number
  /** The events received so far of a fragmented revision. */
  readonly parts: readonly Event[]
}

export type WatchMessage =
  | { readonly type: 'Created'; readonly revision: number }
  /** Events of whole revisions, the last of which is `revision`. */
  | { readonly type: 'Events'; readonly events: readonly Event[]; readonly revision: number }
  /** All events up to this revision have been delivered. */
  | { readonly type: 'Progress'; readonly revision: number }
  /** The next revisions are compacted. The history begins at `compactRevision`. */
  | { readonly type: 'Compacted'; readonly compactRevision: number }
  /** The server rejects the watch, and other servers would reject it too. */
  | { readonly type: 'Refused'; readonly reason: string }
  /** The server cancelled the watch without a reason. Resume it with a new watch. */
  | { readonly type: 'Ended' }
  | { readonly type: 'Nothing' }

/** The id in responses that concern no single watch. */
const NO_WATCH = -1

export function watchFrom(startRevision: number): WatchPosition {
  return { next: startRevision, parts: [] }
}

/** Prepares to resume on a new stream, which resends a fragmented revision from its start. */
export function withoutFragments(place: WatchPosition): WatchPosition {
  return { ...place, parts: [] }
}

/** Applies a stream-wide progress notification: all events up to this revision were sent. */
export function withProgress(place: WatchPosition, revision: number): WatchPosition {
  return place.parts.length > 0 || revision < place.next ? place : watchFrom(revision + 1)
}

export function readResponse(
  place: WatchPosition,
  response: WatchResponse,
): { readonly place: WatchPosition; readonly heard: WatchMessage } {
  const revision = response.header?.revision ?? 0
  if (response.canceled) return { place, heard: ending(response) }
  if (response.created) {
    // A watch "from now" starts after the first server's revision, and keeps that on reconnects.
    const next = place.next === 0 ? revision + 1 : place.next
    return { place: { ...place, next }, heard: { type: 'Created', revision } }
  }
  if (response.events.length === 0 && place.parts.length === 0) {
    // Ignore stream-wide progress here, and progress that is older than this watch's position.
    if (response.watchId === NO_WATCH || revision + 1 < place.next)
      return { place, heard: { type: 'Nothing' } }
    return { place: { ...place, next: revision + 1 }, heard: { type: 'Progress', revision } }
  }
  const all = [...place.parts, ...response.events]
  if (response.fragment) return { place: { ...place, parts: all }, heard: { type: 'Nothing' } }
  const events = all.filter((event) => (event.kv?.modRevision ?? 0) >= place.next)
  const last = events.at(-1)?.kv?.modRevision
  if (last === undefined) return { place: withoutFragments(place), heard: { type: 'Nothing' } }
  return { place: watchFrom(last + 1), heard: { type: 'Events', events, revision: last } }
}

function ending({ compactRevision, cancelReason }: WatchResponse): WatchMessage {
  if (compactRevision > 0) return { type: 'Compacted', compactRevision }
  return cancelReason === '' ? { type: 'Ended' } : { type: 'Refused', reason: cancelReason }
}
