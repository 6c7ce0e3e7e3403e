/** Passes the settings of `serve` to node/rules, and rewrites its messages to name their source. */
import { readFileSync } from 'node:fs'
import { durationMs } from '../../base/duration.js'
import { messageOf } from '../../base/error-code.js'
import type { InitialMember, ListenAddress, NodeConfig, NodeLimits } from '../../node/config.js'
import { addressesOf, hostPort, isSameAddress } from '../../node/host/addresses.js'
import type { readKeys } from '../../node/protocols/key-files.js'
import type { RawSettings } from '../../node/rules/raw-settings.js'
import { configOf } from '../../node/rules/rules.js'
import { decodeText } from '../../os/text-file.js'
import { NodeError } from '../../replica/errors.js'
import { PASSWORD_BYTES_MAX } from '../../server/etcd/users/passwords.js'
import { usageError } from '../errors.js'
import { parseDuration, RETENTION_MS_MAX } from '../parse/duration.js'
import { readAuthToken } from './auth-token.js'
import { type LogSettings, logSettingsOf } from './log/settings.js'
import { tlsOf } from './tls.js'
import { dataDirOf, sectionOf, settingOf, type Values, valuesOf } from './values.js'
import type { RawSetting } from './written.js'

/** Returns where a setting was written: its flag, its variable, or its key in a file. */
type Where = (name: string) => string

export interface ServeConfig {
  readonly node: NodeConfig
  readonly log: LogSettings
  readonly warnings: readonly string[]
}

/**
 * Builds a node's configuration, and throws for the first invalid setting. `read` loads PBFT's
 * keys, and is a parameter so that Raft nodes need not import that code.
 */
export function toServeConfig(
  written: ReadonlyMap<string, RawSetting>,
  read: typeof readKeys | null = null,
): ServeConfig {
  const { values, warnings: ignored } = valuesOf(written)
  const warnings = [...ignored]
  const where: Where = (name) => written.get(name)?.from ?? `--${name}`
  // Replace the flag at the start of a message with the variable or file key that set it.
  const worded = (text: string) => text.replace(/^--([a-z-]+)/, (_, name) => where(name))
  const caller = { isProgram: false, warn: (text: string) => warnings.push(worded(text)) }
  try {
    const node = configOf(askedOf(values, where, warnings), caller, read)
    warnings.push(...unreachableDefaults(values, node))
    return { node, log: logSettingsOf(values, where, warnings), warnings }
  } catch (error) {
    throw error instanceof NodeError ? new NodeError(error.exitCode, worded(error.message)) : error
  }
}

/**
 * Warns if the node listens on a default address, but advertises only others. That is no error,
 * because a proxy may forward the connections.
 */
function unreachableDefaults(values: Values, node: NodeConfig): string[] {
  const own = node.initialCluster.filter(({ name }) => name === node.name).flatMap(addressesOf)
  const ports = [
    ['listen-peer-urls', 'its peers', node.listenPeers, own.map(hostPort)],
    ['listen-client-urls', 'its clients', node.listenClients, node.advertiseClients],
  ] as const
  return ports.flatMap(([flag, callers, addresses, endpoints]) => {
    if (values[flag] !== undefined || endpoints.length === 0) return []
    const listened = addresses.map(hostPort)
    const advertised = endpoints.map((one) => one.replace(/^https?:\/\//, ''))
    const isListened = (one: string) => listened.includes(one.replace(/^localhost:/, '127.0.0.1:'))
    if (advertised.some(isListened)) return []
    return `this node listens on ${listened.join()}, but ${callers} will connect to ${advertised.join()}: set --${flag}, unless a proxy forwards the connections`
  })
}

function askedOf(values: Values, where: Where, warnings: string[]): RawSettings {
  const dataDir = dataDirOf(values)
  const clients = [
    ...settingOf(values, 'listen-client-urls'),
    ...(values['listen-client-http-urls'] ?? []),
  ]
  const peers = settingOf(values, 'listen-peer-urls')
  const metrics = values['listen-metrics-urls'] ?? []
  const { warnings: ofTls, ...tls } = tlsOf(values, { clients, peers, metrics, dataDir }, where)
  warnings.push(...ofTls)
  return {
    name: settingOf(values, 'name'),
    dataDir,
    listenClients: clients,
    listenPeers: peers,
    listenMetrics: metrics,
    advertiseClients: values['advertise-client-urls'],
    advertisePeers: values['initial-advertise-peer-urls'],
    initialCluster: values['initial-cluster'] ?? [soleMember(values, peers, where)],
    clusterState: values['initial-cluster-state'],
    clusterToken: values['initial-cluster-token'],
    firstStart: values['first-start'],
    joinToken: joinTokenOf(values, where),
    forceNewCluster: values['force-new-cluster'],
    autoJoin: values['auto-join'],
    bootstrap: values.bootstrap,
    restoreFrom: values['restore-from'],
    restoreBumpRevision: values['restore-bump-revision'],
    restoreAt: values['restore-at'],
    restoreRevision: values['restore-revision'],
    restoreBranch: values['restore-branch'],
    archive: archiveOf(values),
    ...tls,
    protocol: values.protocol,
    pbft: keyFilesOf(values, where),
    clusterSecretFile: values['cluster-secret-file'],
    peerAuth: values['peer-auth'],
    insecure: values.insecure,
    leaderPriority: values['leader-priority'],
    stateCheckMs: values['corrupt-check-time'],
    backupMaxAgeMs: values['backup-max-age'],
    enableFaultInjection: values['enable-fault-injection'],
    dashboard: values.dashboard,
    http: { hosts: values['host-whitelist'], origins: values.cors },
    timing: sectionOf(values, 'timing'),
    limits: { ...sectionOf(values, 'limits'), autoCompaction: retentionOf(values, where) },
    users: usersOf(values, where, warnings),
    slow: sectionOf(values, 'slow'),
  }
}

function archiveOf(values: Values): RawSettings['archive'] {
  const { archive: to, 'archive-keep': keep, 'archive-backup-interval': backupInterval } = values
  return (to ?? keep ?? backupInterval) === undefined ? undefined : { to, keep, backupInterval }
}

function usersOf(values: Values, where: Where, warnings: string[]): RawSettings['users'] {
  return {
    ...sectionOf(values, 'users'),
    tokenTtlMs: settingOf(values, 'auth-token-ttl') * 1_000,
    jwt: readAuthToken(settingOf(values, 'auth-token'), where('auth-token'), warnings) ?? undefined,
    rootPassword: rootPasswordOf(values, where),
  }
}

/** Returns the first line of `--initial-root-password-file`, if that flag is set. */
function rootPasswordOf(values: Values, where: Where): string | undefined {
  const file = values['initial-root-password-file']
  if (file === undefined) return undefined
  const from = where('initial-root-password-file')
  if (values.protocol === 'pbft') throw usageError(`${from}: PBFT identifies users by their keys`)
  const [rootPassword = ''] = readText(file, from).split(/\r?\n/)
  const bytes = Buffer.byteLength(rootPassword)
  if (bytes === 0 || bytes > PASSWORD_BYTES_MAX)
    throw usageError(`${from}: expected a password of 1 to ${PASSWORD_BYTES_MAX} bytes in line 1`)
  return rootPassword
}

/** Returns PBFT's key files. Rejects them with Raft, which would not tolerate Byzantine faults. */
function keyFilesOf(values: Values, where: Where): RawSettings['pbft'] {
  if (values['key-file'] !== undefined && values['cert-file'] === undefined)
    throw usageError(
      `${where('key-file')}: it needs --cert-file; for PBFT's signing key, use --signing-key-file`,
    )
  const files = {
    'cluster-file': values['cluster-file'],
    'signing-key-file': values['signing-key-file'],
    'client-signing-key-file': values['client-signing-key-file'],
  }
  if (values.protocol === 'pbft')
    return {
      clusterFile: files['cluster-file'],
      keyFile: files['signing-key-file'],
      clientKeyFile: files['client-signing-key-file'],
    }
  for (const [name, file] of Object.entries(files))
    if (file !== undefined) throw usageError(`${where(name)}: only for PBFT; add --protocol pbft`)
  return undefined
}

/** Parses `--auto-compaction-retention`. A bare number means hours or revisions, as in etcd. */
function retentionOf(values: Values, where: Where): NodeLimits['autoCompaction'] | undefined {
  const text = values['auto-compaction-retention']
  if (text === undefined) return undefined
  if (/^0+$/.test(text) || durationMs(text) === 0) return null
  const from = where('auto-compaction-retention')
  const number = /^[0-9]+$/.test(text) ? Number(text) : null
  if (values['auto-compaction-mode'] === 'revision') {
    if (number !== null && number <= Number.MAX_SAFE_INTEGER)
      return { mode: 'revision', revisions: number }
    throw usageError(`${from}: expected a number of revisions, got ${JSON.stringify(text)}`)
  }
  const ms = number !== null ? number * 3_600_000 : parseDuration(text, RETENTION_MS_MAX)
  if (ms !== null && ms <= RETENTION_MS_MAX) return { mode: 'periodic', ms }
  throw usageError(
    `${from}: expected a time such as 30m, or whole hours, up to 10000, got ${JSON.stringify(text)}`,
  )
}

/** Returns this node as the only initial member, for a start without `--initial-cluster`. */
function soleMember(
  values: Values,
  listenPeers: readonly ListenAddress[],
  where: Where,
): InitialMember {
  const [address, ...others] = values['initial-advertise-peer-urls'] ?? ownAddresses(listenPeers)
  if (address === undefined)
    throw usageError(`${where('listen-peer-urls')}: expected an http://host:port for the peers`)
  return { name: settingOf(values, 'name'), address, ...(others.length === 0 ? {} : { others }) }
}

/** Returns this node's peer addresses. An address that also accepts TLS is used only with TLS. */
function ownAddresses(listenPeers: readonly ListenAddress[]): readonly ListenAddress[] {
  const tcp = listenPeers.filter((one) => 'host' in one)
  const all = tcp.length > 0 ? tcp : listenPeers
  return all.filter(
    (one) =>
      one.secure === true || !all.some((other) => other !== one && isSameAddress(other, one)),
  )
}

function joinTokenOf(values: Values, where: Where): RawSettings['joinToken'] {
  const { 'join-token-file': file, 'join-token': text } = values
  const from = where(file === undefined ? 'join-token' : 'join-token-file')
  if (file !== undefined) return { from, read: () => readText(file, from) }
  return text === undefined ? undefined : { from, read: () => text }
}

function readText(file: string, where: string): string {
  try {
    return decodeText(readFileSync(file))
  } catch (error) {
    throw usageError(`${where}: ${messageOf(error)}`)
  }
}
