/**
 * Bounds what marked commands (machine/kv/reserve.ts) may add to a full store. The reserve begins at
 * the size that the store had when it became full. Writes that were under way, a lower quota or a
 * lack of memory may have put that anywhere.
 */
import type { Command } from '../../machine/kv/commands.js'
import { storesValues } from '../../machine/kv/reserve.js'

/** Half of it holds the largest request. */
const RESERVE_BYTES_MIN = 4 * 1024 * 1024
const RESERVE_SHARE = 1 / 16
/** Leases are no part of the store's size, but take memory too. */
const LEASE_BYTES = 256

export interface Sizes {
  readonly bytesInUse: number
  readonly leases?: { readonly size: number }
}

export function reserveBytes(storeBytes: number): number {
  return Math.max(RESERVE_BYTES_MIN, RESERVE_SHARE * storeBytes)
}

export class SpaceReserve {
  readonly #store: Sizes
  /** Null while the store has space. */
  #fullBytes: number | null = null
  #hadAlarm = false

  constructor(store: Sizes) {
    this.#store = store
  }

  /** Other writes go on until the alarm is in the log, so the size is taken again then. */
  note(isOver: boolean, hasAlarm: boolean): void {
    if (!isOver && !hasAlarm) this.#fullBytes = null
    else if (this.#fullBytes === null || (hasAlarm && !this.#hadAlarm))
      this.#fullBytes = this.#bytes
    this.#hadAlarm = hasAlarm || (this.#hadAlarm && isOver)
  }

  /** The end of a job may write any rows. It gets only half, so that deletions always find space. */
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
