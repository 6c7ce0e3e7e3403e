/**
 * Determines how much memory this process may use and how much of it a node's data may take. The
 * system kills a process that uses more.
 */
import { readFileSync } from 'node:fs'
import { totalmem } from 'node:os'
import { dirname, join } from 'node:path/posix'
import { getHeapStatistics } from 'node:v8'

const MIB = 1024 * 1024

/**
 * Returns the memory limit in bytes: the minimum of the machine's memory and the limits of its
 * container, its service and everything that contains them.
 */
export function memoryMax(read: (path: string) => string | null = textOf): number {
  const groups = cgroupsOf(read('/proc/self/cgroup') ?? '').map((file) => read(file))
  const limits = [totalmem(), process.constrainedMemory(), ...groups.map(Number)]
  // `max` is not a number, and Node reports 0 if it does not know the limit.
  return Math.min(...limits.filter((bytes) => bytes > 0))
}

/**
 * Returns the files with the memory limits of the control groups (both versions) that contain the
 * process, from the innermost to the outermost.
 */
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

/** Size limit of V8's heap, which holds short commands of the log. */
function heapMax(): number {
  return getHeapStatistics().heap_size_limit
}

/** Memory that a node needs under load besides its log and data. */
const PROCESS_BYTES = 100 * MIB
const LOG_BYTES_MAX = 64 * MIB
const LOG_BYTES_MIN = 4 * MIB
/**
 * A snapshot is taken after one share of the log, up to two are applied while it is written, and
 * one is kept for slow followers.
 */
const LOG_SHARES = 3
const QUOTA_BYTES_MAX = 2048 * MIB
const QUOTA_BYTES_MIN = 8 * MIB
const MEMORY_SHARE = 0.5

/** Returns the size of one share of the log in memory. See LOG_SHARES. */
export function logShare(memoryBytes: number, heapBytes = heapMax()): number {
  const share = Math.floor(Math.min(memoryBytes, heapBytes) / 16)
  return Math.max(LOG_BYTES_MIN, Math.min(LOG_BYTES_MAX, share))
}

/**
 * Whether a store of this size fits beside the rest of the node, if nothing else runs in the
 * process.
 */
export function fits(quotaBytes: number, memoryBytes: number, heapBytes = heapMax()): boolean {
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

/** Returns how much memory the pages may take once all keys are deleted. */
export function pagesMax(memoryBytes: number, heapBytes = heapMax()): number {
  return Math.max(spaceFor(memoryBytes, heapBytes), memoryBytes / 3)
}

/** Returns what the process and its log leave for the store. */
function spaceFor(memoryBytes: number, heapBytes: number): number {
  return memoryBytes - PROCESS_BYTES - LOG_SHARES * logShare(memoryBytes, heapBytes)
}

/**
 * Fractions of the memory limit. Above the first, garbage collection is forced. Above the second,
 * writes are rejected.
 */
const COLLECTED_AT = 0.65
const LOW_AT = 0.85
/**
 * Writes are accepted again below this share. Without the difference the state would change with
 * each write.
 */
const ENOUGH_AT = 0.8
/** How much the memory use must grow before the next collection. */
const STEP = 1 / 32
/** Larger heaps are not counted, as they are often full of garbage that V8 collects in time. */
const SMALL_HEAP_BYTES_MAX = 512 * MIB

/** Reports when a process comes close to its memory limit. */
export class MemoryWatch {
  readonly maxBytes: number
  /** True if usage at the last check was so high that nothing should be kept in reserve. */
  isTight = false
  /** True if usage at the last check was so high that large responses should be held back. */
  isShort = false
  readonly #collect: () => void
  readonly #usedShare: (heapBytesMax?: number) => number
  #written = 0
  /** Bytes of large responses: those in flight, and those that may still be garbage. */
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

  /** To be called before a large response is allocated. */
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

  /** Frees the memory of the responses that were released, if there are any. */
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
    // V8 frees buffers in the background, and the next collection waits for that.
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
    // Responses are not stored data, so they are no reason to reject writes.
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

/** The heap counts too, if its limit is at most `heapBytesMax`. */
function usedShareOf(maxBytes: number): (heapBytesMax?: number) => number {
  return (heapBytesMax = SMALL_HEAP_BYTES_MAX) => {
    const { used_heap_size: used, heap_size_limit: limit } = getHeapStatistics()
    const ofHeap = limit <= heapBytesMax ? used / limit : 0
    return Math.max(process.memoryUsage.rss() / maxBytes, ofHeap)
  }
}
