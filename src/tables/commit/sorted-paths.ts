import type { Span } from '../format/paths.js'

/** Up to this many new paths are inserted one by one. More are cheaper to sort. */
const INSERTIONS_MAX = 64

/** A growing set of paths that can be searched by key range. It sorts them only when it is searched. */
export class SortedPaths {
  readonly #known = new Set<string>()
  readonly #unsorted: string[] = []
  #sorted: string[] = []

  add(path: string): void {
    if (this.#known.has(path)) return
    this.#known.add(path)
    this.#unsorted.push(path)
  }

  *within({ from, to }: Span, reverse = false): Generator<string, void> {
    const added = this.#unsorted.splice(0)
    if (added.length > INSERTIONS_MAX) this.#sorted = this.#sorted.concat(added).sort()
    else for (const path of added) this.#sorted.splice(this.#countBefore(path), 0, path)
    const [start, end] = [this.#countBefore(from), this.#countBefore(to)]
    for (let nth = 0; nth < end - start; nth++)
      yield this.#sorted[reverse ? end - 1 - nth : start + nth] ?? ''
  }

  #countBefore(path: string): number {
    let [low, high] = [0, this.#sorted.length]
    while (low < high) {
      const middle = (low + high) >> 1
      if ((this.#sorted[middle] ?? '') < path) low = middle + 1
      else high = middle
    }
    return low
  }
}
