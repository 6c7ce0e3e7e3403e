/** Finds where a stored value ends up in the schema's output, which may rename or reorder it. */
import { hasSameShape, isEqual } from '../format/equality.js'
import {
  fieldNameOf,
  fieldsOf,
  mergeFields,
  type Path,
  pickFields,
  valueAt,
} from '../format/fields.js'
import { PROBE_REPETITIONS, type SchemaProbe } from './reading.js'

/** JSON values that a schema often supplies as constants. */
const COMMON = /^(true|false|null|-?\d|""|\[\]|\{\})$/

/** Detects a rename: returns the output field that gets its value from the stored field `name`. */
export function newNameOf(name: string, old: SchemaProbe, next: SchemaProbe): string | undefined {
  if (!old.budget.allowsSearch) return undefined
  const [value, targets] = [valueAt(old.input, [name]), Object.keys(Object(old.output))]
  old.budget.spend(targets.length)
  return targets.find((target) => {
    const [read, updated] = [old.field(target), next.field(target)]
    if (!old.budget.allowsSearch || !(isEqual(value, read) || hasSameShape(value, read)))
      return false
    const readWith = (one: unknown) =>
      old.of(mergeFields(old.input, { [target]: undefined, [name]: one }))
    const yields = (one: unknown, wanted: unknown) => isEqual(readWith(one).field(target), wanted)
    // Each test runs twice in a row, so that a default that alternates cannot pass.
    const isConfirmed = (contrast: () => boolean) =>
      Array.from({ length: 2 * PROBE_REPETITIONS }).every((_, at) =>
        at % 4 < 2 ? yields(value, read) : contrast(),
      )
    if (!yields(value, read)) return false
    const isUpdated = updated !== undefined && !isEqual(updated, read)
    const { output, rejected } = readWith(undefined)
    // If removing the field makes the schema reject other fields too, it is the discriminator of a
    // union. `target` may then be a constant of that variant, and not a new name.
    const selectsShape =
      rejected.some((path) => path.at(-1) !== target) || suppliesStored(name, target, old)
    if (!selectsShape && rejected.length > 0) return true
    if (isUpdated && isConfirmed(() => yields(updated, updated))) return true
    // A rejection only shows that the field is required. Its value may equal that of `target` by
    // coincidence, so require a value that is unusual and occurs only once in the row.
    const isDistinctive = () =>
      isEqual(value, read) &&
      !COMMON.test(JSON.stringify(value)) &&
      Object.values(mergeFields(old.input, { [target]: undefined })).filter((other) =>
        isEqual(other, value),
      ).length === 1
    const isLikely = (!selectsShape && output !== undefined) || isDistinctive()
    return isLikely && isConfirmed(() => !yields(undefined, read))
  })
}

/**
 * True if the schema derives another required field from `name`, and an earlier write has stored
 * that field along with `target`.
 */
function suppliesStored(name: string, target: string, old: SchemaProbe): boolean {
  if (!old.isAt([target], old.input)) return false
  const without = (...names: string[]) => old.of(mergeFields(old.input, pickFields({}, names)))
  const isSupplied = (other: string) =>
    without(other).output !== undefined &&
    without(other, name).rejected.some((path) => path.at(-1) === other)
  return Object.keys(Object(old.output)).some(
    (other) => other !== target && (!old.budget.allowsSearch || isSupplied(other)),
  )
}

/** For each element of the output array, returns its index in the input array if that is certain. */
export function inputIndexesOf(array: SchemaProbe): (number | undefined)[] {
  const [input, output] = [elementsOf(array.input), elementsOf(array.output)]
  if (isEqual(input, output)) return [...input.keys()]
  const [stored, read] = [fieldNamesOf(input), fieldNamesOf(output)]
  const isShared = (name: string) => stored.has(name) && read.has(name)
  // Elements that differ only in a renamed field must not count as equal.
  const needsUnique = ![...read].every(isShared)
  const direct = matchElements(input, output, isShared, needsUnique)
  if (input.length === output.length && !direct.includes(undefined)) return direct
  const alone = input.map((element, at) =>
    array.budget.allowsSearch ? array.part(at).of(element).output : undefined,
  )
  // The elements of a tuple cannot be parsed one by one, so also try matching by field names.
  const shapeOf = (element: unknown) => [...fieldNamesOf(element)].filter(isShared).sort().join()
  const found = [
    matchElements(alone, output, stableFieldFilter(array)),
    matchElements(alone, output, isShared, true),
    matchElements(input, output, isShared, true),
    matchElements(input.map(shapeOf), output.map(shapeOf), () => true, true),
  ]
  const gapsOf = (origins: unknown[]) => origins.filter((at) => at === undefined).length
  return found.reduce((best, other) => (gapsOf(other) < gapsOf(best) ? other : best))
}

/** Returns a filter on field names that excludes the random defaults of an array's elements. */
export function stableFieldFilter(array: SchemaProbe): (name: string) => boolean {
  const stored = fieldNamesOf(array.input)
  const hasDefaults = [...fieldNamesOf(array.output)].some((name) => !stored.has(name))
  const unstable = new Set(
    hasDefaults && array.budget.allowsSearch ? array.unstable.map(fieldNameOf) : [],
  )
  return (name) => stored.has(name) || !unstable.has(name)
}

/** For each element of `to`, returns the index of an equal one in `from`. Equal elements match in order. */
export function matchElements(
  from: unknown,
  to: unknown,
  isCompared: (name: string) => boolean,
  needsUnique = false,
): (number | undefined)[] {
  const keyOf = (element: unknown) =>
    fieldsOf([element])
      .filter(({ path, value }) => value !== undefined && isCompared(fieldNameOf(path)))
      .map(({ path, value }) => textOf(path, hasSameShape(value, value) ? {} : value))
      .sort()
      .join()
  const indexesOf = (keys: readonly string[]) => {
    const indexes = new Map<string, number[]>()
    for (const [at, key] of [...keys.entries()].reverse())
      if (indexes.get(key)?.push(at) === undefined) indexes.set(key, [at])
    return indexes
  }
  const keys = elementsOf(to).map(keyOf)
  const [sources, targets] = [indexesOf(elementsOf(from).map(keyOf)), indexesOf(keys)]
  const isUnique = (key: string) => sources.get(key)?.length === 1 && targets.get(key)?.length === 1
  return keys.map((key) => (needsUnique && !isUnique(key) ? undefined : sources.get(key)?.pop()))
}

const elementsOf = (value: unknown): unknown[] => (Array.isArray(value) ? value : [])

export const fieldNamesOf = (array: unknown): Set<string> =>
  new Set(
    fieldsOf(array).flatMap(({ path, value }) => (value === undefined ? [] : fieldNameOf(path))),
  )

const textOf = (path: Path, value: unknown): string =>
  JSON.stringify([path, value], (_, one) => (typeof one === 'bigint' ? `${one}n` : one))
