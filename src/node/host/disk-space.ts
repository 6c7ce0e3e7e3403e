/**
 * Watches the free space of the log's disk. When it falls below the reserve, the node refuses new
 * commands and hands leadership over in time, because a failed write would stop it.
 */

const LOOK_MS = 1_000
/** How often the callback is repeated while there is too little space. */
const LOW_AGAIN_MS = 10_000

export class DiskSpace {
  readonly #freeBytes: () => Promise<number | null>
  readonly #reserveBytes: number
  readonly #onChange: (low: boolean, freeBytes: number) => void
  readonly #leads: () => boolean
  #timer: NodeJS.Timeout | null = null
  #low = false
  #toldAtMs = 0
  #toldLeading = false
  #stopped = false

  constructor(
    freeBytes: () => Promise<number | null>,
    reserveBytes: number,
    onChange: (low: boolean, freeBytes: number) => void,
    leads: () => boolean,
  ) {
    this.#freeBytes = freeBytes
    this.#reserveBytes = reserveBytes
    this.#onChange = onChange
    this.#leads = leads
  }

  async start(): Promise<void> {
    await this.#look()
    if (this.#stopped) return
    this.#timer = setInterval(() => void this.#look(), LOOK_MS)
    this.#timer.unref()
  }

  stop(): void {
    this.#stopped = true
    if (this.#timer !== null) clearInterval(this.#timer)
  }

  async #look(): Promise<void> {
    const freeBytes = await this.#freeBytes()
    if (freeBytes === null || this.#stopped) return
    const low = freeBytes < this.#reserveBytes
    // Repeated at intervals while there is too little space, and once as soon as the node is
    // elected, because it must hand leadership over again. Repeating that at once each time would
    // pass leadership round in circles if all disks are full.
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
