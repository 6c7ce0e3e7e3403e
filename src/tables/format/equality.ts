/** Deep equality of rows, as an application would observe it. */
import { isDeepStrictEqual } from 'node:util'
import { fieldOf, isPlainObject } from './json.js'

/** Deep equality, in which a property that is undefined equals an absent property. */
export const isEqual = (a: unknown, b: unknown): boolean => isEqualIgnoringUnstable(a, b, a)

/**
 * True if `first` equals `other`. `again` is a second computation of `first`: wherever those two
 * differ, as with a random value, the comparison ignores the field.
 */
export function isEqualIgnoringUnstable(first: unknown, other: unknown, again: unknown): boolean {
  if (first === other) return true
  if (typeof first !== 'object' && first === again) return false
  if (hasSameShape(first, other)) {
    const [a, b, c] = [Object(first), Object(other), Object(again)]
    for (const name of Object.keys(a))
      if (!isEqualIgnoringUnstable(a[name], fieldOf(b, name), fieldOf(c, name))) return false
    for (const name of Object.keys(b))
      if (!Object.hasOwn(a, name) && !isEqualIgnoringUnstable(undefined, b[name], fieldOf(c, name)))
        return false
    return true
  }
  if (isDeepStrictEqual(first, other)) return true
  return !hasSameShape(first, again) && !isDeepStrictEqual(first, again)
}

export function hasSameShape(a: unknown, b: unknown): boolean {
  if (Array.isArray(a)) return Array.isArray(b) && a.length === b.length
  return isPlainObject(a) && isPlainObject(b)
}
