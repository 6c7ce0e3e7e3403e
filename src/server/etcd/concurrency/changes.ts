/** Watches the store's keys from a revision on, for the lock and election services. */
import type { Version } from '../../../machine/kv/version.js'
import type { WatchHub } from '../../../machine/watch/hub.js'
import type { Watcher, WatchRange, WatchSink } from '../../../machine/watch/watcher.js'

/** Passes a range's changes to `sink` until they are compacted. Returns a function that stops. */
export function watchRange(
  hub: WatchHub,
  range: WatchRange,
  from: number,
  sink: WatchSink,
): () => void {
  const watcher: Watcher = {
    id: 0,
    range,
    noPut: false,
    noDelete: false,
    prevKv: false,
    fragment: false,
    progressNotify: false,
    sink,
    next: from,
  }
  hub.add(watcher)
  return () => hub.remove(watcher)
}

/**
 * Resolves when one of the keys has or may have been deleted at or after the revision. Rejects with
 * the signal's reason.
 */
export function waitForAnyDeletion(
  hub: WatchHub,
  keys: readonly string[],
  from: number,
  signal: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const stops: (() => void)[] = []
    const stop = () => {
      for (const one of stops) one()
      signal.removeEventListener('abort', aborted)
    }
    const aborted = () => {
      stop()
      reject(signal.reason)
    }
    const end = () => {
      stop()
      resolve()
    }
    if (signal.aborted) {
      reject(signal.reason)
      return
    }
    signal.addEventListener('abort', aborted)
    const events = (_: Watcher, versions: readonly Version[]) => {
      if (versions.some(({ deleted }) => deleted)) end()
    }
    const sink = { writable: true, events, compacted: end }
    for (const key of keys) stops.push(watchRange(hub, { key, end: '' }, from, sink))
  })
}
