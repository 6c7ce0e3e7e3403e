/** Validates the options of `simulateTables`, and applies their defaults. */
import { inspect, types } from 'node:util'
import type { Layout, Tables, View } from '../api/api.js'
// Import from index.js, not errors.js, or the bundler would split the tables into chunks.
import { TablesError } from '../index.js'
import { checkLayout } from '../layout.js'
import type { SimulatedFaults, SimulationContext } from './api.js'

export type FaultKind = keyof SimulatedFaults
export const FAULT_KINDS = ['kills', 'pauses', 'lostAnswers', 'outages', 'clocks'] as const

const FUNCTIONS = ['outside', 'setup', 'instance', 'client', 'always', 'atEnd']
/** The default, minimum and maximum of each numeric option. */
const NUMBERS = {
  seeds: [100, 1, 1e9],
  firstSeed: [1, 0, 1e15],
  seed: [0, 0, 1e15],
  instances: [3, 1, 100],
  clients: [10, 1, 10_000],
  durationMs: [30_000, 1_000, 31 * 86_400_000],
  settleMs: [30_000, 0, 31 * 86_400_000],
} as const
const OPTIONS = [
  ...FUNCTIONS,
  ...Object.keys(NUMBERS),
  'deploy',
  'startAt',
  'faults',
  'deterministic',
]
const START_AT = Date.UTC(2030, 0, 1)

export interface AppVersion {
  readonly layout: Layout
  instance(db: Tables<Layout>, context: SimulationContext<unknown>): unknown
}

export interface SimulationCallbacks {
  outside?(): unknown
  setup?(db: Tables<Layout>, outside: unknown): unknown
  client?(service: object, context: SimulationContext<unknown>): unknown
  always?(view: View<Layout>, outside: unknown): unknown
  atEnd?(db: Tables<Layout>, outside: unknown): unknown
}

export interface Settings extends Readonly<Record<Exclude<keyof typeof NUMBERS, 'seed'>, number>> {
  readonly program: SimulationCallbacks
  readonly first: AppVersion
  readonly next: AppVersion | null
  readonly startAt: number
  readonly faults: readonly FaultKind[]
  readonly isDeterministic: boolean
}

type Given = Readonly<Record<string, unknown>>

export function settingsOf(layout: Layout, simulation: unknown): Settings {
  const given = objectOf('the second argument', simulation, OPTIONS)
  for (const name of FUNCTIONS)
    if (given[name] !== undefined && typeof given[name] !== 'function')
      throw invalid(name, 'a function', given[name])
  const number = (name: keyof typeof NUMBERS): number => {
    const [usual, least, most] = NUMBERS[name]
    const value = given[name] ?? usual
    if (Number.isInteger(value) && Number(value) >= least && Number(value) <= most)
      return Number(value)
    throw invalid(name, `an integer from ${least} to ${most}`, value)
  }
  const { startAt = new Date(START_AT), deploy, seed } = given
  if (!types.isDate(startAt) || !(startAt.getTime() >= 0))
    throw invalid('startAt', 'a Date in 1970 or later', startAt)
  const faults = objectOf('faults', given.faults ?? {}, FAULT_KINDS)
  for (const [name, value] of Object.entries({ ...faults, deterministic: given.deterministic }))
    if (value !== undefined && typeof value !== 'boolean')
      throw invalid(name, 'true or false', value)
  const next = deploy === undefined ? null : objectOf('deploy', deploy, ['layout', 'instance'])
  return {
    program: given,
    first: versionOf('instance', layout, given.instance),
    next: next && versionOf('deploy.instance', next.layout ?? layout, next.instance),
    seeds: seed === undefined ? number('seeds') : 1,
    firstSeed: number(seed === undefined ? 'firstSeed' : 'seed'),
    instances: number('instances'),
    clients: given.client === undefined ? 0 : number('clients'),
    durationMs: number('durationMs'),
    settleMs: number('settleMs'),
    startAt: startAt.getTime(),
    faults: FAULT_KINDS.filter((kind) => faults[kind] !== false),
    isDeterministic: given.deterministic !== false,
  }
}

function versionOf(name: string, layout: unknown, instance: unknown): AppVersion {
  if (typeof layout !== 'object' || layout === null) throw invalid('a layout', 'an object', layout)
  checkLayout(layout as Layout)
  if (typeof instance !== 'function') throw invalid(name, 'a function', instance)
  return { layout, instance } as AppVersion
}

/** Rejects unknown options, because a misspelt check would silently never run. */
function objectOf(name: string, value: unknown, known: readonly string[]): Given {
  if (typeof value !== 'object' || value === null) throw invalid(name, 'an object', value)
  const unknown = Object.keys(value).find((key) => !known.includes(key))
  if (unknown === undefined) return value as Given
  const message = `simulateTables: ${name} has the unknown option "${unknown}". Valid options: ${known.join(', ')}`
  throw new TablesError('Invalid', message)
}

const invalid = (name: string, expected: string, value: unknown): TablesError =>
  new TablesError('Invalid', `simulateTables: ${name} must be ${expected}, got ${inspect(value)}`)
