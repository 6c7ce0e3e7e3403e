/** Settings of V8's garbage collector for a process that runs a node and nothing else. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** The first V8 (Node 24's) that can count memory outside its heap as part of the heap. */
const V8_WITH_EXTERNAL_ACCOUNTING = 13

/**
 * Makes V8 start a full collection only when the heap has doubled since the last one, counting
 * external memory such as log entries and values. By default V8 starts one for each 64 MB of
 * external memory, which under load is every second or two, on all cores. An older V8 cannot count
 * external memory, so there the heap may grow to four times its live size. V8 reads both flags at
 * the end of each collection.
 */
export function tuneGarbageCollector(): void {
  const countsAll = Number.parseInt(process.versions.v8, 10) >= V8_WITH_EXTERNAL_ACCOUNTING
  if (countsAll) setFlagsFromString('--external-memory-accounted-in-global-limit')
  setFlagsFromString(`--heap-growing-percent=${countsAll ? 100 : 300}`)
}

/**
 * No collection is forced on a larger heap, because it could take longer than an election timeout.
 * V8's incremental collection handles such heaps.
 */
const FULL_COLLECTION_HEAP_BYTES_MAX = 256 * 1024 * 1024

/**
 * Forces a garbage collection. V8 would wait for 64 MB of garbage, which is too much for a process
 * with little memory.
 */
export function collectGarbage(): void {
  if (getHeapStatistics().total_heap_size > FULL_COLLECTION_HEAP_BYTES_MAX) return
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
}
