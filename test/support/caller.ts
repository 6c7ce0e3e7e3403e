/** The caller of costly work, whose deadline and cancellation a test controls. */
import type { Reservation } from '../../src/rpc/types.js'
import type { Requester } from '../../src/rpc/work-queue.js'

export class TestCaller implements Requester {
  peer = '10.0.0.1:1000'
  path = '/etcdserverpb.KV/Range'
  cancelled = false
  leftMs: number
  /** Held until the test releases it, as by a client that does not read. */
  reservation: Reservation | null = null
  readonly #callbacks: (() => void)[] = []

  constructor(leftMs = Number.POSITIVE_INFINITY) {
    this.leftMs = leftMs
  }

  remainingMs(): number {
    return this.leftMs
  }

  onCancelled(callback: () => void): void {
    this.#callbacks.push(callback)
  }

  holdUntilSent(reservation: Reservation): void {
    this.reservation = reservation
  }

  cancel(): void {
    this.cancelled = true
    this.halfClose()
  }

  /** As an HTTP/1.1 client that closes its side. */
  halfClose(): void {
    for (const callback of this.#callbacks.splice(0)) callback()
  }
}
