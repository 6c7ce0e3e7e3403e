/** Injects faults into file system calls: errors, a full disk, and stalls. */
import type { Operation } from '../../wal/memory-file-system.js'
import type { FaultKind } from '../faults.js'

/** The file system calls that fail on a full disk. */
const GROWS: ReadonlySet<Operation> = new Set(['write', 'create', 'mkdir'])

export class DiskFaults {
  readonly #now: () => number
  /** Reports an injected fault that makes a call fail. */
  readonly #onInjected: (kind: FaultKind) => void
  /** Number of calls until the injected I/O error, or null if none is scheduled. */
  #callsLeft: number | null = null
  /** Remaining space, or null if there is plenty. */
  #bytesLeft: number | null = null
  /** The scheduled crash: `die` is called during the `left`-th next `operation`. */
  #fatal: { readonly operation: Operation; left: number; readonly die: () => void } | null = null
  #stalledUntilMs = 0
  #heldUntilMs = 0

  constructor(now: () => number, onInjected: (kind: FaultKind) => void) {
    this.#now = now
    this.#onInjected = onInjected
  }

  /** Makes the `calls`-th file system call from now fail with EIO. Null cancels that. */
  breakAfter(calls: number | null): void {
    this.#callsLeft = calls
  }

  get willFail(): boolean {
    return this.#callsLeft !== null || this.#fatal !== null
  }

  /** Calls `die` during the `left`-th next call of `operation`. Null cancels that. */
  dieAt(fatal: { operation: Operation; left: number; die: () => void } | null): void {
    this.#fatal = fatal
  }

  /** Counts a file system call, and kills the process if `dieAt` selected this call. */
  called(operation: Operation): void {
    const fatal = this.#fatal
    if (fatal === null || fatal.operation !== operation || --fatal.left > 0) return
    this.#fatal = null
    fatal.die()
  }

  /** Limits the remaining space. Null: unlimited. */
  limit(bytes: number | null): void {
    this.#bytesLeft = bytes
  }

  /** Delays every file system call until simulated time `ms`. */
  stallUntil(ms: number): void {
    this.#stalledUntilMs = ms
  }

  /** Returns how many bytes of a write fit. A write is short before the next one fails. */
  takes(length: number): number {
    if (this.#bytesLeft === null || this.#bytesLeft === 0) return length
    const taken = Math.min(length, this.#bytesLeft)
    this.#bytesLeft -= taken
    return taken
  }

  /** Returns the error code of this call, or null if it succeeds. */
  codeOf(operation: Operation, full: boolean): string | null {
    if (full && GROWS.has(operation)) {
      this.#onInjected('disk-full')
      return 'ENOSPC'
    }
    if (this.#callsLeft === null || --this.#callsLeft > 0) return null
    this.#callsLeft = null
    this.#onInjected('disk-error')
    return 'EIO'
  }

  get full(): boolean {
    return this.#bytesLeft === 0
  }

  /** Returns the minimum duration of a call made now. */
  stallMs(): number {
    const ms = Math.max(0, this.#stalledUntilMs - this.#now())
    if (ms > 0) this.#heldUntilMs = Math.max(this.#heldUntilMs, this.#stalledUntilMs)
    return ms
  }

  /** Whether a call made during a stall may still be pending. */
  get isHolding(): boolean {
    return this.#heldUntilMs > this.#now()
  }
}
