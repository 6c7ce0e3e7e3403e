/**
 * A simple second implementation of leases, to compare the store with. It uses the order and time
 * of the log.
 */

interface Entry {
  ttlMs: number
  deadline: number
}

const TTL_MS_MIN = 2_000

export class ReferenceLeases {
  readonly #leases = new Map<string, Entry>()
  readonly #keys = new Map<string, string>()
  /** How long a lease that is granted or renewed now outlasts its TTL (ms). */
  graceMs = 0

  /** Ids of the leases, in the order in which they expire. */
  get ids(): readonly string[] {
    return [...this.#leases]
      .sort(([a, x], [b, y]) => x.deadline - y.deadline || (BigInt(a) < BigInt(b) ? -1 : 1))
      .map(([id]) => id)
  }

  due(time: number): readonly string[] {
    return this.ids.filter((id) => (this.#leases.get(id)?.deadline ?? 0) <= time)
  }

  grant(id: string, ttlSeconds: number, time: number): void {
    const ttlMs = Math.max(TTL_MS_MIN, 1_000 * ttlSeconds)
    this.#leases.set(id, { ttlMs, deadline: time + ttlMs + this.graceMs })
  }

  /** Renews a lease. Returns its TTL in seconds, or 0 if it does not exist or has expired. */
  keepAlive(id: string, time: number): number {
    const lease = this.#leases.get(id)
    if (lease === undefined || lease.deadline <= time) return 0
    lease.deadline = time + lease.ttlMs + this.graceMs
    return lease.ttlMs / 1_000
  }

  /** Returns the lease's remaining whole seconds, or -1 if it does not exist or has expired. */
  left(id: string, time: number): number {
    const lease = this.#leases.get(id)
    return lease === undefined || lease.deadline <= time
      ? -1
      : Math.max(0, Math.floor((lease.deadline - this.graceMs - time) / 1_000))
  }

  has(id: string): boolean {
    return this.#leases.has(id)
  }

  end(id: string): void {
    this.#leases.delete(id)
  }

  keysOf(id: string): readonly string[] {
    return [...this.#keys].flatMap(([key, lease]) => (lease === id ? [key] : [])).sort()
  }

  /** Records a key's lease. `lease` is '0' for none, or null if the key was deleted. */
  wrote(key: string, lease: string | null): void {
    if (lease === null || lease === '0') this.#keys.delete(key)
    else this.#keys.set(key, lease)
  }
}
