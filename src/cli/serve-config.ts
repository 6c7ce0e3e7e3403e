/**
 * Converts a node's settings into a valid NodeConfig, or throws an error that names the setting,
 * the expected value and the given one. Nothing is written to disk before everything is valid.
 */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { present } from '../base/assert.js'
import { messageOf } from '../base/error-code.js'
import { parseGoDuration } from '../base/go-duration.js'
import { parseJoinToken } from '../crypto/join-token.js'
import { decodeText } from '../crypto/text-file.js'
import { withAutoJoin } from '../node/auto-join/settings.js'
import {
  checkConfig,
  DEFAULT_LIMITS,
  DEFAULT_SLOW,
  DEFAULT_TIMING,
  DEFAULT_USERS,
  type InitialMember,
  type ListenAddress,
  type NodeConfig,
  type NodeLimits,
  tickOf,
  type UsersConfig,
} from '../node/config.js'
import { hasMemberData, IDENTITY_FILE } from '../node/data/data-dir.js'
import { VOTE_FILE } from '../node/members/first-start.js'
import type { ReadKeys, readKeys as readKeysOf } from '../node/protocols/key-files.js'
import { readPeerAuth } from '../node/protocols/stream-proof.js'
import { PASSWORD_BYTES_MAX } from '../server/etcd/users/passwords.js'
import { readAuthToken } from './auth-token.js'
import { usageError } from './errors.js'
import { type LogSettings, logSettingsOf } from './log/settings.js'
import { parseDuration, RETENTION_MS_MAX } from './parse/duration.js'
import { addressesOf, hostPort, isSame, isWildcard } from './parse/urls.js'
import { checkReach, missingFlags, tlsOf } from './serve-tls.js'
import {
  dataDirOf,
  sectionOf,
  settingOf,
  settingWith,
  type Values,
  valuesOf,
} from './serve-values.js'
import type { Written } from './serve-written.js'

const PBFT_NODES_MIN = 4

/**
 * Settings for which a node submits requests itself. A PBFT replica needs a client key for them.
 */
const OWN_REQUESTS = [
  'quota-backend-bytes',
  'auto-compaction-retention',
  'compact-when-full',
] as const

export interface ServeConfig {
  readonly node: NodeConfig
  readonly log: LogSettings
  readonly warnings: readonly string[]
}

/**
 * Throws CliError for the first invalid setting. `read` reads the keys of PBFT; with Raft that code
 * need not be loaded.
 */
export function toServeConfig(
  written: ReadonlyMap<string, Written>,
  read: typeof readKeysOf | null = null,
): ServeConfig {
  const { values, warnings } = valuesOf(written)
  const where = (name: string): string => written.get(name)?.from ?? `--${name}`
  const config = compose(values, where, read)
  checkConfig(config.node, (key) => where(settingWith(key)))
  const node = withAutoJoin(config.node, {
    autoJoin: values['auto-join'],
    bootstrap: values.bootstrap,
    restoreFrom: values['restore-from'],
    restoreBumpRevision: values['restore-bump-revision'],
  })
  return { ...config, node, warnings: [...warnings, ...config.warnings] }
}

function compose(
  values: Values,
  where: (name: string) => string,
  read: typeof readKeysOf | null,
): ServeConfig {
  const warnings: string[] = []
  const name = settingOf(values, 'name')
  const listenClients = [
    ...settingOf(values, 'listen-client-urls'),
    ...(values['listen-client-http-urls'] ?? []),
  ]
  const listenPeers = settingOf(values, 'listen-peer-urls')
  const listenMetrics = values['listen-metrics-urls'] ?? []
  const insecure = values.insecure ?? false
  const dataDir = dataDirOf(values)
  const listened = { clients: listenClients, peers: listenPeers, metrics: listenMetrics, dataDir }
  const { warnings: tlsWarnings, ...tls } = tlsOf(values, listened, where)
  warnings.push(
    ...checkReach({
      urls: where('listen-client-urls'),
      addresses: listenClients,
      risk: 'reads and writes everything',
      missing: missingForClients(values),
      insecure,
    }),
    ...(provesMembers(values)
      ? []
      : checkReach({
          urls: where('listen-peer-urls'),
          addresses: listenPeers,
          risk: 'can pass for a member',
          missing: missingFlags(values, ['peer-cert-file', 'peer-trusted-ca-file']),
          instead: '--cluster-secret-file',
          insecure,
        })),
    ...tlsWarnings,
  )
  checkPorts(
    [
      ['listen-client-urls', listenClients],
      ['listen-peer-urls', listenPeers],
      ['listen-metrics-urls', listenMetrics],
    ],
    where,
  )
  const initialCluster = membersOf(values, name, listenPeers, where)
  if (initialCluster.length > 1 && listenPeers.some((one) => 'port' in one && one.port === 0))
    throw usageError(`${where('listen-peer-urls')}: expected a port that the others know, got 0`)
  const protocol = settingOf(values, 'protocol')
  const mismatch = ownEntryProblem(values, name, where)
  if (mismatch !== null) {
    if (protocol === 'pbft' || !hasMemberData(dataDir)) throw usageError(mismatch)
    warnings.push(`only a member with data can start with this: ${mismatch}`)
  }
  const pbft = protocol === 'pbft' ? pbftOf(values, initialCluster, where, read) : null
  if (protocol === 'raft') refuseKeys(values, where)
  else if (values['first-start'] === 'majority')
    throw usageError(`${where('first-start')}: the first start of PBFT needs all replicas`)
  if (protocol === 'raft' && initialCluster.length % 2 === 0)
    warnings.push(
      `${initialCluster.length} nodes survive no more failures than ${initialCluster.length - 1}: prefer an odd number`,
    )
  if (pbft !== null && values['client-signing-key-file'] === undefined)
    warnings.push(
      ...OWN_REQUESTS.filter((flag) => values[flag] !== undefined).map(
        (flag) => `${where(flag)} has no effect over PBFT without --client-signing-key-file`,
      ),
    )
  const leaderPriority = settingOf(values, 'leader-priority')
  if (protocol === 'pbft' && leaderPriority > 0)
    throw usageError(`${where('leader-priority')}: with PBFT the view determines the primary`)
  const timing = timingOf(values, warnings)
  const peerAuth = readPeerAuth(protocol, values['cluster-secret-file'], values['peer-auth'])
  if (peerAuth.warning) warnings.push(peerAuth.warning)
  checkDataDir(dataDir, where)
  const isJoining =
    (values['initial-cluster-state'] === 'existing' || hasJoinToken(values)) &&
    joins({ protocol, dataDir, initialCluster }, where('initial-cluster-state'))
  return {
    node: {
      name,
      protocol,
      pbft: pbft?.keys ?? null,
      peerAuth,
      dataDir,
      listenPeers,
      listenClients,
      listenMetrics,
      advertiseClients: advertised(values, listenClients, where),
      initialCluster,
      ...(mayFormWithMajority(values, dataDir) ? { firstStart: 'majority' } : {}),
      joins: isJoining,
      // Later starts do not need it, and its file may be deleted.
      ...(isJoining ? joinTokenOf(values, where) : {}),
      ...(values['force-new-cluster'] === true ? { forcesNewCluster: true } : {}),
      clusterToken: pbft?.token ?? settingOf(values, 'initial-cluster-token'),
      stateCheckMs: settingOf(values, 'corrupt-check-time'),
      backupMaxAgeMs: settingOf(values, 'backup-max-age'),
      enableFaultInjection: values['enable-fault-injection'] ?? false,
      ...tls,
      dashboard: settingOf(values, 'dashboard'),
      http: { hosts: values['host-whitelist'] ?? [], origins: values.cors ?? [] },
      timing,
      leaderPriority,
      limits: limitsOf(values, where),
      users: usersOf(values, where, warnings),
      slow: sectionOf(values, 'slow', DEFAULT_SLOW),
    },
    log: logSettingsOf(values, where, warnings),
    warnings,
  }
}

/**
 * A node that is told of an existing cluster must not help a wiped member to form a second one. One
 * that has voted before has to keep to its vote.
 */
function mayFormWithMajority(values: Values, dataDir: string): boolean {
  if (values['first-start'] !== 'majority') return false
  return values['initial-cluster-state'] !== 'existing' || existsSync(join(dataDir, VOTE_FILE))
}

/** Returns the missing flags for authenticating clients, by certificates or passwords. */
function missingForClients(values: Values): string[] {
  const missing = missingFlags(values, ['cert-file'])
  if (values['trusted-ca-file'] !== undefined) return missing
  if (values.protocol === 'pbft') return [...missing, '--trusted-ca-file']
  if (values['initial-root-password-file'] !== undefined) return missing
  return [...missing, '--trusted-ca-file or --initial-root-password-file']
}

function usersOf(values: Values, where: (name: string) => string, warnings: string[]): UsersConfig {
  const token = readAuthToken(settingOf(values, 'auth-token'), where('auth-token'), warnings)
  return {
    ...sectionOf(values, 'users', DEFAULT_USERS),
    tokenTtlMs: settingOf(values, 'auth-token-ttl') * 1_000,
    ...(token === null ? {} : { jwt: token }),
    ...rootPasswordOf(values, where),
  }
}

/** Returns the password in the first line of the file. */
function rootPasswordOf(
  values: Values,
  where: (name: string) => string,
): { readonly rootPassword?: string } {
  const file = values['initial-root-password-file']
  if (file === undefined) return {}
  const from = where('initial-root-password-file')
  if (values.protocol === 'pbft')
    throw usageError(`${from}: over PBFT the key of a client is its user`)
  const [rootPassword = ''] = readText(file, from).split(/\r?\n/)
  const bytes = Buffer.byteLength(rootPassword)
  if (bytes === 0 || bytes > PASSWORD_BYTES_MAX)
    throw usageError(`${from}: expected a password of 1 to ${PASSWORD_BYTES_MAX} bytes in line 1`)
  return { rootPassword }
}

/**
 * Whether members authenticate each other without certificates: by a shared secret, or by PBFT's
 * keys.
 */
function provesMembers(values: Values): boolean {
  const hasProof = values.protocol === 'pbft' || values['cluster-secret-file'] !== undefined
  return hasProof && values['peer-auth'] !== 'optional'
}

function pbftOf(
  values: Values,
  initialCluster: readonly InitialMember[],
  where: (name: string) => string,
  readKeys: typeof readKeysOf | null,
): ReadKeys {
  const n = initialCluster.length
  if (n < PBFT_NODES_MIN)
    throw usageError(
      `${where('initial-cluster')}: expected at least ${PBFT_NODES_MIN} nodes for PBFT, got ${n}: PBFT needs 3f+1 nodes to tolerate f faulty ones`,
    )
  const clusterFile = values['cluster-file']
  const olderName = values['cert-file'] === undefined ? values['key-file'] : undefined
  const keyFile = values['signing-key-file'] ?? olderName
  if (clusterFile === undefined || keyFile === undefined)
    throw usageError(
      `${clusterFile === undefined ? '--cluster-file' : '--signing-key-file'}: required with PBFT; create the files with \`quorate pki\``,
    )
  const clientKeyFile = values['client-signing-key-file']
  const read = present(readKeys)(
    { clusterFile, keyFile, ...(clientKeyFile === undefined ? {} : { clientKeyFile }) },
    initialCluster.map((member) => member.name),
  )
  const token = values['initial-cluster-token']
  if (token !== undefined && token !== read.token)
    throw usageError(
      `${where('initial-cluster-token')}: expected ${JSON.stringify(read.token)} as in ${clusterFile}, got ${JSON.stringify(token)}`,
    )
  return read
}

/** Refuses PBFT's keys with Raft, since a user with keys expects Byzantine fault tolerance. */
function refuseKeys(values: Values, where: (name: string) => string): void {
  const ofTls = values['cert-file'] === undefined ? [] : ['key-file']
  const names = ['cluster-file', 'signing-key-file', 'key-file', 'client-signing-key-file'] as const
  for (const name of names)
    if (values[name] !== undefined && !ofTls.includes(name))
      throw usageError(`${where(name)}: only for PBFT; add --protocol pbft`)
}

function limitsOf(values: Values, where: (name: string) => string): NodeConfig['limits'] {
  const limits = sectionOf(values, 'limits', DEFAULT_LIMITS)
  // Fewer entries are kept than a snapshot covers, otherwise none could be dropped.
  const keepEntries = Math.min(limits.keepEntries, Math.ceil(limits.snapshotEntries / 2))
  const asked = values['quota-backend-bytes'] ?? 0
  const quotaBytes = asked < 0 ? null : asked
  const autoCompaction = retentionOf(
    settingOf(values, 'auto-compaction-mode'),
    settingOf(values, 'auto-compaction-retention'),
    where('auto-compaction-retention'),
  )
  return { ...limits, keepEntries, quotaBytes, autoCompaction }
}

/** A number without a unit means hours or revisions, as in etcd. */
function retentionOf(mode: string, text: string, where: string): NodeLimits['autoCompaction'] {
  if (/^0+$/.test(text) || parseGoDuration(text) === 0) return null
  const number = /^[0-9]+$/.test(text) ? Number(text) : null
  if (mode === 'revision') {
    if (number !== null && number <= Number.MAX_SAFE_INTEGER)
      return { mode: 'revision', revisions: number }
    throw usageError(`${where}: expected a number of revisions, got ${JSON.stringify(text)}`)
  }
  const ms = number !== null ? number * 3_600_000 : parseDuration(text, RETENTION_MS_MAX)
  if (ms !== null && ms <= RETENTION_MS_MAX) return { mode: 'periodic', ms }
  throw usageError(
    `${where}: expected a time such as 30m, or whole hours, up to 10000, got ${JSON.stringify(text)}`,
  )
}

function timingOf(values: Values, warnings: string[]): NodeConfig['timing'] {
  const { electionTimeoutMs, heartbeatMs } = sectionOf(values, 'timing', DEFAULT_TIMING)
  if (electionTimeoutMs < 5 * heartbeatMs)
    warnings.push(
      `an election timeout of ${electionTimeoutMs} ms is less than five heartbeats of ${heartbeatMs} ms: expect needless elections`,
    )
  return { electionTimeoutMs, heartbeatMs, tickMs: tickOf(heartbeatMs) }
}

/**
 * Throws CliError if two flags use the same port. An address that is given with `http://` and
 * `https://` accepts both.
 */
function checkPorts(
  listeners: readonly (readonly [flag: string, addresses: readonly ListenAddress[]])[],
  where: (name: string) => string,
): void {
  const taken = new Map<string, { readonly flag: string; readonly spoken: Set<boolean> }>()
  for (const [flag, addresses] of listeners)
    for (const address of addresses) {
      if ('path' in address || address.port === 0) continue
      const secure = address.secure === true
      const by = taken.get(hostPort(address))
      if (by !== undefined && (by.flag !== flag || by.spoken.has(secure)))
        throw usageError(
          `${where(flag)}: expected a port of its own, got ${hostPort(address)} of --${by.flag}`,
        )
      if (by === undefined) taken.set(hostPort(address), { flag, spoken: new Set([secure]) })
      else by.spoken.add(secure)
    }
}

function advertised(
  values: Values,
  listenClients: readonly ListenAddress[],
  where: (name: string) => string,
): readonly string[] {
  const advertise = values['advertise-client-urls']
  // As in etcd, port 0 in both flags means any free port.
  if (advertise?.some((endpoint) => endpoint.endsWith(':0')) === true) return []
  if (advertise !== undefined) return advertise
  const [first] = listenClients
  if (first !== undefined && 'host' in first && isWildcard(first.host))
    throw usageError(
      `${where('listen-client-urls')}: clients cannot connect to ${first.host}; set their address with --advertise-client-urls http://host:${first.port}`,
    )
  return []
}

function membersOf(
  values: Values,
  name: string,
  listenPeers: readonly ListenAddress[],
  where: (name: string) => string,
): readonly InitialMember[] {
  const advertise = values['initial-advertise-peer-urls']
  const cluster = values['initial-cluster']
  if (cluster === undefined) {
    const [address, ...others] = advertise ?? ownAddresses(listenPeers)
    if (address === undefined)
      throw usageError(`${where('listen-peer-urls')}: expected an http://host:port for the peers`)
    return [{ name, address, ...(others.length === 0 ? {} : { others }) }]
  }
  return cluster
}

/** Returns how the list of initial members disagrees with this node's name or URLs, or null. */
function ownEntryProblem(
  values: Values,
  name: string,
  where: (name: string) => string,
): string | null {
  const advertise = values['initial-advertise-peer-urls']
  const cluster = values['initial-cluster']
  if (cluster === undefined) return null
  const own = cluster.find((member) => member.name === name)
  if (own === undefined)
    return `${where('initial-cluster')}: expected this node's name ${name} among ${cluster.map((member) => member.name).join(', ')}: is --name right?`
  const known = addressesOf(own)
  const foreign = advertise?.find((address) => !known.some((one) => isSame(one, address)))
  if (foreign === undefined) return null
  return `${where('initial-advertise-peer-urls')}: expected ${known.map(hostPort).join(',')} as in --initial-cluster, got ${hostPort(foreign)}`
}

/** Returns this node's addresses for peers. One that accepts both is used with TLS. */
function ownAddresses(listenPeers: readonly ListenAddress[]): readonly ListenAddress[] {
  const tcp = listenPeers.filter((one) => 'host' in one)
  const all = tcp.length > 0 ? tcp : listenPeers
  return all.filter(
    (one) => one.secure === true || !all.some((other) => other !== one && isSame(other, one)),
  )
}

/** Whether a node with `--initial-cluster-state existing` has to join. With data it is a member, and only restarts. */
function joins(
  {
    protocol,
    dataDir,
    initialCluster,
  }: Pick<NodeConfig, 'protocol' | 'dataDir' | 'initialCluster'>,
  where: string,
): boolean {
  if (protocol === 'pbft' ? existsSync(join(dataDir, IDENTITY_FILE)) : hasMemberData(dataDir))
    return false
  if (protocol === 'pbft')
    throw usageError(
      `${where}: existing, but there is no data in ${dataDir}, and a new PBFT replica starts without this flag`,
    )
  // The only member may be replaced by one with its name.
  if (initialCluster.flatMap(addressesOf).length === 1)
    throw usageError(
      `${where}: existing, but there is no data in ${dataDir}, and --initial-cluster has no other member to join`,
    )
  return true
}

/**
 * Whether there is a join token. The node is then a new member, even if its flags describe the
 * first start of the cluster.
 */
function hasJoinToken(values: Values): boolean {
  return values['join-token'] !== undefined || values['join-token-file'] !== undefined
}

/** Throws CliError. The message does not contain the token, as it is a secret. */
function joinTokenOf(
  values: Values,
  where: (name: string) => string,
): Pick<NodeConfig, 'joinToken'> {
  const file = values['join-token-file']
  const text = file === undefined ? values['join-token'] : readText(file, where('join-token-file'))
  if (text === undefined) return {}
  const joinToken = parseJoinToken(text)
  if (joinToken !== null) return { joinToken }
  const from = where(file === undefined ? 'join-token' : 'join-token-file')
  throw usageError(`${from}: expected the token that \`quorate member add\` printed`)
}

function readText(file: string, where: string): string {
  try {
    return decodeText(readFileSync(file))
  } catch (error) {
    throw usageError(`${where}: ${messageOf(error)}`)
  }
}

function checkDataDir(dataDir: string, where: (name: string) => string): void {
  const there = existsSync(dataDir)
  if (there && !statSync(dataDir).isDirectory())
    throw usageError(`${where('data-dir')}: expected a folder, got the file ${dataDir}`)
}
