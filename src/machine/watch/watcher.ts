/** One watch of a stream, and the changes that it receives. */
import type { Version } from '../kv/version.js'

export interface WatchRange {
  /** Latin1. */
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
  /** The first unsent revision. It is not advanced while the watcher is in step (hub.ts). */
  next: number
}

/** The stream of a watcher. */
export interface WatchSink {
  /** False while the stream is full. The stream notifies the hub when it has drained. */
  readonly writable: boolean
  /** Sends complete revisions, oldest first. With them the watcher is up to date at `revision`. */
  events(watcher: Watcher, events: readonly Version[], revision: number): void
  /**
   * Buffers part of a very large revision, to be sent when `events` is called with the rest. If
   * absent, `events` gets the whole revision.
   */
  part?(watcher: Watcher, events: readonly Version[], isFirst: boolean): void
  /** The requested changes are compacted. */
  compacted(watcher: Watcher, compactRevision: number): void
  /** The watcher has lost permission to read its keys. If absent, `compacted` is called. */
  refused?(watcher: Watcher, reason: string): void
}

export function isInRange({ key, end }: WatchRange, candidate: string): boolean {
  if (end === '') return candidate === key
  return candidate >= key && (end === null || candidate < end)
}

export function wants(watcher: Watcher, version: Version): boolean {
  return isOfKind(watcher, version) && isInRange(watcher.range, version.key)
}

/** Whether the watcher wants this kind of change of its keys. */
export function isOfKind(watcher: Watcher, version: Version): boolean {
  return version.mod >= watcher.next && !(version.deleted ? watcher.noDelete : watcher.noPut)
}
