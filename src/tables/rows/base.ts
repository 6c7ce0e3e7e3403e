/**
 * Finds the base into which `update` merges: a row in the schema's current shape that the schema
 * parses to the same output as the stored row.
 */
import { TablesError } from '../api/errors.js'
import { hasSameShape, isEqual } from '../format/equality.js'
import { type Fields, mergeFields, type Path, pickFields } from '../format/fields.js'
import { fieldOf, isPlainObject, serialize } from '../format/json.js'
import { PROBE_REPETITIONS, PROBED_FIELDS_MAX, type SchemaProbe } from './reading.js'

/**
 * Returns the row into which an update is merged. It starts from the schema's output, and uses the
 * stored value of each field whose output the schema would reject or transform again.
 */
export function updateBaseOf(old: SchemaProbe): Fields | undefined {
  const { input: stored, output: read } = old
  if (!isPlainObject(stored) || !isPlainObject(read)) return undefined
  if (isEqual(stored, read)) return stored
  const asStored = (row: Fields, names: readonly string[]) =>
    mergeFields(row, pickFields(stored, names))
  const differing = Object.keys(read).filter(
    (name) => read[name] !== undefined && !isEqual(fieldOf(stored, name), read[name]),
  )
  const start = asStored(
    read,
    differing.filter((name) => serialize(read[name], true, {}) instanceof TablesError),
  )
  const isAccepted = (row: Fields) => old.of(row).output !== undefined
  const first = old.of(start)
  if (isEqual(first.output, read)) return start
  let base: Fields | undefined = corrected(old, start, (row) => old.of(row).rejected)
  if (!isAccepted(base)) {
    // A union schema does not report which field it rejects, so try several candidates. Try the
    // stored values last, because they may be outdated.
    const changed = differing
      .filter((name) => Object.hasOwn(stored, name))
      .slice(0, PROBED_FIELDS_MAX)
    const retyped = asStored(
      start,
      changed.filter((name) => !hasTypesOf(stored[name], read[name])),
    )
    const singles = [...differing.filter((name) => !changed.includes(name)), ...changed]
      .slice(0, PROBED_FIELDS_MAX)
      .flatMap((name) => [start, retyped].flatMap((row) => withSourcesOf(name, row, old)))
    base = [retyped, ...singles.slice(0, 2 * PROBED_FIELDS_MAX), asStored(start, changed)].find(
      isAccepted,
    )
    if (base === undefined) return undefined
    for (const name of changed) {
      const nearer = mergeFields(base, pickFields(start, [name]))
      if (base[name] !== start[name] && isAccepted(nearer)) base = nearer
    }
  }
  base = corrected(old, base, (row) => old.changesWith(row))
  return old.isSameWith(base, PROBE_REPETITIONS) ? base : undefined
}

/** The fallback merge base: the stored row, plus the fields that the schema adds or renames. */
export function fallbackUpdateBaseOf(old: SchemaProbe): Fields {
  const stored: Fields = Object(old.input)
  if (!isPlainObject(old.output)) return stored
  const added = Object.keys(old.output).filter((name) => !Object.hasOwn(stored, name))
  const steps = [
    ...added.slice(0, PROBED_FIELDS_MAX).map((name) => pickFields(old.output, [name])),
    ...old.omitted.slice(0, PROBED_FIELDS_MAX).map((name) => ({ [name]: undefined })),
  ].filter((step) => !(serialize(step, true, {}) instanceof TablesError))
  return steps.reduce(
    (row, step) => (old.isSameWith(mergeFields(row, step)) ? mergeFields(row, step) : row),
    stored,
  )
}

/**
 * Resets each field that `wrongIn` reports to the stored value from which it derives. `wrongIn`
 * returns null if it cannot tell which fields are wrong.
 */
function corrected(
  old: SchemaProbe,
  start: Fields,
  wrongIn: (row: Fields) => readonly Path[] | null,
): Fields {
  // Stored fields go first, since the others may be derived from them.
  const rankOf = (name: string) => Number(!Object.hasOwn(Object(old.input), name))
  const wrong = [...new Set(wrongIn(start)?.flatMap((path) => path.slice(0, 1).map(String)))]
    .filter((name) => old.field(name) !== undefined)
    .sort((a, b) => rankOf(a) - rankOf(b))
  return wrong.slice(0, PROBED_FIELDS_MAX).reduce((row, name) => {
    const tries = [...(row === start ? [] : [row]), ...withSourcesOf(name, row, old)]
    const isRight = (tried: Fields) => wrongIn(tried)?.every(([first]) => first !== name)
    return tries.find((tried) => old.budget.allowsSearch && isRight(tried)) ?? row
  }, start)
}

/**
 * Returns variants of `row`, one for each stored value from which the field `name` may derive. A
 * field that is not stored comes from a default, or from a stored field that the schema omits.
 */
function withSourcesOf(name: string, row: Fields, old: SchemaProbe): Fields[] {
  const stored = Object(old.input)
  const others = Object.hasOwn(stored, name) ? [] : old.omitted.slice(0, PROBED_FIELDS_MAX)
  return [name, ...others].map((source) => mergeFields(row, { [name]: fieldOf(stored, source) }))
}

function hasTypesOf(a: unknown, b: unknown): boolean {
  if (!hasSameShape(a, b)) return a === undefined || b === undefined || tagOf(a) === tagOf(b)
  return Object.entries(Object(a)).every(([name, one]) => hasTypesOf(one, fieldOf(Object(b), name)))
}

const tagOf = (value: unknown): string => Object.prototype.toString.call(value)
