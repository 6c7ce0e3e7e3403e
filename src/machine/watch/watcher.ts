/** One watch of a stream, and the changes that it receives. */
import type { Version } from '../kv/version.js'

export interface WatchRange {
  /** The first key of the range, as a latin1 string. */
  readonly key: string
  /** '' for the key alone, null for all keys from `key` on. */
  readonly end: string | null
}

export interface Watcher {
  readonly id: number
  readonly range: WatchRange
  readonly noPut: boolean
  readonly noDelete: boolean
  readonly prevKv: boolean
  readonly fragment: boolean
  readonly progressNotify: boolean
  readonly sink: WatchSink
  /** The first unsent revision. It is not advanced while the watcher is synced (hub.ts). */
  next: number
}

export interface WatchSink {
  /** False while the stream is full. The stream notifies the hub when it has drained. */
  readonly writable: boolean
  /** Sends whole revisions, oldest first, which bring the watcher up to date at `revision`. */
  events(watcher: Watcher, events: readonly Version[], revision: number): void
  /**
   * Buffers part of a very large revision, to be sent when `events` is called with the rest. If
   * absent, `events` gets the whole revision.
   */
  part?(watcher: Watcher, events: readonly Version[], isFirst: boolean): void
  /** Called when the changes that the watcher needs are compacted. */
  compacted(watcher: Watcher, compactRevision: number): void
  /** Called when the watcher loses read permission. If absent, `compacted` is called instead. */
  refused?(watcher: Watcher, reason: string): void
}

export function isInRange({ key, end }: WatchRange, candidate: string): boolean {
  if (end === '') return candidate === key
  return candidate >= key && (end === null || candidate < end)
}

export function wantsEvent(watcher: Watcher, version: Version): boolean {
  return passesFilters(watcher, version) && isInRange(watcher.range, version.key)
}

/** Whether the change passes the watcher's start revision and its put and delete filters. */
export function passesFilters(watcher: Watcher, version: Version): boolean {
  return version.mod >= watcher.next && !(version.deleted ? watcher.noDelete : watcher.noPut)
}
