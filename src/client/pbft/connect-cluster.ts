/** Connects a PBFT client: determines the replicas and their keys, and links each endpoint. */

import { randomInt } from 'node:crypto'
import { Keyring } from '../../consensus/authentication/keyring.js'
import { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import { RequestMacs } from '../../consensus/authentication/request-macs.js'
import { type SigningIdentity, signSubscription } from '../../consensus/authentication/sealed.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import {
  newPbftClient,
  type PbftClientInput,
  type PbftClientState,
} from '../../consensus/client/pbft-state.js'
import { FIRST_EPOCH, type NodeId } from '../../consensus/ids.js'
import { type KeyChange, kindOf } from '../../consensus/key-change.js'
import { decodeEpochProof } from '../../consensus/pbft/codec.js'
import { faultsMax } from '../../consensus/pbft/quorum.js'
import { nodeSuite } from '../../crypto/node.js'
import type { Channels } from '../channels.js'
import { formatEndpoint, mayFollowHint, parseEndpoint } from '../endpoints.js'
import { STATUS } from '../methods.js'
import type { Settings } from '../options.js'
import { SESSION_CODEC } from '../sessions.js'
import { type LinkEvents, ReplicaLink } from './link.js'
import { ReplySubscriptions } from './reply-subscriptions.js'
import { fingerprint, type Trust, trustOnFirstUse } from './trust.js'

const AGAIN_MS_MAX = 3_200
/** The fraction of `primaryMs` for which an unordered query waits for a quorum of equal replies. */
const UNORDERED_SHARE = 0.2

/**
 * Whose replies a client of a PBFT cluster accepts, and how it signs. `readPbftTrust` reads it from
 * files.
 */
export interface PbftTrust {
  /** The trusted replicas. If absent, they are fetched from a quorum of the endpoints. */
  readonly cluster?: Trust
  /** The client's signing key. If absent, a new key is generated and never stored. */
  readonly signer?: Signer
  /**
   * Verifies replies. It can be shared by clients of one process and cluster, so that each
   * signature is verified once. If absent, clients with the same `connections` share one, and
   * others have their own.
   */
  readonly keyring?: Keyring
  /** Called once when keys are taken from the network. */
  readonly onTrustOnFirstUse?: () => void
}

interface ClusterOptions {
  readonly endpoints: readonly string[]
  readonly settings: Settings
  readonly channels: Channels
  readonly trust: PbftTrust
  /** The keyrings shared with other clients, by the cluster's fingerprint. */
  readonly keyrings: Map<string, Keyring>
  readonly signer: Signer
  readonly events: Omit<LinkEvents, 'liveness' | 'key' | 'proof' | 'expected' | 'learn'> & {
    /** Called after a replica has reported epoch proofs, so the keyring may know a later epoch. */
    learned(): void
  }
}

export interface ConnectedCluster {
  readonly core: PbftClientState
  readonly voice: SigningIdentity
  readonly keyring: Keyring
  /** One link per replica. The array is updated in place when the membership changes. */
  readonly links: readonly ReplicaLink[]
  readonly subscriptions: ReplySubscriptions<ReplicaLink>
  /** Links the replicas of the keyring's newest epoch, and returns the core's `Epoch` input. */
  follow(): PbftClientInput
}

/** Connects to all replicas. Throws KeyError, or ClientError if the endpoints disagree on them. */
export async function connectCluster(meeting: ClusterOptions): Promise<ConnectedCluster> {
  const { endpoints, settings, channels, trust, signer, events } = meeting
  const { dialTimeoutMs: timeoutMs } = settings
  const cluster =
    trust.cluster ??
    (await trustOnFirstUse(endpoints, (endpoint) =>
      channels.to(endpoint).unary(STATUS, {}, { timeoutMs }),
    ))
  if (trust.cluster === undefined) trust.onTrustOnFirstUse?.()
  const { clusterId, replicas } = cluster
  const voice = { suite: nodeSuite, signer, clusterId, epoch: FIRST_EPOCH }
  const macs = new RequestMacs({ ...voice, replicas })
  const core = newCore(cluster, settings)
  const keyring = keyringOf(meeting, cluster)
  const { replicaKeys } = keyring
  const linkTo = (endpoint: string, expected: NodeId | null) =>
    new ReplicaLink(endpoint, channels.to(endpoint), timeoutMs, {
      ...events,
      liveness: channels.liveness,
      key: signer.publicKey,
      expected,
      proof: (replica) => signSubscription(voice, replica),
      learn: ({ epochProofs }) => {
        const later = epochProofs.slice(replicaKeys.epoch)
        replicaKeys.learnEpochs(later.flatMap((bytes) => decodeEpochProof(bytes) ?? []))
        events.learned()
      },
    })
  const names = new Map([...(cluster.endpoints ?? [])].map(([name, endpoint]) => [endpoint, name]))
  const links = endpoints.map((endpoint) => linkTo(endpoint, names.get(endpoint) ?? null))
  channels.liveness.endpoints = () => links.map(({ endpoint }) => endpoint)
  const relink = (changes: readonly KeyChange[]) =>
    followChanges(links, changes, { endpoints, linkTo })
  // Apply the cluster file's membership changes, which may be newer than the given endpoints.
  if (links.length < replicas.length) relink(cluster.changes ?? [])
  const subscriptions = new ReplySubscriptions(links, core.faultyMax)
  let linked = core.epoch
  const follow = (): PbftClientInput => {
    const { epoch, newest } = replicaKeys
    const changes = replicaKeys.changes.slice(linked)
    linked = epoch
    subscriptions.follow(faultsMax(newest.length))
    macs.follow(newest)
    relink(changes)
    const changed = changes.map(({ replica }) => replica)
    return { type: 'Epoch', epoch, replicas: newest.map(({ name }) => name), changed }
  }
  return { core, voice: { ...voice, macs }, keyring, links, subscriptions, follow }
}

/** Closes links to removed replicas, and links added ones at their quorum-signed endpoints. */
function followChanges(
  links: ReplicaLink[],
  changes: readonly KeyChange[],
  of: {
    readonly endpoints: readonly string[]
    linkTo(endpoint: string, expected: NodeId): ReplicaLink
  },
): void {
  const close = (isMeant: (link: ReplicaLink) => boolean): void => {
    for (const link of links.filter(isMeant)) links.splice(links.indexOf(link), 1)[0]?.close()
  }
  for (const change of changes) {
    const { replica, addresses } = change
    if (kindOf(change) === 'remove') close((link) => link.replica === replica)
    const parsed = parseEndpoint(addresses?.endpoint ?? '')
    const endpoint = parsed === null ? null : formatEndpoint(parsed)
    if (endpoint === null || !mayFollowHint(of.endpoints, endpoint)) continue
    close((link) => link.endpoint === endpoint)
    links.push(of.linkTo(endpoint, replica))
  }
}

function newCore({ replicas, changes = [] }: Trust, settings: Settings): PbftClientState {
  const { inflightMax, queuedMax, primaryMs } = settings
  return newPbftClient({
    replicas: replicas.map(({ name }) => name),
    epoch: changes.length,
    seed: randomInt(2 ** 47),
    inflightMax,
    queuedMax,
    primaryMs,
    unorderedMs: Math.ceil(primaryMs * UNORDERED_SHARE),
    againMsMin: primaryMs,
    againMsMax: AGAIN_MS_MAX,
    session: SESSION_CODEC,
  })
}

function keyringOf({ trust, keyrings }: ClusterOptions, cluster: Trust): Keyring {
  if (trust.keyring !== undefined) return trust.keyring
  const of = fingerprint(cluster)
  const keyring = keyrings.get(of) ?? replyKeyring(cluster)
  keyrings.set(of, keyring)
  return keyring
}

/** Returns a keyring that verifies only replicas' signatures, not clients'. Throws KeyError. */
export function replyKeyring({ clusterId, replicas, changes = [] }: Trust): Keyring {
  const nobody = { clients: [], allowAnonymousClients: false }
  const realm = { suite: nodeSuite, clusterId, epoch: FIRST_EPOCH }
  const replicaKeys = new ReplicaKeys(realm)
  const keyring = new Keyring({ ...realm, replicas, replicaKeys, ...nobody })
  replicaKeys.follow(changes)
  return keyring
}
