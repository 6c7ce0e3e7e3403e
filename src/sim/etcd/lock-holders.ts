/** Checks mutual exclusion: at most one client may believe that it holds the lock. */
import { check } from '../checkers/violation.js'

export class LockHolders {
  readonly #leases = new Set<string>()
  /** The leases that their holders have begun to revoke. */
  readonly #released = new Set<string>()

  took(lease: string): void {
    this.#leases.add(lease)
  }

  releases(lease: string): void {
    this.#released.add(lease)
  }

  /** Throws a Violation if two lock holders both believe that their leases are still valid. */
  check(isBelieved: (lease: string) => boolean): void {
    const holders = [...this.#leases].filter((id) => !this.#released.has(id) && isBelieved(id))
    check(holders.length < 2, 'lock-twice', () => `leases ${holders.join(' and ')} hold one lock`)
  }
}
