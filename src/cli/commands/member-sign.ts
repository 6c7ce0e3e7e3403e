/** `member show` and `member sign`: an operator inspects and signs a change file offline. */
import { createHash } from 'node:crypto'
import { toHex } from '../../base/bytes.js'
import { adminChangeBytes } from '../../consensus/admin-change.js'
import { type KeyChange, keyChangeBytes, kindOf, NO_ENDPOINT } from '../../consensus/key-change.js'
import { quorum } from '../../consensus/pbft/quorum.js'
import type { ClusterKeys } from '../../crypto/cluster-file.js'
import { withSignature } from '../../crypto/key-change-file.js'
import { type ChangeFile, readChangeFile, writeChangeFile } from '../change-file.js'
import { clusterOf, signerOf } from '../cluster-keys.js'
import { usageError } from '../errors.js'
import { print } from '../output.js'
import { joinWords, type Words } from '../parse/admin-command.js'

interface ShowFlags {
  readonly clusterFile?: string
}

interface SignFlags extends ShowFlags {
  readonly signingKey?: string
  readonly fingerprint?: string
}

export function show(file: string, flags: ShowFlags): void {
  const pending = readChangeFile(file)
  const lines = describe(pending, trustedCluster(file, pending, flags))
  const signers = pending.change.signatures.map(({ signer }) => signer)
  print(`cluster: ${joinWords([pending.clusterId])}`)
  print(`epoch: ${pending.change.epoch}`)
  for (const line of lines) print(line)
  print(`signatures, unverified: ${joinWords(signers) || 'none'}`)
  print(`fingerprint: ${fingerprintOf(pending)}`)
}

export function sign(file: string, flags: SignFlags): void {
  const { signingKey, fingerprint } = flags
  if (signingKey === undefined)
    throw usageError("--signing-key: expected the file with a replica's private key, got none")
  const pending = readChangeFile(file)
  // Check the fingerprint, as someone may have replaced the file since the operator inspected it.
  if (fingerprint !== undefined && fingerprint !== fingerprintOf(pending))
    throw usageError(`--fingerprint: ${file} contains a different change, and was not signed`)
  const signer = signerOf({ flag: '--signing-key', file: signingKey })
  const names = Object.keys(pending.replicas)
  const name = names.find((one) => pending.replicas[one] === toHex(signer.publicKey))
  if (name === undefined)
    throw usageError(`--signing-key: ${signingKey} does not belong to any of ${names.join(', ')}`)
  const cluster = 'lines' in pending ? trustedCluster(file, pending, flags) : null
  const [summary, ...commands] = describe(pending, cluster)
  for (const line of [`${joinWords([name])} agrees that ${summary}`, ...commands]) print(line)
  const signed = withSignature(pending, name, signer.sign(signedBytesOf(pending)))
  writeChangeFile(file, signed)
  print(`${signed.change.signatures.length} of ${quorum(names.length)} signatures`)
}

function trustedCluster(
  file: string,
  { clusterId }: ChangeFile,
  { clusterFile }: ShowFlags,
): ClusterKeys | null {
  if (clusterFile === undefined) return null
  const cluster = clusterOf(clusterFile)
  if (cluster.clusterId === clusterId) return cluster
  throw usageError(`${file} belongs to a different cluster than ${clusterFile}`)
}

function signedBytesOf(pending: ChangeFile): Uint8Array {
  return 'lines' in pending
    ? adminChangeBytes(pending.clusterId, pending.change)
    : keyChangeBytes(pending.clusterId, pending.change)
}

function fingerprintOf(pending: ChangeFile): string {
  return createHash('sha256').update(signedBytesOf(pending)).digest('hex')
}

function describe(pending: ChangeFile, cluster: ClusterKeys | null): string[] {
  if (!('lines' in pending))
    return [`${joinWords([pending.change.replica])} ${describeKeyChange(pending.change)}`]
  const { number, replacesUsers } = pending.change
  const first = replacesUsers ? 'deletes ALL users and roles, enables authentication, and ' : ''
  const commands = pending.lines.map((words) => `  ${joinWords(words)}${keyOwner(words, cluster)}`)
  return [`change ${number} ${first}runs:`, ...commands]
}

/** Names the client in a `user` command by the signer's own cluster file, not the proposer's. */
function keyOwner([noun, , key]: Words, cluster: ClusterKeys | null): string {
  if (noun !== 'user' || cluster === null) return ''
  const client = cluster.clients.find(({ publicKey }) => toHex(publicKey) === key)
  return `  # ${client === undefined ? 'NOT in the cluster file' : `the key of ${client.name}`}`
}

function describeKeyChange(change: KeyChange): string {
  const { publicKey, addresses } = change
  if (kindOf(change) === 'remove') return 'is removed'
  if (addresses === undefined) return `gets the key ${toHex(publicKey)}`
  const clients =
    addresses.endpoint === NO_ENDPOINT
      ? 'without a client port'
      : `for clients at ${addresses.endpoint}`
  return `is added with the key ${toHex(publicKey)}, at ${addresses.peerUrls.join()} and ${clients}`
}
