/** Watches whether the free space of the log's disk is below the reserve. */

const POLL_INTERVAL_MS = 1_000
/**
 * Poll faster once the free space is below this many times the reserve. Fast writers can use up one
 * reserve's worth per second.
 */
const NEAR_RESERVES = 4
const NEAR_POLL_INTERVAL_MS = 100
/** How often the callback is repeated while there is too little space. */
const LOW_AGAIN_MS = 10_000

export class DiskSpace {
  /** The free space at the last poll. */
  freeBytes: number = Number.POSITIVE_INFINITY
  readonly #freeBytes: () => Promise<number | null>
  readonly #reserveBytes: number
  readonly #onChange: (low: boolean, freeBytes: number) => void
  readonly #leads: () => boolean
  readonly #isShort: () => boolean
  #timer: NodeJS.Timeout | null = null
  #low = false
  #toldAtMs = 0
  #toldLeading = false
  #stopped = false

  /** `isShort` returns true if space is lacking even though the reserve is free. */
  constructor(
    freeBytes: () => Promise<number | null>,
    reserveBytes: number,
    onChange: (low: boolean, freeBytes: number) => void,
    leads: () => boolean,
    isShort: () => boolean = () => false,
  ) {
    this.#freeBytes = freeBytes
    this.#reserveBytes = reserveBytes
    this.#onChange = onChange
    this.#leads = leads
    this.#isShort = isShort
  }

  get isLow(): boolean {
    return this.#low
  }

  /** Polls now, and from then on at intervals. */
  async start(): Promise<void> {
    await this.#look()
    if (this.#stopped) return
    if (this.#timer !== null) clearTimeout(this.#timer)
    const isNear = this.freeBytes < NEAR_RESERVES * this.#reserveBytes
    this.#timer = setTimeout(
      () => void this.start(),
      isNear ? NEAR_POLL_INTERVAL_MS : POLL_INTERVAL_MS,
    )
    this.#timer.unref()
  }

  stop(): void {
    this.#stopped = true
    if (this.#timer !== null) clearTimeout(this.#timer)
  }

  async #look(): Promise<void> {
    const freeBytes = await this.#freeBytes()
    if (freeBytes === null || this.#stopped) return
    this.freeBytes = freeBytes
    const low = freeBytes < this.#reserveBytes || this.#isShort()
    // While space is low, report it again at intervals, and once right after an election, so that
    // the node transfers leadership again. Reporting after every election would pass leadership
    // round in circles if all disks are full.
    const leads = this.#leads()
    const elected = leads && !this.#toldLeading
    const again = low && (elected || performance.now() - this.#toldAtMs >= LOW_AGAIN_MS)
    if (low === this.#low && !again) return
    this.#low = low
    this.#toldAtMs = performance.now()
    this.#toldLeading = leads
    this.#onChange(low, freeBytes)
  }
}
