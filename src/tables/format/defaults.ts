/**
 * Fixes a schema's defaults in a value that must be stored as the schema's input. It copies into
 * the input each part of the output that the schema would leave unchanged. Otherwise a transform on
 * one field would cause another field's random or time-based default to be regenerated on each
 * read.
 */
import { types } from 'node:util'
import { TablesError } from '../api/errors.js'
import { agrees, isAlike, isEqual } from './equality.js'
import { edited, missingNames, nameOf, type Path, valueAt, wrapped } from './fields.js'
import { copyOf, fieldOf, isPlainObject, type Serialized, serialize } from './json.js'

/** The maximum number of groups of parts to try, since each one costs a run of the schema. */
const GROUPS_MAX = 100

/** A value in the output that is absent from the input, or different there. */
interface Part {
  readonly path: Path
  readonly value: unknown
  readonly isAbsent: boolean
  /** The value belongs to a class instance, whose other members must not be stored in the row. */
  readonly isOfInstance?: true
}

export interface Settled extends Serialized {
  /** The fields that the schema regenerates on each read, such as `value.items.id`. */
  readonly unstored: readonly string[]
}

/** `read` runs the schema, and returns undefined if that rejects the value. */
export function settled(
  input: Serialized,
  output: unknown,
  read: (value: unknown) => unknown,
  allowsDates: boolean,
): Settled {
  const { kept, refused } = sorted(input, output, read, allowsDates)
  // One part, such as a version number, may change how others are read. If so, try fewer parts.
  for (const parts of [kept, kept.filter(({ isAbsent }) => isAbsent), []]) {
    const stored = serialize(withParts(input, parts), allowsDates, {})
    if (stored instanceof TablesError) continue
    const again = read(copyOf(stored))
    const changing = partsOf(again, output, [])
    // Ignore time-based and random values, which also differ between reads of the bare input.
    if (parts.length > 0 && !isEqual(output, again) && !agrees(output, again, read(copyOf(input))))
      continue
    return {
      ...stored,
      unstored: [...new Set([...refused, ...changing].map(({ path }) => nameOf(path)))],
    }
  }
  return { ...input, unstored: [] }
}

/** Returns the parts that can be copied into the input, and the defaults that cannot. */
function sorted(
  input: Serialized,
  output: unknown,
  read: (value: unknown) => unknown,
  allowsDates: boolean,
): { kept: Part[]; refused: Part[] } {
  const [kept, refused]: [Part[][], Part[][]] = [[], []]
  const readsRight = (group: readonly Part[], given: readonly Part[]) => {
    // A part may be derived from a random default.
    const drawn = kept.filter(([first]) => first?.isAbsent).flat()
    const result = read(withParts(input, [...drawn, ...given]))
    return group.every(({ path, value }) => isEqual(value, valueAt(result, path)))
  }
  const isDerived = (group: readonly Part[]) =>
    readsRight(
      group,
      group.map((part) => ({ ...part, value: wrapped(part.value) })),
    )
  const isStorable = ({ value }: Part) =>
    !(serialize(value, allowsDates, {}) instanceof TablesError)
  const groups = groupsOf(partsOf(copyOf(input), output, []).filter(({ path }) => path.length > 0))
  for (const [tries, group] of groups.entries()) {
    if (tries === GROUPS_MAX) break
    if (group.every(isStorable) && readsRight(group, group)) {
      // Keep simple values, which an index may need. A derived list would only double the row.
      if (group.every(isSimple) || !isDerived(group)) kept.push(group)
    } else if (group[0]?.isAbsent && !isDerived(group)) {
      const inner = group.flatMap(({ path, value }) =>
        isPlainObject(value) ? partsOf({}, value, path) : [],
      )
      if (inner.length > 0) groups.push(...groupsOf(inner).slice(0, GROUPS_MAX))
      else refused.push(group)
    }
  }
  return { kept: kept.flat(), refused: refused.filter((group) => !isDerived(group)).flat() }
}

function partsOf(input: unknown, output: unknown, path: Path): Part[] {
  if (output === undefined || isEqual(input, output)) return []
  if (isPlainObject(input) && isObject(output) && !isPlainObject(output))
    return partsOf(input, { ...output }, path).map((part) => ({ ...part, isOfInstance: true }))
  if (!isAlike(input, output)) return [{ path, value: output, isAbsent: input === undefined }]
  const members = Array.isArray(output) ? [...output.entries()] : Object.entries(Object(output))
  const parts = members.flatMap(([step, value]) =>
    partsOf(fieldOf(Object(input), step), value, [...path, step]),
  )
  // The schema may have sorted the array. Replacing values by position would mix up the omitted fields.
  const mayMix =
    Array.isArray(output) && output.length > 1 && missingNames(input, output).length > 0
  return mayMix ? parts.filter(({ isAbsent }) => isAbsent) : parts
}

/** Groups the same field across the elements of an array or large record. Defaults come first. */
function groupsOf(parts: readonly Part[]): Part[][] {
  const areMany = new Set(parts.map(({ path }) => nameOf(path))).size > GROUPS_MAX
  const groups = new Map<string, Part[]>()
  for (const part of parts.toSorted((a, b) => Number(b.isAbsent) - Number(a.isAbsent))) {
    const { path, isAbsent } = part
    const name = `${isAbsent} ${areMany ? `${path.length} ${path.at(-1)}` : nameOf(path)}`
    if (groups.get(name)?.push(part) === undefined) groups.set(name, [part])
  }
  return [...groups.values()]
}

const withParts = (input: Serialized, parts: readonly Part[]): unknown =>
  edited(copyOf(input), parts)

const isObject = (value: unknown): value is object =>
  Object.prototype.toString.call(value) === '[object Object]'

const isSimple = ({ value, isOfInstance }: Part): boolean =>
  !isOfInstance && (typeof value !== 'object' || types.isDate(value))
