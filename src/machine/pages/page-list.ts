/**
 * A list of pages that grows and is copied in small parts. An array with half a million of them
 * would need megabytes of new memory in one step.
 */
import { present } from '../../base/assert.js'
import { Page } from './page.js'

/** Stands for each page that is still only on disk. */
export const UNREAD = new Page(-1, 0)

const PART_BITS = 12
const IN_PART = 2 ** PART_BITS - 1

export class PageList {
  length = 0
  #parts: (Page | null)[][] = []
  /** Parts that a copy may use as well. */
  #shared = new Set<(Page | null)[]>()

  /** Returns undefined beyond the end. */
  at(index: number): Page | null | undefined {
    return this.#parts[index >> PART_BITS]?.[index & IN_PART]
  }

  /** `index` is at most the length. */
  set(index: number, page: Page | null): void {
    const number = index >> PART_BITS
    if (number === this.#parts.length) this.#parts.push([])
    let part = present(this.#parts[number])
    if (this.#shared.delete(part)) {
      part = part.slice()
      this.#parts[number] = part
    }
    part[index & IN_PART] = page
    if (index === this.length) this.length++
  }

  push(page: Page | null): void {
    this.set(this.length, page)
  }

  copy(): PageList {
    const other = new PageList()
    other.length = this.length
    other.#parts = this.#parts.slice()
    other.#shared = new Set(this.#parts)
    this.#shared = new Set(this.#parts)
    return other
  }

  clear(): void {
    this.length = 0
    this.#parts = []
    this.#shared.clear()
  }
}
