/**
 * Bounds what commands that ask for the space reserve (machine/kv/reserve.ts) may add to a full
 * store. The reserve is measured from the store's size when it became full, not from the quota.
 * Writes in flight, a lowered quota or a lack of memory can make the two differ.
 */
import type { Command } from '../../machine/kv/commands.js'
import { storesValues } from '../../machine/kv/reserve.js'

/** The minimum size of the reserve. The largest request must fit into half of it. */
const RESERVE_BYTES_MIN = 4 * 1024 * 1024
const RESERVE_SHARE = 1 / 16
/** The assumed size of a lease. The store's size excludes leases, but they take memory too. */
const LEASE_BYTES = 256

export interface StoreSizes {
  readonly bytesInUse: number
  readonly leases?: { readonly size: number }
}

export function reserveBytes(storeBytes: number): number {
  return Math.max(RESERVE_BYTES_MIN, RESERVE_SHARE * storeBytes)
}

export class SpaceReserve {
  readonly #store: StoreSizes
  /** The store's size when it became full. Null while the store has space. */
  #fullBytes: number | null = null
  #hadAlarm = false

  constructor(store: StoreSizes) {
    this.#store = store
  }

  /** Records the store's size when it fills, and again at the alarm: writes continue until then. */
  note(isOver: boolean, hasAlarm: boolean): void {
    if (!isOver && !hasAlarm) this.#fullBytes = null
    else if (this.#fullBytes === null || (hasAlarm && !this.#hadAlarm))
      this.#fullBytes = this.#bytes
    this.#hadAlarm = hasAlarm || (this.#hadAlarm && isOver)
  }

  /**
   * Whether the command fits into the reserve. A transaction that stores values, such as a job's
   * completion, may use only half of it, so that deletions still fit.
   */
  covers(command: Command, bytes: number): boolean {
    const full = this.#fullBytes ?? this.#bytes
    const share = command.type === 'Txn' && storesValues(command.request) ? 1 / 2 : 1
    return this.#bytes + bytes <= full + share * reserveBytes(full)
  }

  get #bytes(): number {
    const { bytesInUse, leases } = this.#store
    return bytesInUse + LEASE_BYTES * (leases?.size ?? 0)
  }
}
