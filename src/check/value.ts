/** The values in histories: everything that JSON can represent. */

export type Value =
  null | boolean | number | string | readonly Value[] | { readonly [name: string]: Value }

/** Returns the same text for equal values, whatever the order of their fields. */
export function encodeValue(value: Value): string {
  if (typeof value === 'number' && Number.isFinite(value)) return `${value}`
  if (value === null || typeof value !== 'object') return JSON.stringify(value)
  if (isList(value)) return `[${value.map(encodeValue).join(',')}]`
  const fields = Object.keys(value)
    .sort()
    .map((name) => `${JSON.stringify(name)}:${encodeValue(value[name] ?? null)}`)
  return `{${fields.join(',')}}`
}

/**
 * Returns the first number that may differ from what was written, or null. Beyond 2^53,
 * neighbouring integers are read as the same number, so different values could be taken for one.
 */
export function findUnsafeInteger(value: Value | undefined): number | null {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER ? value : null
  if (typeof value !== 'object' || value === null) return null
  for (const part of Object.values(value)) {
    const found = findUnsafeInteger(part)
    if (found !== null) return found
  }
  return null
}

export function isList(value: Value | undefined): value is readonly Value[] {
  return Array.isArray(value)
}

export function isRecord(value: Value | undefined): value is { readonly [name: string]: Value } {
  return typeof value === 'object' && value !== null && !isList(value)
}

/** Formats a value for display, shortened to `max` characters. */
export function showValue(value: Value | undefined, max = 40): string {
  if (value === undefined) return '?'
  return value === null ? 'nil' : shorten(encodeValue(value), max)
}

export function shorten(text: string, max = 40): string {
  if (text.length <= max) return text
  const half = Math.floor((max - 3) / 2)
  return `${text.slice(0, half)}...${text.slice(text.length - half)}`
}
