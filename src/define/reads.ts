/**
 * Records what a watch has read. All maps share one ordered space of paths, so that one index finds
 * the watches of a change. A key's path is `MAP KEY`, and the path of a map's size is `MAP`. Names
 * have no spaces, so these never collide.
 */
import type { Span } from '../tables/format/paths.js'

/** Once a watch has read this many keys and ranges, each further read counts as its whole map. */
const READS_MAX = 1_024

export const pathOf = (map: string, key: string): string => `${map} ${key}`

export class Reads {
  readonly #parts: (string | Span)[] = []
  readonly #wholeMaps = new Set<string>()

  addKey(map: string, key: string): void {
    this.#add(map, pathOf(map, key))
  }

  addSize(map: string): void {
    this.#add(map, map)
  }

  /** Adds the keys with this prefix from `lowest` to `highest`, inclusive. Undefined is no bound. */
  addRange(map: string, prefix: string, lowest?: string, highest?: string): void {
    const all = startingWith(pathOf(map, prefix))
    const from = lowest === undefined ? all.from : pathOf(map, lowest)
    const to = highest === undefined ? all.to : `${pathOf(map, highest)}\0`
    const span = { from: from > all.from ? from : all.from, to: to < all.to ? to : all.to }
    if (span.from < span.to) this.#add(map, span)
  }

  all(): (string | Span)[] {
    const whole = [...this.#wholeMaps].flatMap((map) => [map, startingWith(pathOf(map, ''))])
    return [...this.#parts, ...whole]
  }

  #add(map: string, part: string | Span): void {
    if (this.#parts.length < READS_MAX) this.#parts.push(part)
    else this.#wholeMaps.add(map)
  }
}

/** A key may contain any code unit, so the range ends where the prefix's last one is increased. */
function startingWith(from: string): Span {
  let last = from.length - 1
  while (from[last] === '\uffff') last--
  return { from, to: from.slice(0, last) + String.fromCharCode(from.charCodeAt(last) + 1) }
}
