/**
 * `cluster.json` of a PBFT cluster: its replicas and clients with their public keys. It has no
 * secrets, but determines which keys are trusted, so restrict who can change it. `quorate pki` or
 * `quorate cluster-file` writes it, and `quorate dev` adds the ports.
 */

import { z } from 'zod'
import { fromHex, toHex } from '../base/bytes.js'
import { messageOf } from '../base/error-code.js'
import type { NamedKey } from '../consensus/authentication/keyring.js'
import { KeyError } from '../consensus/authentication/suite.js'
import { GENESIS_FEATURES, type Genesis } from '../consensus/genesis.js'
import { isReplicaId } from '../consensus/ids.js'
import { type KeyChange, kindOf, NO_ENDPOINT, replicasBefore } from '../consensus/key-change.js'
import { KeyFileError } from '../os/private-file.js'
import { readTextFile } from '../os/text-file.js'
import { clusterIdOf } from './cluster-id.js'
import { fromJson, KeyChangeJson, keysOf, toJson } from './key-change-file.js'
import { checkPublicKey } from './strict.js'

const CLUSTER_FILE_VERSION = 1
/** The version of a file with `authEnabled`, which has no root user. */
const VERSION_WITHOUT_ROOT = 2
/**
 * The maximum number of replicas (f = 33). Each sequence number costs n² messages, so the window of
 * sequence numbers shrinks with n² (`checkpointIntervalOf`). More replicas would leave only a few.
 */
export const NODES_MAX = 100
const LOOPBACK = '127.0.0.1'

const Name = z
  .string()
  .refine(isReplicaId, 'expected a name of A-Z a-z 0-9 . _ -, 1 to 63 characters')
const PublicKey = z.string().regex(/^[0-9a-f]{64}$/, 'expected 64 hex digits in lower case')
const ClusterFile = z.looseObject({
  version: z.literal([CLUSTER_FILE_VERSION, VERSION_WITHOUT_ROOT]),
  protocol: z.literal('pbft'),
  token: z.string().min(1),
  nodes: z
    .array(
      z.looseObject({
        name: Name,
        publicKey: PublicKey,
        endpoint: z.string().optional(),
        clientPort: z.int().min(1).max(65_535).optional(),
      }),
    )
    .min(4, 'expected at least 4 nodes, the minimum to tolerate a faulty one')
    .max(NODES_MAX),
  clients: z.array(z.looseObject({ name: Name, publicKey: PublicKey })).default([]),
  allowAnonymousClients: z.boolean().default(false),
  features: z.array(Name).optional(),
  root: PublicKey.optional(),
  authEnabled: z.literal(true).optional(),
  keyChanges: z.array(KeyChangeJson).default([]),
})

export interface ClusterKeys {
  readonly clusterId: string
  readonly token: string
  readonly replicas: readonly NamedKey[]
  readonly clients: readonly NamedKey[]
  /** Whether keys of clients that are not listed are accepted. */
  readonly allowAnonymousClients: boolean
  /** Changes of the replicas and their keys, oldest first. `replicas` are the newest. */
  readonly changes?: readonly KeyChange[]
  /** The cluster's initial features and root user. Absent in older files. */
  readonly genesis?: Genesis | undefined
  /** The `host:port` of each replica that has an endpoint in the file. */
  readonly endpoints: ReadonlyMap<string, string>
}

export interface ClusterFileContent {
  readonly token: string
  readonly genesis?: Genesis
  readonly nodes: readonly (NamedKey & { readonly endpoint?: string })[]
  readonly clients: readonly NamedKey[]
  readonly allowAnonymousClients: boolean
}

export function encodeClusterFile({
  token,
  nodes,
  clients,
  allowAnonymousClients,
  genesis,
}: ClusterFileContent): string {
  const named = ({ name, publicKey }: NamedKey) => ({ name, publicKey: toHex(publicKey) })
  const content = {
    version: genesis?.authEnabled === true ? VERSION_WITHOUT_ROOT : CLUSTER_FILE_VERSION,
    protocol: 'pbft',
    token,
    nodes: nodes.map((one) => ({ ...named(one), endpoint: one.endpoint })),
    clients: clients.map(named),
    allowAnonymousClients,
    ...genesis,
  }
  return `${JSON.stringify(content, null, 2)}\n`
}

/** Returns the file with additional clients. Unknown fields are kept. The file must be valid. */
export function addClients(text: string, clients: readonly NamedKey[]): string {
  const content = ClusterFile.parse(JSON.parse(text))
  return withEntries(content, [...content.clients, ...clients.map(entryOf)])
}

/** Returns the file with exactly these clients. Unknown fields are kept. The file must be valid. */
export function withClients(text: string, clients: readonly NamedKey[]): string {
  const content = ClusterFile.parse(JSON.parse(text))
  const known = new Map(content.clients.map((entry) => [entry.name, entry]))
  const entries = clients.map((client) => ({ ...known.get(client.name), ...entryOf(client) }))
  return withEntries(content, entries)
}

function entryOf({ name, publicKey }: NamedKey): { name: string; publicKey: string } {
  return { name, publicKey: toHex(publicKey) }
}

function withEntries(content: object, clients: readonly object[]): string {
  return `${JSON.stringify({ ...content, clients }, null, 2)}\n`
}

/** Throws KeyFileError if the file is missing or malformed, or has invalid or duplicate keys. */
export function readClusterFile(path: string): ClusterKeys {
  let text: string
  try {
    text = readTextFile(path)
  } catch (error) {
    throw new KeyFileError(`cluster file ${path} cannot be read: ${messageOf(error)}`)
  }
  try {
    return parseClusterFile(text)
  } catch (error) {
    if (error instanceof KeyFileError || error instanceof KeyError || error instanceof SyntaxError)
      throw new KeyFileError(`cluster file ${path}: ${error.message}`)
    throw error
  }
}

export function parseClusterFile(text: string): ClusterKeys {
  const parsed = ClusterFile.safeParse(JSON.parse(text))
  if (!parsed.success) {
    const [issue] = parsed.error.issues
    throw new KeyFileError(`${issue?.path.join('.') ?? ''}: ${issue?.message ?? 'is not valid'}`)
  }
  const { token, nodes, clients, allowAnonymousClients } = parsed.data
  refuseTwice([...nodes, ...clients])
  const endpoints = new Map<string, string>()
  for (const { name, endpoint, clientPort } of nodes) {
    if (endpoint !== undefined) endpoints.set(name, endpoint)
    else if (clientPort !== undefined) endpoints.set(name, `${LOOPBACK}:${clientPort}`)
  }
  const names = nodes.map(({ name }) => name)
  const replicas = nodes.map(toNamedKey)
  const changes = parsed.data.keyChanges.map(fromJson)
  // The id stays that of the initial replicas, as every signature contains it.
  const clusterId = clusterIdOf(token, replicasBefore(names, changes))
  if (changes.length > 0) keysOf({ clusterId, replicas, changes })
  return {
    clusterId,
    token,
    replicas,
    changes,
    clients: clients.map(toNamedKey),
    allowAnonymousClients,
    genesis: genesisOf(parsed.data),
    endpoints,
  }
}

function genesisOf(file: z.output<typeof ClusterFile>): Genesis | undefined {
  const { version, features, root, authEnabled = false, clients } = file
  if (authEnabled !== (version === VERSION_WITHOUT_ROOT))
    throw new KeyFileError('version: expected 2 in a file with authEnabled, and 1 in any other')
  if (authEnabled && (root !== undefined || features?.includes('governance') !== true))
    throw new KeyFileError('authEnabled: expected the feature governance, and no root')
  if (features === undefined && root === undefined) return undefined
  if (features === undefined || GENESIS_FEATURES.some((name) => !features.includes(name)))
    throw new KeyFileError(`features: expected at least ${GENESIS_FEATURES.join(', ')}`)
  if (root !== undefined && !clients.some(({ publicKey }) => publicKey === root))
    throw new KeyFileError('root: expected the public key of one of the clients')
  return authEnabled ? { features, authEnabled } : { features, root }
}

/** Returns the file with a replica change applied, keeping other fields. It must be valid. */
export function withKeyChange(text: string, change: KeyChange): string {
  const content = ClusterFile.parse(JSON.parse(text))
  const { replica: name, addresses } = change
  const publicKey = toHex(change.publicKey)
  const nodes = content.nodes.flatMap((one) => {
    if (one.name !== name) return [one]
    return kindOf(change) === 'remove' ? [] : [{ ...one, publicKey }]
  })
  if (addresses?.endpoint === NO_ENDPOINT) nodes.push({ name, publicKey })
  else if (addresses !== undefined) nodes.push({ name, publicKey, endpoint: addresses.endpoint })
  const keyChanges = [...content.keyChanges, toJson(change)]
  return `${JSON.stringify({ ...content, nodes, keyChanges }, null, 2)}\n`
}

function refuseTwice(all: readonly { readonly name: string; readonly publicKey: string }[]): void {
  const names = new Set<string>()
  const keys = new Map<string, string>()
  for (const { name, publicKey } of all) {
    if (names.has(name)) throw new KeyFileError(`${name} is listed twice`)
    names.add(name)
    const owner = keys.get(publicKey)
    if (owner !== undefined) throw new KeyFileError(`${owner} and ${name} have the same key`)
    keys.set(publicKey, name)
  }
}

function toNamedKey(of: { readonly name: string; readonly publicKey: string }): NamedKey {
  const publicKey = fromHex(of.publicKey) ?? new Uint8Array(0)
  try {
    checkPublicKey(publicKey)
  } catch (error) {
    if (error instanceof KeyError) throw new KeyError(`key of ${of.name}: ${error.message}`)
    throw error
  }
  return { name: of.name, publicKey }
}
