/** Settings of V8's garbage collector for a process that runs a node and nothing else. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** The first V8 (Node 24's) that can count memory outside its heap as part of the heap. */
const V8_WITH_EXTERNAL_ACCOUNTING = 13

/**
 * Makes V8 start a full collection only when the heap has doubled since the last one, counting
 * external memory such as log entries and values. By default V8 starts one for each 64 MB of that:
 * under load every second or two, on all cores. An older V8 cannot count it, so there the heap may
 * grow to four times its live size. V8 reads both flags at the end of each collection.
 */
export function tuneGarbageCollector(): void {
  const countsAll = Number.parseInt(process.versions.v8, 10) >= V8_WITH_EXTERNAL_ACCOUNTING
  if (countsAll) setFlagsFromString('--external-memory-accounted-in-global-limit')
  setFlagsFromString(`--heap-growing-percent=${countsAll ? 100 : 300}`)
}

/**
 * A larger heap is left to V8's incremental collection, because a forced one could take longer than
 * an election timeout.
 */
const FULL_COLLECTION_HEAP_BYTES_MAX = 256 * 1024 * 1024

/**
 * Collects garbage now. V8 alone waits for 64 MB of it, which is much for a process with little
 * memory.
 */
export function collectGarbage(): void {
  if (getHeapStatistics().total_heap_size > FULL_COLLECTION_HEAP_BYTES_MAX) return
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
}
