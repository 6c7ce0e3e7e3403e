/** The clients that have taken one lock, each with a lease, and what they believe. */
import { check } from '../checkers/violation.js'

export class LockHolders {
  readonly #leases = new Set<string>()
  /** Their clients have begun to revoke them. */
  readonly #released = new Set<string>()

  took(lease: string): void {
    this.#leases.add(lease)
  }

  releases(lease: string): void {
    this.#released.add(lease)
  }

  /** Throws a Violation if two holders believe that their leases last. */
  check(isBelieved: (lease: string) => boolean): void {
    const holders = [...this.#leases].filter((id) => !this.#released.has(id) && isBelieved(id))
    check(holders.length < 2, 'lock-twice', () => `leases ${holders.join(' and ')} hold one lock`)
  }
}
