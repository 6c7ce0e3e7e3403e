/** Chooses a node's data directory among those that its settings name. */
import { resolve } from 'node:path'
import { clusterIdOf } from '../../crypto/cluster-id.js'
import { hasData, ifReadable, readContents } from '../../node/directory/directory-contents.js'
import { namesIn } from '../../node/host/small-file.js'
import { checkDataNearby, type NearbyDirectory } from '../../node/rules/data-nearby.js'
import { CliError, complain, EXIT } from '../errors.js'
import { withNearestValues } from './etcd-values.js'
import { SETTINGS } from './settings.js'
import { dataDirOf, settingOf, type Values, valuesOf } from './values.js'
import { conflictWarnings, merge, type Source, type Sources, sourcesOf } from './written.js'

/** The settings that identify a member. All are resolved with the same precedence of sources. */
const IDENTITY: readonly string[] = [
  ...['name', 'data-dir', 'initial-cluster', 'initial-cluster-token'],
  ...['initial-advertise-peer-urls', 'listen-peer-urls'],
]

export interface ResolvedSettings {
  readonly written: Source
  readonly warnings: readonly string[]
}

/** Merges the settings so that a node finds its existing data. Throws if it would miss it. */
export function resolveSettings(sources: Sources): ResolvedSettings {
  const found = matchExistingData(sources)
  const warnings = [
    ...sources.warnings,
    ...found.warnings,
    ...conflictWarnings(sources, found.written),
  ]
  const written = sources.isEtcd ? withNearestValues(found.written, warnings) : found.written
  return { written, warnings: [...warnings, ...checkOthers(sources, written)] }
}

/** Warns if a node started in this environment would not use `dataDir`, which was just written. */
export function warnIfNotServed(dataDir: string): void {
  for (const program of ['quorate serve', 'bin/etcd'])
    try {
      const sources = sourcesOf({ etcdDefaults: program === 'bin/etcd' }, String, process.env)
      const { own, etcd, file, packaged } = sources
      if (![own, etcd, file, packaged].some((source) => source.has('data-dir'))) return
      const { written } = matchExistingData(sources)
      const [dir, from] = [dirOf(written), written.get('data-dir')?.from]
      if (dir !== dataDir)
        return complain(
          `in this environment ${program} uses ${dir} (${from}): start it with --data-dir ${dataDir}`,
        )
    } catch (error) {
      // Ignore invalid settings: the server would refuse to start, and report them itself.
      if (!(error instanceof CliError)) throw error
    }
}

/**
 * Merges the sources of settings. Older data directories and etcd's were created under another
 * precedence of the sources. If the node's data was written under one of those orders, the identity
 * settings follow that order. Throws CliError.
 */
export function matchExistingData(sources: Sources): ResolvedSettings {
  const { flags, own, etcd, file, packaged, isEtcd } = sources
  const usual = merge(sources)
  const orders = [[flags, own, packaged, etcd, file]]
  if (isEtcd && file.size > 0) orders.push([flags, own, etcd, file, packaged], [flags, own, file])
  let best: Source = usual
  for (const order of orders) {
    const other = merge(sources, order)
    const isVariable = other.get('data-dir')?.from === 'ETCD_DATA_DIR'
    if (isBetter(other, best) || (isVariable && best === usual && isStillUsed(other, best)))
      best = other
  }
  const changed = IDENTITY.filter((name) => best.get(name)?.value !== usual.get(name)?.value)
  const written = new Map([
    ...[...usual].filter(([name]) => !changed.includes(name)),
    ...[...best].filter(([name]) => changed.includes(name)),
  ])
  const unused = changed.flatMap((name) => usual.get(name)?.from ?? []).join(', ')
  const warning = `this node stays ${nameOf(best)} in ${dirOf(best)}, where its data is: correct ${unused}`
  return { written, warnings: changed.length === 0 ? [] : [warning] }
}

function isBetter(other: Source, usual: Source): boolean {
  if (dirOf(other) === dirOf(usual)) return fitOf(other) > fitOf(usual)
  return storeFor(usual) === null && storeFor(other) !== null
}

/** Counts how many of the configured node name and cluster id match the data directory: 0 to 2. */
function fitOf(written: Source): number {
  const store = storeFor(written)
  const token = written.get('initial-cluster-token')?.value
  const clusterId = clusterIdOf(
    String(token ?? SETTINGS['initial-cluster-token'].default),
    membersOf(written),
  )
  return Number(store?.name === nameOf(written)) + Number(store?.clusterId === clusterId)
}

/**
 * True if both ETCD_DATA_DIR and the config file name a directory with data, and the node has been
 * running on the one in ETCD_DATA_DIR. Throws CliError if it may have run on either.
 */
function isStillUsed(variable: Source, usual: Source): boolean {
  const [before, now] = [dirOf(variable), dirOf(usual)]
  const [former, other] = [storeFor(variable), storeFor(usual)]
  if (former === null || other === null || former.starts === 0) return false
  if (former.uid === other.uid) return former.starts > other.starts
  if (other.starts === 0) return true
  throw new CliError(
    EXIT.dataRefused,
    `nodes have run on both ${before} (ETCD_DATA_DIR) and ${now} (${usual.get('data-dir')?.from}): name the right one in both places, or with --data-dir`,
  )
}

/** Warns of data in unused directories. Throws NodeError if the node would start empty instead. */
function checkOthers(sources: Sources, written: Source): string[] {
  const { values } = valuesOf(written)
  const dataDir = dataDirOf(values)
  const isEmpty = !hasData(dataDir)
  const { flags, own, etcd, file, packaged } = sources
  const named = [flags, own, etcd, file, packaged]
    .flatMap((source) => [source.get('data-dir'), isEmpty ? source.get('wal-dir') : undefined])
    .flatMap((one) =>
      one === undefined ? [] : { dir: resolve(String(one.value)), from: one.from },
    )
  const isDefault = ![flags, own, etcd, file].some((source) => source.has('data-dir'))
  // Also check etcd's default directory, as etcd with a config file ignores --data-dir and
  // ETCD_DATA_DIR.
  const wasDefault = sources.isEtcd && file.size > 0 && !file.has('data-dir')
  const ofEtcd = wasDefault ? [{ dir: resolve(`${nameOf(file)}.etcd`), from: DEFAULT }] : []
  const warnings: string[] = []
  checkDataNearby(
    {
      ...{ dataDir, named, likely: isDefault ? defaults(values) : ofEtcd },
      peers: membersOf(written).filter((name) => name !== nameOf(written)),
      clusterState: values['initial-cluster-state'],
      hasJoinToken: (values['join-token'] ?? values['join-token-file']) !== undefined,
      autoJoin: values['auto-join'],
      bootstrap: values.bootstrap,
      restoreFrom: values['restore-from'],
    },
    { isProgram: false, warn: (text) => warnings.push(text) },
  )
  return warnings
}

const DEFAULT = 'a default directory'

/** Lists default data directories of any node name, since a name often changes with the host. */
function defaults(values: Values): NearbyDirectory[] {
  // With discovery, list only this node's name, since another name may be another member's.
  const discovers = (values['discovery-srv'] ?? values['discovery-token']) !== undefined
  return (ifReadable(() => namesIn('.')) ?? [])
    .filter((name) => /\.(quorate|etcd)$/.test(name))
    .filter((name) => !discovers || name.startsWith(`${settingOf(values, 'name')}.`))
    .map((name) => ({ dir: resolve(name), from: DEFAULT, orElse: ', or give --data-dir' }))
}

// `nameOf`, `dirOf` and `membersOf` also read overridden values, so they reject no invalid ones.

function nameOf(written: Source): string {
  return String(written.get('name')?.value ?? SETTINGS.name.default)
}

function dirOf(written: Source): string {
  const dir = written.get('data-dir')?.value
  return dataDirOf(dir === undefined ? { name: nameOf(written) } : { 'data-dir': String(dir) })
}

function storeFor(written: Source) {
  return ifReadable(() => readContents(dirOf(written)).store)
}

function membersOf(written: Source): string[] {
  const parsed = SETTINGS['initial-cluster'].read(written.get('initial-cluster')?.value)
  return 'value' in parsed ? parsed.value.map(({ name }) => name) : [nameOf(written)]
}
