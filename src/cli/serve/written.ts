/** Collects the settings of a node from flags, environment and YAML file. */

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { systemCode } from '../../base/error-code.js'
import { hasData, ifReadable } from '../../node/directory/directory-contents.js'
import { pathExists } from '../../node/host/small-file.js'
import { decodeText } from '../../os/text-file.js'
import { usageError } from '../errors.js'
import { suggest } from '../parse/suggest.js'
import { readSwitch } from '../switches.js'
import { ETCD_FLAGS, isEtcdFlag, isReplacedFlag } from './etcd-flags.js'
import { envNameOf, SERVE_FLAGS } from './flags.js'
import { SETTINGS } from './settings.js'

/** A setting's raw value, and the flag, variable or file key that set it, for error messages. */
export interface RawSetting {
  readonly value: unknown
  readonly from: string
}

/** The raw settings from one source, by flag name. */
export type Source = ReadonlyMap<string, RawSetting>

export interface Sources {
  readonly flags: Source
  readonly own: Source
  readonly etcd: Source
  readonly file: Source
  /** The defaults set by a container image or a systemd unit. */
  readonly packaged: Source
  /** Whether the program is `bin/etcd`. */
  readonly isEtcd: boolean
  /** Warnings about unknown keys in the file. */
  readonly warnings: readonly string[]
}

/** Returns the effective value of each setting. Throws CliError. */
export function gatherSettings(...given: Parameters<typeof sourcesOf>): Map<string, RawSetting> {
  return merge(sourcesOf(...given))
}

/**
 * Reads the settings from each source separately. An empty value counts as unset, as in etcd's
 * sample file and with `${NAME:-}` in a Compose file. Throws CliError.
 */
export function sourcesOf(
  options: Readonly<Record<string, unknown>>,
  sourceOf: (option: string) => string,
  environment: Readonly<Record<string, string | undefined>> = {},
): Sources {
  const none = () => new Map<string, RawSetting>()
  const [flags, own, etcd, file, packaged] = [none(), none(), none(), none(), none()]
  const add = (source: Map<string, RawSetting>, name: string, from: string, value: unknown) => {
    if (isGiven(value)) source.set(name, { value, from })
  }
  const { QUORATE_CONFIG_FILE, ETCD_CONFIG_FILE, QUORATE_DEFAULT_DATA_DIR } = environment
  const path = [options.configFile, QUORATE_CONFIG_FILE, ETCD_CONFIG_FILE].find(isGiven)
  const isEtcd = options.etcdDefaults === true
  const warnings: string[] = []
  for (const [key, value, spelt] of typeof path === 'string' ? readConfigFile(path, isEtcd) : []) {
    if (Object.hasOwn(SETTINGS, key) || isEtcdFlag(key)) add(file, key, `${path}: ${key}`, value)
    else if (isEtcd)
      warnings.push(`${path}: ${spelt} has no effect: it is unknown${hintFor(spelt)}`)
    else throw usageError(`${path}: ${key}: unknown flag name${hintFor(key)}`)
  }
  // Include the join token, which has no flag because other users could see it in the process list.
  for (const name of [...SERVE_FLAGS.map((one) => one.name), ...ETCD_FLAGS, 'join-token']) {
    const key = name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())
    const [ownName, etcdName] = [envNameOf(name), envNameOf(name, 'ETCD')]
    if (sourceOf(key) === 'env') add(own, name, ownName, options[key])
    else add(flags, name, `--${name}`, options[key])
    // Read the variable directly, as commander drops it if the flag is given, and ignores its value
    // for a boolean flag.
    if (!isEtcdFlag(name) || isReplacedFlag(name)) add(own, name, ownName, environment[ownName])
    add(etcd, name, etcdName, environment[etcdName])
  }
  add(packaged, 'data-dir', 'QUORATE_DEFAULT_DATA_DIR', QUORATE_DEFAULT_DATA_DIR)
  return { flags, own, etcd, file, packaged, isEtcd, warnings }
}

/**
 * Returns the sources of settings, highest priority first. In `bin/etcd` the config file overrides
 * ETCD_* variables, because etcd then ignores them and systemd units rely on that.
 */
function precedence({ flags, own, etcd, file, packaged, isEtcd }: Sources): Source[] {
  return isEtcd ? [flags, own, file, etcd, packaged] : [flags, own, etcd, file, packaged]
}

export function merge(sources: Sources, order = precedence(sources)): Map<string, RawSetting> {
  const written = new Map(order.toReversed().flatMap((source) => [...source]))
  if (sources.isEtcd)
    for (const [name, value] of etcdDefaults(written))
      if (!written.has(name)) written.set(name, { value, from: `--${name}` })
  return written
}

/** Warns of settings whose sources disagree. The warnings omit values that may be secret. */
export function conflictWarnings(sources: Sources, written: Source): string[] {
  const { flags, own, etcd, file, isEtcd } = sources
  const plain = ({ value }: RawSetting) => readSwitch(value) ?? String(value)
  const warnings = [...flags, ...own, ...etcd, ...file].flatMap(([name, one]) => {
    const used = written.get(name)
    if (used === undefined || plain(used) === plain(one)) return []
    const shown = ({ from, value }: RawSetting) =>
      name === 'name' || name === 'data-dir' ? `${from} (${value})` : from
    return `${shown(one)} has no effect: it differs from ${shown(used)}`
  })
  // List the settings that are not from the file, except --insecure, which `bin/etcd` sets itself.
  const added = [...flags, ...etcd]
    .filter(([name, one]) => name !== 'insecure' && !file.has(name) && written.get(name) === one)
    .map(([, { from }]) => from)
  if (isEtcd && file.size > 0 && added.length > 0)
    warnings.push(
      `unlike etcd, this node also uses ${added.join(', ')} in addition to its config file`,
    )
  return warnings
}

/** The defaults in which `bin/etcd` differs from `quorate serve`. */
function etcdDefaults(written: ReadonlyMap<string, RawSetting>): Map<string, string> {
  const defaults = new Map([['log-format', 'json']])
  if (written.get('protocol')?.value !== 'pbft') defaults.set('first-start', 'majority')
  const name = String(written.get('name')?.value ?? SETTINGS.name.default)
  // Default to etcd's directory if it exists, so the node does not start with an empty store.
  const [theirs, ours] = [`${name}.etcd`, `${name}.quorate`]
  // Tolerate an unreadable working directory, as after `sudo -u etcd`.
  const usesTheirs = () =>
    pathExists(ours) ? !hasData(ours) && hasData(theirs) : pathExists(theirs)
  if (!written.has('data-dir') && ifReadable(usesTheirs)) defaults.set('data-dir', theirs)
  return defaults
}

function isGiven(value: unknown): boolean {
  return (
    value !== undefined && value !== null && !(typeof value === 'string' && value.trim() === '')
  )
}

/** Parses a config file. The YAML parser is loaded lazily, as it slows startup by a tenth. */
function parseYaml(text: string, isEtcd: boolean): unknown {
  const yaml: typeof import('yaml') = createRequire(import.meta.url)('yaml')
  if (!isEtcd) return yaml.parse(text)
  // etcd reads the first document, and the last value of a key.
  const [first] = yaml.parseAllDocuments(text, { uniqueKeys: false, merge: true })
  if (first?.errors[0] !== undefined) throw first.errors[0]
  return first?.toJS()
}

/** The two groups of TLS settings in etcd's config file, with the prefixes of their flag names. */
const GROUPS: ReadonlyMap<string, { readonly prefix: string; readonly allowed: string }> = new Map([
  ['client-transport-security', { prefix: '', allowed: 'client-cert-' }],
  ['peer-transport-security', { prefix: 'peer-', allowed: 'peer-cert-' }],
])

/** A setting from the config file. `spelt` is its key as written there, for messages. */
type Entry = [name: string, value: unknown, spelt: string]

/** Converts a config file's key or TLS group into flag names. Case is ignored, as in etcd. */
function plainEntries([key, value]: [string, unknown]): Entry[] {
  const group = GROUPS.get(key.toLowerCase())
  if (group === undefined) return [[key.toLowerCase(), value, key]]
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).map(([inner, one]) => {
    const [name, spelt] = [inner.toLowerCase(), `${key}: ${inner}`]
    if (name.startsWith('allowed-')) return [group.allowed + name, one, spelt]
    if (name === 'crl-file') return [`${group.prefix || 'client-'}${name}`, one, spelt]
    return [group.prefix + name, one, spelt]
  })
}

function readConfigFile(file: string, isEtcd: boolean): Entry[] {
  let parsed: unknown
  try {
    // YAML allows CR alone as a line end, but the parser would continue a comment beyond it.
    parsed = parseYaml(decodeText(readFileSync(file)).replace(/\r\n?/g, '\n'), isEtcd)
  } catch (error) {
    const code = systemCode(error)
    if (code === 'ENOENT') throw usageError(`--config-file: there is no file ${file}`)
    const why = error instanceof Error ? (error.message.split('\n')[0] ?? '') : String(error)
    throw usageError(`--config-file: ${file} cannot be read: ${why}`)
  }
  if (parsed === null || parsed === undefined) return []
  if (typeof parsed !== 'object' || Array.isArray(parsed))
    throw usageError(`${file}: expected lines of "name: value"`)
  return Object.entries(parsed).flatMap(plainEntries)
}

function hintFor(key: string): string {
  const near = suggest(key, Object.keys(SETTINGS))
  return near === null ? '' : `; did you mean ${near}?`
}
