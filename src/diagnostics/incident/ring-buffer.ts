/**
 * The ring buffer of the incident recorder. Its blocks are immutable byte arrays, so the garbage
 * collector has little to trace, and saving a recording copies nothing.
 */
import type { Frame } from './format.js'

/** A recorded core state and the records up to the next state. They are dropped together. */
interface Section {
  readonly fromMs: number
  readonly blocks: Frame[]
  bytes: number
}

export class RingBuffer {
  readonly #bytesMax: number
  readonly #keepMs: number
  readonly #sections: Section[] = []
  #bytes = 0
  nextNumber = 0

  constructor(bytesMax: number, keepMs: number) {
    this.#bytesMax = bytesMax
    this.#keepMs = keepMs
  }

  get blocks(): Frame[] {
    return this.#sections.flatMap(({ blocks }) => blocks)
  }

  get fromMs(): number {
    return this.#sections[0]?.fromMs ?? Number.POSITIVE_INFINITY
  }

  beginSection(nowMs: number): void {
    this.#sections.push({ fromMs: nowMs, blocks: [], bytes: 0 })
    while ((this.#sections[1]?.fromMs ?? nowMs) < nowMs - this.#keepMs) this.#dropOldest()
  }

  add(kind: number, payload: Uint8Array): void {
    const section = this.#sections.at(-1)
    if (section === undefined) return
    section.blocks.push({ kind, number: this.nextNumber++, payload })
    section.bytes += payload.length
    this.#bytes += payload.length
    while (this.#bytes > this.#bytesMax) this.#dropOldest()
  }

  #dropOldest(): void {
    this.#bytes -= this.#sections.shift()?.bytes ?? 0
  }
}
