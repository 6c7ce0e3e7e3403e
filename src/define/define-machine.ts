/** Validates a definition, and derives its instances and its typed client. */
import { types } from 'node:util'
import { withKind } from '../base/error-kind.js'
import { FIRST_VERSION } from '../consensus/machine-version.js'
import { identityProblem } from '../machine/identity.js'
import { messageOf } from '../tables/api/errors.js'
import { validate } from '../tables/format/values.js'
import type {
  DefinedMachine,
  MachineCallOptions,
  MachineDefinition,
  MachineTarget,
  MapDeclaration,
} from './api.js'
import { decodeCall, decodeResult, encodeCall, NAME } from './encoding.js'
import { MachineError } from './errors.js'
import { createInstance, type Definition, type Functions } from './instance.js'

const OPTIONS = ['name', 'version', 'state', 'commands', 'queries', 'advance', 'nextDeadline']
const MAP = Object.freeze({ isStateMap: true })

/** Declares a map of the state, and the type of its values. */
export function stateMap<Value>(): MapDeclaration<Value>
export function stateMap(): object {
  return MAP
}

/**
 * Defines a replicated state machine by its maps, commands and queries. Quorate provides the
 * snapshots, the hash and a typed client. Throws a TypeError if the definition is invalid.
 *
 *     const votes = defineMachine({
 *       name: 'votes',
 *       state: { counts: stateMap<number>() },
 *       commands: { vote: ({ counts }, id: string) => counts.set(id, (counts.get(id) ?? 0) + 1) },
 *       queries: { count: ({ counts }, id: string) => counts.get(id) ?? 0 },
 *     })
 *     const node = await createNode({ dataDir: '.data', machine: votes.create() })
 *     await votes.connect(node).vote('tea')
 */
export function defineMachine<Values, Commands, Queries>(
  definition: MachineDefinition<Values, Commands, Queries>,
): DefinedMachine<Values, Commands & Queries>
export function defineMachine(given: object): object {
  const definition = validated(given)
  const { commands, queries } = definition
  return {
    create: () => createInstance(definition),
    connect(target: MachineTarget, options: MachineCallOptions = {}) {
      const isTarget = typeof target?.submit === 'function' && typeof target.query === 'function'
      demand(isTarget, 'connect needs the node that createNode resolves with, or a Client')
      const { consistency: _, ...commandOptions } = options
      const send = (name: string, bytes: Uint8Array): Promise<Uint8Array> =>
        commands.has(name) ? target.submit(bytes, commandOptions) : target.query(bytes, options)
      const calls = [...commands.keys(), ...queries.keys()].map((name) => [
        name,
        async (...args: unknown[]) =>
          decodeResult(name, await send(name, checkedCall(definition, name, args))),
      ])
      return Object.fromEntries(calls)
    },
    operation(name: string, ...args: unknown[]) {
      demand(commands.has(name) || queries.has(name), `there is no command or query ${name}`)
      const type = commands.has(name) ? 'command' : 'query'
      const bytes = encodeCall({ name, args })
      const answer = (result: Uint8Array): unknown => outputOf(name, result)
      return { type, bytes, f: name, value: asJson(args), answer }
    },
  }
}

/**
 * Validates and encodes a call. The caller runs the schema to get its error message, which the
 * replicated result omits because it could differ between library versions.
 */
function checkedCall({ commands, queries }: Definition, name: string, args: unknown[]): Uint8Array {
  try {
    const bytes = encodeCall({ name, args })
    const schema = (commands.get(name) ?? queries.get(name))?.args
    if (schema !== undefined)
      validate(decodeCall(bytes)?.args, schema, { table: `the arguments of ${name}` })
    return bytes
  } catch (error) {
    throw new MachineError('invalid', messageOf(error))
  }
}

/** Decodes a result for the simulator. Throws if the function has a bug, to fail the simulation. */
function outputOf(name: string, result: Uint8Array): unknown {
  try {
    return asJson(decodeResult(name, result))
  } catch (error) {
    if (error instanceof MachineError && error.reason !== 'failed') return { error: error.message }
    throw error
  }
}

const asJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value ?? null))

function validated(given: object): Definition {
  demandOptions(given, OPTIONS, 'the definition')
  const { name, version = FIRST_VERSION, state, advance, nextDeadline, ...rest } = Object(given)
  const problem = identityProblem({ name, version })
  demand(problem === null, String(problem).replace('identity.', ''))
  const maps = entriesOf(state, 'state', 'context')
  for (const [map, declaration] of maps)
    demand(Object(declaration).isStateMap === true, `state.${map} must be declared with stateMap()`)
  const commands = functionsOf(rest.commands, 'commands', version)
  const queries = functionsOf(rest.queries ?? {}, 'queries', version)
  for (const query of queries.keys())
    demand(!commands.has(query), `${query} is both a command and a query`)
  if (advance !== undefined) demandFunction(advance, 'advance')
  if (nextDeadline !== undefined) demandFunction(nextDeadline, 'nextDeadline')
  const mapNames = maps.map(([map]) => map)
  return { identity: { name, version }, mapNames, commands, queries, advance, nextDeadline }
}

function functionsOf(given: unknown, section: 'commands' | 'queries', version: number): Functions {
  const known = section === 'commands' ? ['run', 'args', 'since'] : ['run', 'args']
  // Forbid the name `then`, because `await` would treat such a client as a promise.
  const all = entriesOf(given, section, 'then').map(([name, one]) => {
    const path = `${section}.${name}`
    const options = typeof one === 'object' && one !== null ? one : { run: one }
    demandOptions(options, known, path)
    const { run, args, since } = Object(options)
    demandFunction(run, options === one ? `${path}.run` : path)
    const isSchema = typeof args?.['~standard']?.validate === 'function'
    demand(args === undefined || isSchema, `${path}.args must be a Standard Schema of an array`)
    demand(
      since === undefined ||
        (Number.isInteger(since) && since >= FIRST_VERSION && since <= version),
      `${path}.since must be a whole number from 1 to the machine's version, which is ${version}`,
    )
    return [name, { run, args, since }] as const
  })
  return new Map(all)
}

function entriesOf(given: unknown, section: string, reserved: string): [string, unknown][] {
  demand(typeof given === 'object' && given !== null, `${section} must be an object`)
  const entries = Object.entries(given)
  for (const [name] of entries) {
    demand(
      NAME.test(name),
      `${section}.${name}: a name must be an ASCII identifier of at most 64 characters`,
    )
    demand(name !== reserved, `${section}.${name}: this name is reserved`)
  }
  return entries
}

function demandOptions(given: object, known: readonly string[], path: string): void {
  for (const name of Object.keys(Object(given)))
    demand(known.includes(name), `${path} has the unknown option ${name}; use ${known.join(', ')}`)
}

function demandFunction(given: unknown, path: string): void {
  demand(typeof given === 'function', `${path} must be a function`)
  demand(!types.isAsyncFunction(given), `${path} cannot be async: it must run in log order`)
}

function demand(condition: boolean, problem: string): asserts condition {
  if (!condition) throw withKind('Invalid', new TypeError(`defineMachine: ${problem}`))
}
