/**
 * Makes a schema's default values permanent when a value must be stored as the schema's input. That
 * is the case if the schema transforms a field. Each part of the output that the schema would leave
 * unchanged is copied into the input. Otherwise a random or time-based default would be regenerated
 * on each read.
 */
import { types } from 'node:util'
import { TablesError } from '../api/errors.js'
import { hasSameShape, isEqual, isEqualIgnoringUnstable } from './equality.js'
import {
  applyEdits,
  fieldNameOf,
  type Path,
  removedFieldNames,
  valueAt,
  wrapInOtherType,
} from './fields.js'
import { deserialize, fieldOf, isPlainObject, type Serialized, serialize } from './json.js'

/** The maximum number of output fields to try storing, since each try runs the schema. */
const GROUPS_MAX = 100

/** A value in the schema's output that is absent from its input, or different there. */
interface Part {
  readonly path: Path
  readonly value: unknown
  readonly isAbsent: boolean
  /** The value belongs to a class instance, whose other members must not be stored in the row. */
  readonly isOfInstance?: true
}

export interface InputWithDefaults extends Serialized {
  /** The fields that the schema regenerates on each read, such as `value.items.id`. */
  readonly unstored: readonly string[]
}

/**
 * Returns `input` with the defaults from the schema's `output` filled in. `read` runs the schema,
 * and returns undefined if the schema rejects the value.
 */
export function withStoredDefaults(
  input: Serialized,
  output: unknown,
  read: (value: unknown) => unknown,
  allowsDates: boolean,
): InputWithDefaults {
  const { kept, refused } = sorted(input, output, read, allowsDates)
  // Storing one field, such as a version number, may change how others are read. Then store fewer.
  for (const parts of [kept, kept.filter(({ isAbsent }) => isAbsent), []]) {
    const stored = serialize(withParts(input, parts), allowsDates, {})
    if (stored instanceof TablesError) continue
    const again = read(deserialize(stored))
    const changing = partsOf(again, output, [])
    // Ignore time-based and random values. They are recognized because they differ even between two
    // reads of `input` without the stored defaults.
    if (
      parts.length > 0 &&
      !isEqual(output, again) &&
      !isEqualIgnoringUnstable(output, again, read(deserialize(input)))
    )
      continue
    return {
      ...stored,
      unstored: [...new Set([...refused, ...changing].map(({ path }) => fieldNameOf(path)))],
    }
  }
  return { ...input, unstored: [] }
}

/** Returns the output values that can be copied into the input, and the defaults that cannot. */
function sorted(
  input: Serialized,
  output: unknown,
  read: (value: unknown) => unknown,
  allowsDates: boolean,
): { kept: Part[]; refused: Part[] } {
  const [kept, refused]: [Part[][], Part[][]] = [[], []]
  const readsRight = (group: readonly Part[], given: readonly Part[]) => {
    // Include the defaults kept so far, because this field may be derived from a random default.
    const drawn = kept.filter(([first]) => first?.isAbsent).flat()
    const result = read(withParts(input, [...drawn, ...given]))
    return group.every(({ path, value }) => isEqual(value, valueAt(result, path)))
  }
  const isDerived = (group: readonly Part[]) =>
    readsRight(
      group,
      group.map((part) => ({ ...part, value: wrapInOtherType(part.value) })),
    )
  const isStorable = ({ value }: Part) =>
    !(serialize(value, allowsDates, {}) instanceof TablesError)
  const groups = groupsOf(
    partsOf(deserialize(input), output, []).filter(({ path }) => path.length > 0),
  )
  for (const [tries, group] of groups.entries()) {
    if (tries === GROUPS_MAX) break
    if (group.every(isStorable) && readsRight(group, group)) {
      // Store a derived value only if it is simple, as an index may need it. A derived list would
      // only double the row's size.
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
  if (!hasSameShape(input, output)) return [{ path, value: output, isAbsent: input === undefined }]
  const members = Array.isArray(output) ? [...output.entries()] : Object.entries(Object(output))
  const parts = members.flatMap(([step, value]) =>
    partsOf(fieldOf(Object(input), step), value, [...path, step]),
  )
  // The schema may have sorted the array. Replacing values by position would then attach fields
  // that the schema omits to the wrong elements, so only add the absent values.
  const mayMix =
    Array.isArray(output) && output.length > 1 && removedFieldNames(input, output).length > 0
  return mayMix ? parts.filter(({ isAbsent }) => isAbsent) : parts
}

/** Groups the same field across the elements of an array or large record. Defaults come first. */
function groupsOf(parts: readonly Part[]): Part[][] {
  const areMany = new Set(parts.map(({ path }) => fieldNameOf(path))).size > GROUPS_MAX
  const groups = new Map<string, Part[]>()
  for (const part of parts.toSorted((a, b) => Number(b.isAbsent) - Number(a.isAbsent))) {
    const { path, isAbsent } = part
    const name = `${isAbsent} ${areMany ? `${path.length} ${path.at(-1)}` : fieldNameOf(path)}`
    if (groups.get(name)?.push(part) === undefined) groups.set(name, [part])
  }
  return [...groups.values()]
}

const withParts = (input: Serialized, parts: readonly Part[]): unknown =>
  applyEdits(deserialize(input), parts)

const isObject = (value: unknown): value is object =>
  Object.prototype.toString.call(value) === '[object Object]'

const isSimple = ({ value, isOfInstance }: Part): boolean =>
  !isOfInstance && (typeof value !== 'object' || types.isDate(value))
