/**
 * A PBFT cluster's key changes as JSON. A pending change has its own file while it collects
 * signatures, and applied changes are in the cluster file. Each is signed by a quorum of the
 * previous epoch's replicas, so a client that trusts an older cluster file can verify a newer one.
 */

import { z } from 'zod'
import { EMPTY, equalBytes, fromHex, toHex } from '../base/bytes.js'
import { type AdminChange, adminChangeBytes } from '../consensus/admin-change.js'
import { ReplicaKeys } from '../consensus/authentication/replica-keys.js'
import type { NamedKey, Signer } from '../consensus/authentication/suite.js'
import { type Genesis, genesisText } from '../consensus/genesis.js'
import {
  encodeKeyChange,
  type KeyChange,
  type KeyChangeSignature,
  keyChangeBytes,
  PEER_URLS_MAX,
  URL_BYTES_MAX,
} from '../consensus/key-change.js'
import { quorum } from '../consensus/pbft/quorum.js'
import { KeyFileError } from '../os/private-file.js'
import { nodeSuite } from './node.js'

const hexOf = (bytes: number) =>
  z.string().regex(new RegExp(`^[0-9a-f]{${2 * bytes}}$`), `expected ${2 * bytes} hex digits`)

const Url = z.string().regex(new RegExp(`^[!-~]{1,${URL_BYTES_MAX}}$`), 'expected a URL')

/** Signatures by signer name. */
export const SignaturesJson = z.record(z.string(), hexOf(64))

export function signaturesFromJson(json: Record<string, string>): KeyChangeSignature[] {
  return Object.entries(json).map(([signer, hex]) => ({ signer, signature: fromHex(hex) ?? EMPTY }))
}

export function signaturesToJson(all: readonly KeyChangeSignature[]): Record<string, string> {
  return Object.fromEntries(all.map(({ signer, signature }) => [signer, toHex(signature)]))
}

/** An added replica has no former key, and a removed one no new key. */
export const KeyChangeJson = z.looseObject({
  epoch: z.int().min(1),
  replica: z.string(),
  formerKey: hexOf(32).optional(),
  publicKey: hexOf(32).optional(),
  addresses: z
    .object({ peerUrls: z.array(Url).min(1).max(PEER_URLS_MAX), endpoint: Url })
    .optional(),
  signatures: SignaturesJson,
})

export function fromJson(json: z.infer<typeof KeyChangeJson>): KeyChange {
  const bytes = (hex = '') => fromHex(hex) ?? new Uint8Array(0)
  const signatures = signaturesFromJson(json.signatures)
  const { epoch, replica, formerKey, publicKey, addresses } = json
  return {
    ...{ epoch, replica, formerKey: bytes(formerKey), publicKey: bytes(publicKey), signatures },
    // Signatures cover the addresses of an added replica only.
    ...(addresses === undefined || formerKey !== undefined ? {} : { addresses }),
  }
}

export function toJson(change: KeyChange): z.infer<typeof KeyChangeJson> {
  const { epoch, replica, formerKey, publicKey, addresses, signatures } = change
  return {
    ...{ epoch, replica },
    ...(formerKey.length === 0 ? {} : { formerKey: toHex(formerKey) }),
    ...(publicKey.length === 0 ? {} : { publicKey: toHex(publicKey) }),
    ...(addresses === undefined
      ? {}
      : { addresses: { ...addresses, peerUrls: [...addresses.peerUrls] } }),
    signatures: signaturesToJson(signatures),
  }
}

const PendingJson = KeyChangeJson.extend({
  cluster: z.string(),
  replicas: z.record(z.string(), z.string()),
})

export interface PendingKeyChange {
  readonly change: KeyChange
  readonly clusterId: string
  /** Public keys in hex, by name. */
  readonly replicas: Readonly<Record<string, string>>
}

/** Returns null if the text is not a pending change. */
export function parsePendingKeyChange(text: string): PendingKeyChange | null {
  try {
    const { cluster: clusterId, replicas, ...change } = PendingJson.parse(JSON.parse(text))
    return { change: fromJson(change), clusterId, replicas }
  } catch {
    return null
  }
}

export function formatPendingKeyChange({ change, clusterId, replicas }: PendingKeyChange): string {
  return `${JSON.stringify({ cluster: clusterId, ...toJson(change), replicas }, null, 2)}\n`
}

export function signKeyChange(
  pending: PendingKeyChange,
  name: string,
  signer: Signer,
): PendingKeyChange {
  const { change, clusterId } = pending
  return withSignature(pending, name, signer.sign(keyChangeBytes(clusterId, change)))
}

/** Adds a replica's signature to a pending change, replacing any earlier one by that replica. */
export function withSignature<P extends { readonly change: Pick<KeyChange, 'signatures'> }>(
  pending: P,
  name: string,
  signature: Uint8Array,
): P {
  const { change } = pending
  const others = change.signatures.filter((one) => one.signer !== name)
  const signatures = [...others, { signer: name, signature }]
  return { ...pending, change: { ...change, signatures } }
}

/**
 * Drops invalid signatures, or a faulty party could block the change by adding one. If less than a
 * quorum would remain, it keeps them all, so that the rejection names the invalid one.
 */
export function dropInvalidSignatures<C extends KeyChange | AdminChange>(
  change: C,
  clusterId: string,
  keys: ReplicaKeys,
): C {
  const [epoch, bytes] =
    'replica' in change
      ? [change.epoch - 1, keyChangeBytes(clusterId, change)]
      : [change.epoch, adminChangeBytes(clusterId, change)]
  const signatures = change.signatures.filter(({ signer, signature }) =>
    keys.at(signer, epoch)?.verify(bytes, signature),
  )
  return signatures.length < quorum(keys.replicasIn(epoch).length)
    ? change
    : { ...change, signatures }
}

/** The keys of a cluster, as a file names them. `replicas` have their newest keys. */
export interface KnownKeys {
  readonly genesis?: Genesis | undefined
  readonly clusterId: string
  readonly replicas: readonly NamedKey[]
  readonly changes?: readonly KeyChange[]
}

/**
 * Returns why the key change `next` is not validly signed, or null. Throws KeyFileError if an
 * earlier change is not validly signed, or if the replicas' keys do not match the earlier changes.
 */
export function keyChangeProblem(known: KnownKeys, next: KeyChange): string | null {
  const keys = keysOf(known)
  const command = encodeKeyChange(next)
  return keys.problem({ enables: true, command })
}

/**
 * Returns null if signed key changes lead from the trusted file to the newer one, and otherwise the
 * reason. Throws KeyFileError if the newer file contradicts itself.
 */
export function successionProblem(trusted: KnownKeys, newer: KnownKeys): string | null {
  if (newer.clusterId !== trusted.clusterId) return 'it belongs to another cluster'
  if (genesisText(newer.genesis) !== genesisText(trusted.genesis))
    return 'it names another root or other features'
  const epoch = trusted.changes?.length ?? 0
  if ((newer.changes?.length ?? 0) < epoch) return 'it is older'
  const keys = keysOf(newer)
  const wrong = trusted.replicas.find(({ name, publicKey }) => {
    const then = keys.at(name, epoch)
    return then === undefined || !equalBytes(then.publicKey, publicKey)
  })
  if (wrong !== undefined) return `nobody has signed for the key of ${wrong.name}`
  const stranger = keys
    .replicasIn(epoch)
    .find((id) => !trusted.replicas.some(({ name }) => name === id))
  return stranger === undefined ? null : `nobody has signed for the key of ${stranger}`
}

/** Returns the replicas' keys. Throws KeyFileError unless a quorum has signed each key change. */
export function keysOf({ clusterId, replicas, changes = [] }: KnownKeys): ReplicaKeys {
  const keys = new ReplicaKeys({ suite: nodeSuite, clusterId, epoch: 0 })
  for (const { name, publicKey } of replicas) keys.add(name, nodeSuite.verifier(publicKey))
  keys.follow(changes)
  for (const [i, change] of changes.entries()) {
    const why =
      change.epoch === i + 1
        ? keys.problem({ enables: true, command: encodeKeyChange(change) })
        : `expected epoch ${i + 1}`
    if (why !== null) throw new KeyFileError(`key change ${change.epoch}: ${why}`)
  }
  for (const { name, publicKey } of replicas)
    if (toHex(keys.at(name)?.publicKey ?? new Uint8Array(0)) !== toHex(publicKey))
      throw new KeyFileError(`${name} does not have the key of its last key change`)
  const missing = keys.newest.find(({ name }) => !replicas.some((one) => one.name === name))
  if (missing !== undefined) throw new KeyFileError(`${missing.name} is missing among the nodes`)
  return keys
}
