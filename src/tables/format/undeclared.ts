/**
 * Removes the fields that a schema strips from a value that must be stored as the schema's input.
 * Otherwise a password or an `isAdmin` in a request body would be stored, unseen by any read.
 *
 * Only a schema's declaration shows that no later read needs a field. Running the schema does not:
 * `now < end ? row.sale : row.price` neither accesses nor returns `price` during the sale.
 * Standard Schema has no declarations, so this file reads those of zod and valibot.
 */
import type { Schema } from '../api/api.js'
import { isEqualIgnoringUnstable } from './equality.js'
import { applyEdits, type Field, type Fields, type Path } from './fields.js'
import { cloneOf, deserialize, fieldOf, isPlainObject, type Serialized } from './json.js'

/** What a schema does with an object or array. */
interface Declaration {
  /** The schemas of an object's fields. */
  readonly fields?: object
  /** The schema of each other field or element. Without it, they are stripped. */
  readonly others?: unknown
}

/** Declares a schema that may use all of its input, such as `z.any()` or a preprocessor. */
const OPAQUE: Declaration = {}
const SCALARS = ['string', 'number', 'boolean', 'date', 'null', 'literal', 'enum', 'picklist']

/**
 * Returns `input` without the fields that the schema does not declare, or undefined if it has none.
 * `read` runs the schema, and `output` is its result for `input`. With `given`, only the fields of
 * that update are removed, as the others may belong to another release of the application.
 */
export function withoutUndeclaredFields(
  input: Serialized,
  output: unknown,
  schema: Schema<unknown>,
  read: (value: unknown) => unknown,
  given?: Fields,
): unknown {
  const row = deserialize(input)
  if (!isPlainObject(row) && !Array.isArray(row)) return undefined
  const removals = [...undeclaredIn(row, declarationsOf(schema), [])].filter(
    ({ path }) => given === undefined || Object.hasOwn(given, path[0] ?? ''),
  )
  if (removals.length === 0) return undefined
  // Without the fields, a strict variant of a union may match.
  const rest = applyEdits(row, removals)
  const again = read(cloneOf(rest))
  return again !== undefined && isEqualIgnoringUnstable(output, again, read(row)) ? rest : undefined
}

/** Yields a removal for each field that all `variants` strip. */
function* undeclaredIn(value: unknown, variants: Declaration[], path: Path): Generator<Field> {
  if (variants.length === 0 || variants.includes(OPAQUE)) return
  for (const [name, member] of Object.entries(Object(value))) {
    const schemas = variants.flatMap(
      ({ fields = {}, others }) => fieldOf(fields, name) ?? others ?? [],
    )
    if (schemas.length === 0) {
      if (!Array.isArray(value)) yield { path: [...path, name], value: undefined }
    } else if (isPlainObject(member) || Array.isArray(member))
      yield* undeclaredIn(member, schemas.flatMap(declarationsOf), [...path, name])
  }
}

/** Returns a declaration for each variant of a schema that can accept an object or array. */
function declarationsOf(schema: unknown): Declaration[] {
  const { '~standard': standard, _zod: zod4, _def: zod3 } = Object(schema)
  if (standard?.vendor !== 'zod' && standard?.vendor !== 'valibot') return [OPAQUE]
  const def = zod4?.def ?? zod3 ?? schema
  const type: string = def.typeName?.replace('Zod', '').toLowerCase() ?? def.type
  if (SCALARS.includes(type)) return []
  switch (type) {
    case 'loose_object':
    case 'strict_object':
      return [{ fields: def.entries, others: OPAQUE }]
    case 'object': {
      const catchall = def.catchall?._def?.typeName === 'ZodNever' ? undefined : def.catchall
      const others = def.unknownKeys === 'passthrough' ? OPAQUE : catchall
      const fields = def.entries ?? Object(schema).shape
      return fields === undefined ? [OPAQUE] : [{ fields, others }]
    }
    case 'array':
      return [{ others: def.element ?? def.item ?? def.type ?? OPAQUE }]
    case 'record':
      // A loose record passes on the values whose keys do not match.
      return def.mode === 'loose' ? [OPAQUE] : [{ others: def.valueType ?? def.value ?? OPAQUE }]
    case 'union':
    case 'discriminatedunion':
    case 'variant':
      return def.options?.flatMap(declarationsOf) ?? [OPAQUE]
    case 'optional':
    case 'exact_optional':
    case 'nonoptional':
    case 'nullable':
    case 'nullish':
    case 'default':
    case 'prefault':
    case 'readonly':
      return declarationsOf(def.innerType ?? def.wrapped)
    case 'pipe':
    case 'pipeline':
      return declarationsOf(def.in)
    case 'effects':
      return def.effect?.type === 'preprocess' ? [OPAQUE] : declarationsOf(def.schema)
    default:
      return [OPAQUE]
  }
}
