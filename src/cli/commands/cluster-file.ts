/** `quorate cluster-file`: makes the file of a PBFT cluster from public keys alone. */
import { createHash, randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { basename } from 'node:path'
import { fromHex, toHex } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import { parseEndpoint } from '../../client/endpoints.js'
import type { NamedKey } from '../../consensus/authentication/suite.js'
import { genesisText, newGenesis } from '../../consensus/genesis.js'
import { isReplicaId } from '../../consensus/ids.js'
import { encodeKeyChange } from '../../consensus/key-change.js'
import { addClients, encodeClusterFile, parseClusterFile } from '../../crypto/cluster-file.js'
import { replaceFileSync } from '../../node/host/small-file.js'
import { readTextFile } from '../../os/text-file.js'
import { clusterOf, withUsageErrors } from '../cluster-keys.js'
import { usageError } from '../errors.js'
import { printTable } from '../format/table.js'
import { writeNewFile } from '../new-file.js'
import { print, printJson } from '../output.js'

const CLUSTER_FILE_MODE = 0o644

interface ShowFlags {
  readonly json?: boolean
}

interface CreateFlags extends ShowFlags {
  readonly replicas: string
  readonly root?: string
  readonly enableAuth?: boolean
  readonly clients?: string
}

export function create(file: string, flags: CreateFlags): void {
  if (existsSync(file))
    throw usageError(`${file} already exists and will not be overwritten; choose another file`)
  const root = flags.root === undefined ? undefined : publicKeyIn('--root', flags.root)
  const text = encodeClusterFile({
    token: `pbft-${randomUUID()}`,
    nodes: listOf(flags.replicas).map(replicaOf),
    clients: [...(root === undefined ? [] : [root]), ...clientsIn(flags.clients ?? '')],
    allowAnonymousClients: false,
    genesis: newGenesis(root && toHex(root.publicKey), flags.enableAuth),
  })
  withUsageErrors(() => writeNewFile(file, checked(file, text)))
  show(file, flags)
}

export function add(file: string, flags: ShowFlags & { readonly clients: string }): void {
  clusterOf(file)
  const clients = clientsIn(flags.clients)
  if (clients.length === 0) throw usageError('--clients: expected at least one file, got none')
  const text = addClients(readTextFile(file), clients)
  replaceFileSync(file, checked(file, text), CLUSTER_FILE_MODE)
  show(file, flags)
}

/** Prints the file with a fingerprint that covers everything a replica or client reads from it. */
export function show(file: string, { json }: ShowFlags): void {
  const cluster = clusterOf(file)
  const { token, genesis, allowAnonymousClients, changes = [] } = cluster
  const keys = [...cluster.replicas, ...cluster.clients].map((one) => {
    const publicKey = toHex(one.publicKey)
    const ofClient = publicKey === genesis?.root ? 'root' : 'client'
    const kind = cluster.replicas.includes(one) ? 'replica' : ofClient
    return { name: one.name, kind, publicKey, endpoint: cluster.endpoints.get(one.name) ?? '' }
  })
  const history = changes.map((change) => toHex(encodeKeyChange(change)))
  const fingerprint = createHash('sha256')
    .update(JSON.stringify([token, keys, allowAnonymousClients, genesisText(genesis), history]))
    .digest('hex')
  const features = genesis?.features ?? []
  if (json === true)
    return printJson({
      token,
      keys,
      allowAnonymousClients,
      authEnabled: genesis?.authEnabled,
      features,
      fingerprint,
    })
  printTable(['NAME', 'KIND', 'PUBLIC KEY', 'ENDPOINT'], keys.map(Object.values))
  if (allowAnonymousClients) print('Clients with any other key are accepted too.')
  if (genesis?.authEnabled === true)
    print('Authentication is enabled without a root: a quorum of replicas grants permissions.')
  else if (genesis?.root === undefined)
    print('The file names no root, so authentication is initially disabled.')
  const later = newGenesis().features.filter((name) => !features.includes(name))
  if (later.length > 0) print(`These features are off at first: ${later.join(', ')}.`)
  print(`fingerprint: ${fingerprint}`)
}

function checked(file: string, text: string): string {
  try {
    parseClusterFile(text)
    return text
  } catch (error) {
    throw usageError(`${file} was not written: ${messageOf(error)}`)
  }
}

function listOf(text: string): string[] {
  return text.split(',').flatMap((one) => one.trim() || [])
}

function clientsIn(text: string): NamedKey[] {
  return listOf(text).map((path) => publicKeyIn('--clients', path))
}

function replicaOf(text: string): NamedKey & { readonly endpoint: string } {
  const [, path, endpoint = ''] = /^(.+)=(.+)$/.exec(text) ?? []
  if (path === undefined || parseEndpoint(endpoint) === null)
    throw usageError(
      `--replicas: expected NAME.pub=HOST:PORT with the client port, got ${JSON.stringify(text)}`,
    )
  return { ...publicKeyIn('--replicas', path), endpoint }
}

/** Reads a public key file. Errors never quote it, as it may contain a private key by mistake. */
function publicKeyIn(flag: string, path: string): NamedKey {
  let text: string
  try {
    text = readTextFile(path).trim()
  } catch (error) {
    throw usageError(`${flag}: ${path} cannot be read: ${messageOf(error)}`)
  }
  if (text.includes('PRIVATE KEY'))
    throw usageError(
      `${flag}: ${path} holds a private key, which must not be shared; quorate keygen --public prints the public one`,
    )
  const publicKey = /^[0-9a-f]{64}$/.test(text) ? fromHex(text) : null
  if (publicKey === null)
    throw usageError(`${flag}: expected the 64 hex digits that quorate keygen prints in ${path}`)
  const name = basename(path, '.pub')
  if (!isReplicaId(name))
    throw usageError(
      `${flag}: expected NAME.pub with a name of A-Z a-z 0-9 . _ -, 1 to 63 characters, got ${path}`,
    )
  return { name, publicKey }
}
