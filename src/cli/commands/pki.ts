/**
 * `quorate pki`: creates the files by which the machines of a cluster authenticate each other.
 * These are certificates for TLS, for Raft a shared secret for members without certificates, and
 * for PBFT the signing keys and a file with all public keys.
 */

import { randomUUID } from 'node:crypto'
import { accessSync, existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { toHex } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import { newGenesis } from '../../consensus/genesis.js'
import { isNodeId, isReplicaId } from '../../consensus/ids.js'
import type { Role } from '../../crypto/certificate-names.js'
import {
  type Authority,
  certify,
  generateTlsKey,
  makeAuthority,
} from '../../crypto/certificates.js'
import { encodeClusterFile, NODES_MAX } from '../../crypto/cluster-file.js'
import { generateSecret } from '../../crypto/cluster-secret.js'
import { generateKey } from '../../crypto/key-file.js'
import { DEFAULT_CLUSTER_TOKEN } from '../../node/config.js'
import { makeDirectorySync, removeIfExistsSync } from '../../node/host/small-file.js'
import { withUsageErrors } from '../cluster-keys.js'
import { usageError } from '../errors.js'
import { writeKeyFile, writeNewFile } from '../new-file.js'
import { print, printJson } from '../output.js'
import { isHostName, parseNamedHosts } from '../parse/hosts.js'

const CLIENTS_MAX = 1_000
const NODES_MIN = 4

export const CLUSTER_FILE = 'cluster.json'
export const SECRET_FILE = 'cluster.secret'
export const CA_CERTIFICATE = 'ca.crt'
export const CA_KEY = 'ca.key'
export const certificateFileOf = (name: string): string => `${name}.crt`
export const tlsKeyFileOf = (name: string): string => `${name}.tls.key`
export const signingKeyFileOf = (name: string): string => `${name}.key`

/** Names by which a member is reached from its own machine. */
const LOCAL_HOSTS = ['localhost', '127.0.0.1', '::1']

type Protocol = 'raft' | 'pbft'

export interface PkiFlags {
  readonly nodes?: string
  readonly clients?: string
  readonly root?: string
  readonly enableAuth?: boolean
  readonly dir?: string
  readonly protocol?: Protocol
  readonly token?: string
  readonly allowAnonymousClients?: boolean
  readonly days?: number
  readonly json?: boolean
}

export interface Machine {
  readonly role: Role
  readonly name: string
  readonly hosts: readonly string[]
}

export interface NewFile {
  readonly name: string
  readonly text: string
  readonly isPrivate: boolean
}

export async function pki(flags: PkiFlags): Promise<void> {
  const { nodes: names, dir } = flags
  if (names === undefined) throw usageError("required option '--nodes <names>' not specified")
  if (dir === undefined) throw usageError("required option '--dir <dir>' not specified")
  const machines = [
    ...machinesOf('member', '--nodes', names),
    ...machinesOf('client', '--clients', flags.clients ?? ''),
  ]
  const { root } = flags
  if (root !== undefined && !machines.some(({ role, name }) => role === 'client' && name === root))
    machines.push({ role: 'client', name: root, hosts: [] })
  const protocol = protocolOf(flags, machines)
  if (root !== undefined && protocol === 'raft')
    throw usageError('--root: only for PBFT; over Raft, use --initial-root-password-file of serve')
  if (flags.enableAuth === true && protocol === 'raft')
    throw usageError('--enable-auth: only for PBFT; Raft needs a root user')
  check(machines, protocol)
  // Raft gets the default token, so that its nodes need no --initial-cluster-token.
  const token =
    flags.token ?? (protocol === 'pbft' ? `pbft-${randomUUID()}` : DEFAULT_CLUSTER_TOKEN)
  const authority = await makeAuthority(token)
  const files = [
    { name: CA_KEY, text: authority.key, isPrivate: true },
    { name: CA_CERTIFICATE, text: authority.certificate, isPrivate: false },
    ...(await certificatesOf(machines, authority, token, flags.days)),
    // The cluster file or secret is written last, so if it exists, all other files do too.
    ...(protocol === 'pbft'
      ? signingFilesOf(machines, token, flags)
      : [{ name: SECRET_FILE, text: generateSecret(), isPrivate: true }]),
  ]
  withUsageErrors(() => writeAll(dir, files))
  if (flags.json === true) printJson(listing(dir, { token, protocol, machines }))
  else for (const line of explain(dir, protocol, machines, flags)) print(line)
}

/** Defaults to PBFT with four or more nodes or with anonymous clients, otherwise to Raft. */
function protocolOf(flags: PkiFlags, machines: readonly Machine[]): Protocol {
  const { protocol, allowAnonymousClients = false } = flags
  if (protocol === 'raft' && allowAnonymousClients)
    throw usageError('--allow-anonymous-clients: only for PBFT; Raft clients do not sign requests')
  const nodes = machines.filter(({ role }) => role === 'member').length
  return protocol ?? (nodes >= NODES_MIN || allowAnonymousClients ? 'pbft' : 'raft')
}

function check(machines: readonly Machine[], protocol: Protocol): void {
  const names = machines.map(({ name }) => name)
  const n = machines.filter(({ role }) => role === 'member').length
  if (protocol === 'pbft' && n < NODES_MIN)
    throw usageError(
      `--nodes: expected at least ${NODES_MIN} names, got ${n}: PBFT needs 3f+1 nodes to tolerate f faulty ones`,
    )
  if (n === 0) throw usageError('--nodes: expected at least 1 name, got none')
  if (n > NODES_MAX) throw usageError(`--nodes: expected at most ${NODES_MAX} names, got ${n}`)
  if (names.length - n > CLIENTS_MAX)
    throw usageError(`--clients: expected at most ${CLIENTS_MAX} names, got ${names.length - n}`)
  checkNames(machines, protocol)
}

export function checkNames(machines: readonly Machine[], protocol: Protocol): void {
  const names = machines.map(({ name }) => name)
  // Signed messages and the subject of a client's certificate limit the length of a name.
  const isName = (one: Machine) =>
    protocol === 'raft' && one.role === 'member' ? isNodeId(one.name) : isReplicaId(one.name)
  for (const [i, one] of machines.entries()) {
    const flag = one.role === 'member' ? '--nodes' : '--clients'
    if (!isName(one))
      throw usageError(
        `${flag}: expected names of A-Z a-z 0-9 . _ -, 1 to 63 characters, got ${JSON.stringify(one.name)}`,
      )
    if (names.indexOf(one.name) !== i)
      throw usageError(`${flag}: ${one.name} is already the name of a node`)
  }
}

export async function certificatesOf(
  machines: readonly Machine[],
  authority: Authority,
  cluster: string,
  days: number | undefined,
): Promise<NewFile[]> {
  const files: NewFile[] = []
  for (const { role, name, hosts } of machines) {
    const key = generateTlsKey()
    const text = await certify(authority, { holder: { role, name, cluster }, hosts, key, days })
    files.push({ name: tlsKeyFileOf(name), text: key, isPrivate: true })
    files.push({ name: certificateFileOf(name), text, isPrivate: false })
  }
  return files
}

function signingFilesOf(
  machines: readonly Machine[],
  token: string,
  { allowAnonymousClients = false, root, enableAuth }: PkiFlags,
): NewFile[] {
  const signers = machines.map(({ role, name }) => ({ role, name, ...generateKey() }))
  const nodes = signers.filter(({ role }) => role === 'member')
  const clients = signers.filter(({ role }) => role === 'client')
  const rootKey = clients.find(({ name }) => name === root)?.publicKey
  const genesis = newGenesis(rootKey && toHex(rootKey), enableAuth)
  const text = encodeClusterFile({ token, nodes, clients, allowAnonymousClients, genesis })
  return [
    ...signers.map(({ name, pem }) => ({
      name: signingKeyFileOf(name),
      text: pem,
      isPrivate: true,
    })),
    { name: CLUSTER_FILE, text, isPrivate: false },
  ]
}

/** Writes all files or none. Leftovers on a full disk would prevent the next attempt. */
export function writeAll(dir: string, files: readonly NewFile[]): void {
  const paths = files.map(({ name }) => join(dir, name))
  const twice = paths.find((path, i) => paths.indexOf(path) !== i)
  if (twice !== undefined)
    throw usageError(`two of these names would use the same file ${twice}; choose others`)
  makeDir(dir)
  // Check that no file exists before writing any, as half of a cluster's keys are useless.
  for (const path of paths)
    if (existsSync(path))
      throw usageError(
        `${path} already exists and will not be overwritten; choose another --dir, or renew its certificates with quorate pki renew`,
      )
  const written: string[] = []
  try {
    for (const [i, { text, isPrivate }] of files.entries()) {
      const path = paths[i] ?? ''
      if (isPrivate) writeKeyFile(path, text)
      else writeNewFile(path, text)
      written.push(path)
    }
  } catch (error) {
    for (const path of written) removeIfExistsSync(path)
    throw error
  }
}

function listing(
  dir: string,
  of: {
    readonly token: string
    readonly protocol: Protocol
    readonly machines: readonly Machine[]
  },
): object {
  const { token, protocol, machines } = of
  const all = (fileOf: (name: string) => string) =>
    machines.map(({ name }) => join(dir, fileOf(name)))
  return {
    token,
    ...(protocol === 'pbft'
      ? { clusterFile: join(dir, CLUSTER_FILE), keys: all(signingKeyFileOf) }
      : { secretFile: join(dir, SECRET_FILE) }),
    caFile: join(dir, CA_CERTIFICATE),
    caKeyFile: join(dir, CA_KEY),
    certificates: all(certificateFileOf),
    tlsKeys: all(tlsKeyFileOf),
  }
}

function explain(
  dir: string,
  protocol: Protocol,
  machines: readonly Machine[],
  flags: PkiFlags,
): string[] {
  const nodes = machines.filter(({ role }) => role === 'member')
  const isPbft = protocol === 'pbft'
  const shared = isPbft ? `${CA_CERTIFICATE} ${CLUSTER_FILE}` : CA_CERTIFICATE
  const of = isPbft
    ? `PBFT: ${nodes.length} nodes, of which ${Math.floor((nodes.length - 1) / 3)} may be faulty. For Raft add --protocol raft`
    : `Raft: ${nodes.length} ${nodes.length === 1 ? 'node' : 'nodes'}`
  const lines = [
    `${dir} contains the files for a cluster that runs ${of}.`,
    'Copy to each machine:',
  ]
  for (const { role, name, hosts } of machines) {
    const own = [certificateFileOf(name), tlsKeyFileOf(name)]
    if (isPbft) own.push(signingKeyFileOf(name))
    else if (role === 'member') own.push(SECRET_FILE)
    const reached = hosts.length > 0 ? `  valid for ${hosts.join(', ')}` : ''
    lines.push(`  ${name}: ${shared} ${own.join(' ')}${reached}`)
  }
  lines.push(
    `Do not copy ${CA_KEY} to these machines: it signs new certificates (quorate pki renew --dir ${dir}).`,
  )
  if (isPbft && nodes.length === machines.length && flags.allowAnonymousClients !== true)
    lines.push(
      'No client may send requests yet: name some with --clients, or accept every key with --allow-anonymous-clients.',
    )
  return lines
}

export function machinesOf(role: Role, flag: string, text: string): Machine[] {
  const parsed = parseNamedHosts(text)
  if ('problem' in parsed) throw usageError(`${flag}: ${parsed.problem}`)
  return parsed.value.map(({ name, hosts }) => ({
    role,
    name,
    hosts: role === 'client' ? hosts : hostsOf(name, hosts),
  }))
}

/**
 * Returns the host names for a member's certificate. They include the member's own name, which
 * Compose and Kubernetes resolve.
 */
export function hostsOf(name: string, hosts: readonly string[]): string[] {
  const own = isHostName(name) ? [name] : []
  return [...new Set([...hosts, ...own, ...LOCAL_HOSTS])]
}

function makeDir(dir: string): void {
  try {
    // Require the parent to exist, so that keys do not end up under a mistyped path.
    accessSync(dirname(resolve(dir)))
    makeDirectorySync(dir)
  } catch (error) {
    throw usageError(`--dir: ${dir} cannot be created: ${messageOf(error)}`)
  }
}
