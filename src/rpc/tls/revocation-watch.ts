/** Closes the open connections that a changed revocation list rejects. */
import type { TLSSocket } from 'node:tls'
import { type ChainChecker, presentedBy } from './chain.js'

export const POLL_INTERVAL_MS = 1_000
/**
 * The time for checks in one event loop turn. Each verifies signatures, so thousands in one turn
 * would make a leader lose its leadership.
 */
const TURN_MS_MAX = 5

export class RevocationWatch {
  readonly #poll: () => ChainChecker
  /** The open connections, each with the checker that last accepted it. */
  readonly #accepted = new Map<TLSSocket, ChainChecker>()
  #timer: NodeJS.Timeout | undefined

  /** `poll` returns the same checker until the files change. */
  constructor(poll: () => ChainChecker) {
    this.#poll = poll
  }

  add(socket: TLSSocket, checker: ChainChecker): void {
    if (socket.destroyed) return
    if (this.#accepted.size === 0) this.#schedule(POLL_INTERVAL_MS)
    this.#accepted.set(socket, checker)
    socket.once('close', () => {
      this.#accepted.delete(socket)
      if (this.#accepted.size === 0) clearTimeout(this.#timer)
    })
  }

  #schedule(delayMs: number): void {
    this.#timer = setTimeout(() => this.#check(), delayMs).unref()
  }

  #check(): void {
    const checker = this.#poll()
    const until = performance.now() + TURN_MS_MAX
    for (const [socket, last] of this.#accepted) {
      if (last === checker || socket.destroyed) continue
      this.#accepted.set(socket, checker)
      // The next handshake reports the reason.
      if (checker.isNeeded && isRejected(socket, checker)) socket.destroy()
      if (performance.now() >= until) return this.#schedule(0)
    }
    this.#schedule(POLL_INTERVAL_MS)
  }
}

function isRejected(socket: TLSSocket, checker: ChainChecker): boolean {
  const certificate = presentedBy(socket)
  return certificate === null || checker.problemOf(certificate) !== null
}
