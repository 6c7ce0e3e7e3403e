/** The format and outputs of a node's log, from etcd's flags. */
import { unescape as percentDecode } from 'node:querystring'
import type { Parsed } from '../../parse/urls.js'
import type { Values } from '../values.js'

/** etcd's levels, lowest first. */
export const LEVELS = ['debug', 'info', 'warn', 'error', 'dpanic', 'panic', 'fatal'] as const
export type Level = (typeof LEVELS)[number]

export const JOURNAL = 'systemd/journal'
const NOWHERE = '/dev/null'
/** Outputs that are not files. */
export const STREAMS: readonly string[] = ['stderr', 'stdout', JOURNAL]
/** Aliases of the standard streams, which must not be rotated, and cannot be opened if sockets. */
const OTHER_NAMES: ReadonlyMap<string, string> = new Map([
  ['default', 'stderr'],
  ['/dev/stderr', 'stderr'],
  ['/dev/stdout', 'stdout'],
])

export interface Rotation {
  readonly bytesMax: number
  /** The maximum age and number of old files. 0: no limit. */
  readonly daysMax: number
  readonly filesMax: number
  /** Whether names of old files have the local time instead of UTC. */
  readonly isLocalTime: boolean
  readonly compresses: boolean
}

export interface LogSettings {
  /** The log format. `json` and `console` are etcd's formats. */
  readonly format: 'quorate' | 'json' | 'console'
  readonly level: Level
  /** Where lines go: `stderr`, `stdout`, JOURNAL or file paths. */
  readonly outputs: readonly string[]
  readonly rotation: Rotation | null
}

export const DEFAULT_LOG = { format: 'quorate', level: 'info' } as const

const MIB = 1024 * 1024
const DEFAULT_ROTATION: Rotation = {
  ...{ bytesMax: 100 * MIB, daysMax: 0, filesMax: 0 },
  ...{ isLocalTime: false, compresses: false },
}

export function logSettingsOf(
  values: Values,
  where: (name: string) => string,
  warnings: string[],
): LogSettings {
  const named = (values['log-outputs'] ?? []).map(outputOf)
  const outputs = named.length === 0 ? ['stderr'] : [...new Set(named)]
  const rotates = values['enable-log-rotation'] === true
  if (rotates && outputs.every((one) => STREAMS.includes(one)))
    warnings.push(`${where('enable-log-rotation')} has no effect: --log-outputs names no file`)
  return {
    format: values['log-format'] ?? DEFAULT_LOG.format,
    level: values['log-level'] ?? DEFAULT_LOG.level,
    // As in etcd, /dev/null silences the other outputs too.
    outputs: outputs.includes(NOWHERE) ? [] : outputs,
    rotation: rotates ? (values['log-rotation-config-json'] ?? DEFAULT_ROTATION) : null,
  }
}

function outputOf(given: string): string {
  const [, path] = /^file:(?:\/\/(?:localhost)?)?(\/.*)/.exec(given) ?? []
  const name = path === undefined ? given : percentDecode(path)
  return OTHER_NAMES.get(name) ?? name
}

/** Parses `--log-rotation-config-json`, ignoring the names' case. YAML may give it as an object. */
export function parseRotation(given: unknown): Parsed<Rotation> {
  const problem = `expected JSON such as {"maxsize":100,"maxage":0,"maxbackups":0,"localtime":false,"compress":false}, got ${typeof given === 'string' ? given : JSON.stringify(given)}`
  const json = typeof given === 'string' ? parseJson(given) : given
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return { problem }
  const fields = Object.entries(json).map(
    ([name, value]) => [name.toLowerCase(), value ?? undefined] as const,
  )
  const all: Readonly<Record<string, unknown>> = Object.fromEntries(fields)
  const { maxsize = 0, maxage = 0, maxbackups = 0, localtime = false, compress = false } = all
  if (!isWhole(maxsize) || maxsize < 0 || !isWhole(maxage) || !isWhole(maxbackups))
    return { problem }
  if (typeof localtime !== 'boolean' || typeof compress !== 'boolean') return { problem }
  const bytesMax = maxsize * MIB || DEFAULT_ROTATION.bytesMax
  const kept = { daysMax: Math.max(0, maxage), filesMax: Math.max(0, maxbackups) }
  return { value: { bytesMax, ...kept, isLocalTime: localtime, compresses: compress } }
}

function isWhole(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value)
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return null
  }
}
