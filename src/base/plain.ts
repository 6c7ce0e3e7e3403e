/**
 * Copies and encodes plain data without knowing its type, so that new fields of a state are always
 * included.
 */

/** Objects that never change and may be shared by copies, such as options and configurations. */
export type SharedObjects = ReadonlySet<object>

type Names = ReadonlyMap<string, string>

export function clonePlain<T>(value: T, shared: SharedObjects): T {
  return copy(value, shared, null) as T
}

/** Returns a copy with every string, including map keys, replaced according to `names`. */
export function renamePlain<T>(value: T, shared: SharedObjects, names: Names): T {
  return copy(value, shared, names) as T
}

function copy(value: unknown, shared: SharedObjects, names: Names | null): unknown {
  if (typeof value === 'string') return names?.get(value) ?? value
  if (typeof value !== 'object' || value === null || shared.has(value)) return value
  if (Array.isArray(value)) return value.map((item) => copy(item, shared, names))
  if (value instanceof Uint8Array) return value
  if (value instanceof Map) {
    const map = new Map<unknown, unknown>()
    for (const [key, item] of value) map.set(copy(key, shared, names), copy(item, shared, names))
    return map
  }
  if (value instanceof Set) return new Set([...value].map((item) => copy(item, shared, names)))
  mustBePlain(value)
  const out: Record<string, unknown> = {}
  for (const [key, item] of Object.entries(value)) out[key] = copy(item, shared, names)
  return out
}

/**
 * Returns a canonical encoding: equal for equal data, and different otherwise. Keys, maps and sets
 * are sorted, since insertion order does not matter. Shared objects are encoded as `*`.
 */
export function encodePlain(value: unknown, shared: SharedObjects): string {
  if (typeof value === 'number' || typeof value === 'boolean') return String(value)
  if (typeof value === 'string') return JSON.stringify(value)
  if (value === null) return '~'
  if (value === undefined) return '?'
  if (typeof value !== 'object') throw new TypeError(`not plain data: ${typeof value}`)
  if (shared.has(value)) return '*'
  if (Array.isArray(value)) return `[${value.map((item) => encodePlain(item, shared)).join()}]`
  if (value instanceof Uint8Array) return `<${value.join()}>`
  if (value instanceof Map) {
    const items = [...value].map(
      ([key, item]) => `${encodePlain(key, shared)}:${encodePlain(item, shared)}`,
    )
    return `m{${items.sort().join()}}`
  }
  if (value instanceof Set)
    return `s{${[...value]
      .map((item) => encodePlain(item, shared))
      .sort()
      .join()}}`
  mustBePlain(value)
  const record = value as Record<string, unknown>
  const items = Object.keys(record)
    .sort()
    .map((key) => `${key}:${encodePlain(record[key], shared)}`)
  return `{${items.join()}}`
}

/** Rejects class instances, which cannot be copied and would be shared between states. */
function mustBePlain(value: object): void {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== Object.prototype && prototype !== null)
    throw new TypeError(`not plain data: ${value.constructor.name}`)
}
