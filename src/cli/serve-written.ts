/** Collects the settings of a node from flags, environment and YAML file. */

import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { systemCode } from '../base/error-code.js'
import { usageError } from './errors.js'
import { ETCD_FLAGS, isEtcdFlag } from './etcd-flags.js'
import { suggest } from './parse/suggest.js'
import { envNameOf, SERVE_FLAGS } from './serve-flags.js'
import { SETTINGS } from './settings.js'
import { decodeText } from './text-file.js'

/** A value and its origin, which errors mention. */
export interface Written {
  readonly value: unknown
  readonly from: string
}

/**
 * Flags take precedence over the environment, QUORATE_ over ETCD_, and both over the file. An empty
 * value means none, as in etcd's sample file and with `${NAME:-}` in a Compose file. Throws
 * CliError.
 */
export function gather(
  options: Readonly<Record<string, unknown>>,
  sourceOf: (option: string) => string,
  environment: Readonly<Record<string, string | undefined>> = {},
): Map<string, Written> {
  const written = new Map<string, Written>()
  const configFile = [options.configFile, environment.ETCD_CONFIG_FILE].find(isGiven)
  if (typeof configFile === 'string')
    for (const [key, value] of readConfigFile(configFile))
      if (isGiven(value)) written.set(key, { value, from: `${configFile}: ${key}` })
  for (const name of [...SERVE_FLAGS.map((one) => one.name), ...ETCD_FLAGS]) {
    const key = name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())
    const etcdName = envNameOf(name, 'ETCD')
    const hasOption = isGiven(options[key])
    const value = hasOption ? options[key] : environment[etcdName]
    if (!isGiven(value)) continue
    const fromEnv = hasOption ? envNameOf(name) : etcdName
    const isFlag = hasOption && sourceOf(key) !== 'env'
    written.set(name, { value, from: isFlag ? `--${name}` : fromEnv })
  }
  // There is no flag for it, since other users of the machine could read it.
  for (const from of ['QUORATE_JOIN_TOKEN', 'ETCD_JOIN_TOKEN'])
    if (!written.has('join-token') && isGiven(environment[from]))
      written.set('join-token', { value: environment[from], from })
  if (options.etcdDefaults === true)
    for (const [name, value] of etcdDefaults(written))
      if (!written.has(name)) written.set(name, { value, from: `--${name}` })
  return written
}

/** Where `bin/etcd` differs from `quorate serve`. */
function etcdDefaults(written: ReadonlyMap<string, Written>): Map<string, string> {
  const defaults = new Map([['log-format', 'json']])
  if (written.get('protocol')?.value !== 'pbft') defaults.set('first-start', 'majority')
  const name = String(written.get('name')?.value ?? SETTINGS.name.default)
  // The node must not begin with an empty store beside the directory that etcd has used.
  if (existsSync(`${name}.etcd`) && !existsSync(`${name}.quorate`))
    defaults.set('data-dir', `${name}.etcd`)
  return defaults
}

function isGiven(value: unknown): boolean {
  return (
    value !== undefined && value !== null && !(typeof value === 'string' && value.trim() === '')
  )
}

/** Loaded only if there is a file, as it would take a tenth of a node's start. */
function parseYaml(text: string): unknown {
  const yaml: typeof import('yaml') = createRequire(import.meta.url)('yaml')
  return yaml.parse(text)
}

/** etcd has the TLS flags in two groups, where some have shorter names. */
const GROUPS: ReadonlyMap<string, { readonly prefix: string; readonly allowed: string }> = new Map([
  ['client-transport-security', { prefix: '', allowed: 'client-cert-' }],
  ['peer-transport-security', { prefix: 'peer-', allowed: 'peer-cert-' }],
])

function plainEntries([key, value]: [string, unknown]): [string, unknown][] {
  const group = GROUPS.get(key)
  if (group === undefined) return [[key, value]]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).map(([name, one]) => {
    if (name.startsWith('allowed-')) return [group.allowed + name, one]
    if (name === 'crl-file') return [`${group.prefix || 'client-'}${name}`, one]
    return [group.prefix + name, one]
  })
}

function readConfigFile(file: string): Map<string, unknown> {
  let parsed: unknown
  try {
    parsed = parseYaml(decodeText(readFileSync(file)))
  } catch (error) {
    const code = systemCode(error)
    if (code === 'ENOENT') throw usageError(`--config-file: there is no file ${file}`)
    const why = error instanceof Error ? (error.message.split('\n')[0] ?? '') : String(error)
    throw usageError(`--config-file: ${file} cannot be read: ${why}`)
  }
  if (parsed === null || parsed === undefined) return new Map()
  if (typeof parsed !== 'object' || Array.isArray(parsed))
    throw usageError(`${file}: expected lines of "name: value"`)
  const known = SERVE_FLAGS.map((one) => one.name)
  const entries = new Map<string, unknown>(Object.entries(parsed).flatMap(plainEntries))
  for (const key of entries.keys()) {
    if (known.includes(key) || isEtcdFlag(key)) continue
    const near = suggest(key, known)
    throw usageError(
      `${file}: ${key}: expected a flag's name, got an unknown one${near === null ? '' : `; did you mean ${near}?`}`,
    )
  }
  return entries
}
