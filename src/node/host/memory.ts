/**
 * Determines how much memory this process may use and how much of it a node's data may take. The
 * system kills a process that uses more.
 */

import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { dirname, join } from 'node:path/posix'
import { getHeapStatistics } from 'node:v8'
import { assert } from '../../base/assert.js'

const MIB = 1024 * 1024

/** Returns the lowest memory limit of the machine and all enclosing control groups, in bytes. */
export function memoryMax(read: (path: string) => string | null = textOf): number {
  const groups = cgroupsOf(read('/proc/self/cgroup') ?? '').map((file) => read(file))
  const limits = [totalmem(), process.constrainedMemory(), ...groups.map(Number)]
  // Drop unknown limits: a cgroup's `max` parses as NaN, and Node reports 0 if it knows none.
  return Math.min(...limits.filter((bytes) => bytes > 0))
}

/** Returns the memory limit files of the process's control groups (v1 and v2), innermost first. */
function cgroupsOf(text: string): string[] {
  return text.split('\n').flatMap((line) => {
    const [, controllers, path] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? []
    if (path === undefined || controllers === undefined) return []
    if (controllers === '') return upwards(path, '/sys/fs/cgroup', 'memory.max')
    if (!controllers.split(',').includes('memory')) return []
    return upwards(path, '/sys/fs/cgroup/memory', 'memory.limit_in_bytes')
  })
}

function upwards(path: string, root: string, file: string): string[] {
  const own = join(root, path, file)
  return path === '/' ? [own] : [own, ...upwards(dirname(path), root, file)]
}

function textOf(path: string): string | null {
  try {
    return readFileSync(path, 'utf8').trim()
  } catch {
    return null
  }
}

/** The size limit of V8's heap, which holds the log's short commands. */
function heapMax(): number {
  return getHeapStatistics().heap_size_limit
}

/**
 * Returns how much of V8's heap long-lived data can take. The heap's limit includes the young
 * generation, which can be larger than a small `--max-old-space-size`.
 */
export function oldSpaceMax(
  flags: string = `${process.env['NODE_OPTIONS']} ${process.execArgv.join(' ')}`,
  heapBytes = heapMax(),
): number {
  const mebibytes = [...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1]
  return Math.min(heapBytes, Number(mebibytes) * MIB || heapBytes)
}

/** Memory that a node needs under load besides its log and data. */
const PROCESS_BYTES = 100 * MIB
const LOG_BYTES_MAX = 64 * MIB
const LOG_BYTES_MIN = 4 * MIB
/**
 * The log in memory takes up to this many times `logBytesPerSnapshot` bytes: one part triggers a
 * snapshot, up to two are applied while it is written, and one is kept for slow followers.
 */
const LOG_SHARES = 3
const QUOTA_BYTES_MAX = 2048 * MIB
const QUOTA_BYTES_MIN = 8 * MIB
const MEMORY_SHARE = 0.5

/**
 * Returns the bytes of log after which a snapshot is taken. The log in memory can reach LOG_SHARES
 * times as much.
 */
export function logBytesPerSnapshot(memoryBytes: number, heapBytes = heapMax()): number {
  const share = Math.floor(Math.min(memoryBytes, heapBytes) / 16)
  return Math.max(LOG_BYTES_MIN, Math.min(LOG_BYTES_MAX, share))
}

/** Whether a store of this size fits beside the node, if nothing else runs in the process. */
export function quotaFitsMemory(
  quotaBytes: number,
  memoryBytes: number,
  heapBytes = heapMax(),
): boolean {
  return quotaBytes <= spaceFor(memoryBytes, heapBytes)
}

/**
 * Returns the default quota of the store. It leaves space for the empty parts of pages, and for
 * their copies while a checkpoint is written.
 */
export function defaultQuota(memoryBytes: number, heapBytes = heapMax()): number {
  const bytes = Math.min(MEMORY_SHARE * spaceFor(memoryBytes, heapBytes), QUOTA_BYTES_MAX)
  return Math.floor(Math.max(QUOTA_BYTES_MIN, bytes))
}

/** Returns the limit on the memory that the store's pages would need if all keys were deleted. */
export function pageBytesMax(memoryBytes: number, heapBytes = heapMax()): number {
  return Math.max(spaceFor(memoryBytes, heapBytes), memoryBytes / 3)
}

/** Returns the memory that is left for the store, after the process's and the log's needs. */
function spaceFor(memoryBytes: number, heapBytes: number): number {
  return memoryBytes - PROCESS_BYTES - LOG_SHARES * logBytesPerSnapshot(memoryBytes, heapBytes)
}

/**
 * Fractions of the memory limit. Above the first, garbage collection is forced. Above the second,
 * writes are rejected.
 */
const COLLECTED_AT = 0.65
const LOW_AT = 0.85
/**
 * Writes are accepted again below this fraction of the memory limit. The gap to LOW_AT keeps the
 * node from switching with every write.
 */
const ENOUGH_AT = 0.8
assert(ENOUGH_AT < LOW_AT)
/** Memory use must grow by this fraction of the limit before the next forced garbage collection. */
const STEP = 1 / 32
/**
 * V8's heap usage counts towards low memory only if the heap's limit is at most this. A larger heap
 * is often full of garbage that V8 collects in time.
 */
const SMALL_HEAP_BYTES_MAX = 512 * MIB

/** Reports when a process comes close to its memory limit. */
export class MemoryWatch {
  readonly maxBytes: number
  /** True if memory use at the last check was so high that no spare memory should be kept. */
  isTight = false
  /** True if memory use at the last check was so high that large responses should wait. */
  isShort = false
  readonly #collect: () => void
  readonly #usedShare: (heapBytesMax?: number) => number
  #written = 0
  /** The bytes of large responses in flight. `#released` has those that may still be garbage. */
  #reserved = 0
  #released = 0
  #collectAt = COLLECTED_AT
  #isLow = false

  /** `collect` runs a quick garbage collection. */
  constructor(maxBytes: number, collect: () => void = () => {}, usedShare = usedShareOf(maxBytes)) {
    this.maxBytes = maxBytes
    this.#collect = collect
    this.#usedShare = usedShare
  }

  /**
   * Whether there is too little memory. `bytes`: the size of the next write. The memory use is
   * measured again once enough has been written to change the result.
   */
  isLow(bytes: number): boolean {
    this.#written += bytes
    if (this.#written >= (STEP * this.maxBytes) / 4) this.look()
    return this.#isLow
  }

  /**
   * True if the node should free what it can before writes are rejected. A heap of any size counts
   * here, as a long log of short commands could fill it.
   */
  isNearlyLow(): boolean {
    return this.#usedShare(Number.POSITIVE_INFINITY) > ENOUGH_AT
  }

  get freeBytes(): number {
    return (1 - this.#usedShare(0)) * this.maxBytes
  }

  /** Accounts for a large response. Call this before allocating it. */
  reserve(bytes: number): void {
    const isWorthCollecting = Math.min(bytes, this.#released) >= STEP * this.maxBytes
    if (isWorthCollecting && this.#usedShare() + bytes / this.maxBytes >= COLLECTED_AT)
      this.collectResponses()
    this.isLow(bytes)
    this.#reserved += bytes
  }

  release(bytes: number): void {
    this.#reserved -= bytes
    this.#released += bytes
  }

  /** Runs a garbage collection if large responses have been released since the last one. */
  collectResponses(): void {
    if (this.#released > 0) this.#collectBuffers()
  }

  /** Releases unused memory. */
  collect(): void {
    this.#collectBuffers()
    this.look()
  }

  #collectBuffers(): void {
    this.#released = 0
    this.#collect()
    // Collect twice: V8 frees buffers in the background, and the second collection waits for that.
    this.#collect()
  }

  look(): void {
    this.#written = 0
    let used = this.#usedShare()
    this.#collectAt = Math.min(this.#collectAt, Math.max(COLLECTED_AT, used + STEP))
    if (used >= this.#collectAt) {
      this.#collect()
      used = this.#usedShare()
      this.#collectAt = Math.max(COLLECTED_AT, used + STEP)
    }
    // Exclude responses in flight: they are not stored data, and must not block writes.
    const lowAt = (this.#isLow ? ENOUGH_AT : LOW_AT) + this.#reserved / this.maxBytes
    if (used > lowAt && used - this.#released / this.maxBytes <= lowAt) {
      this.#collectBuffers()
      used = this.#usedShare()
    }
    this.isTight = used >= COLLECTED_AT
    this.isShort = used > ENOUGH_AT
    this.#isLow = used > lowAt
  }
}

/**
 * Returns a function that measures the fraction of memory in use. If V8's heap limit is at most
 * `heapBytesMax`, a fuller heap counts instead.
 */
function usedShareOf(maxBytes: number): (heapBytesMax?: number) => number {
  return (heapBytesMax = SMALL_HEAP_BYTES_MAX) => {
    const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics()
    const ofHeap = limit <= heapBytesMax ? used / limit : 0
    return Math.max(process.memoryUsage.rss() / maxBytes, ofHeap)
  }
}
