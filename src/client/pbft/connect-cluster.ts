/** Connects a PBFT client to its cluster: finds out the replicas and their keys, and links each endpoint. */
import { randomInt } from 'node:crypto'
import { Keyring } from '../../consensus/authentication/keyring.js'
import { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import { RequestMacs } from '../../consensus/authentication/request-macs.js'
import { signListen, type Voice } from '../../consensus/authentication/sealed.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import { newPbftClient, type PbftClientState } from '../../consensus/client/pbft-state.js'
import { FIRST_EPOCH } from '../../consensus/ids.js'
import { nodeSuite } from '../../crypto/node.js'
import type { Channels } from '../channels.js'
import { STATUS } from '../methods.js'
import type { Settings } from '../options.js'
import { SESSIONS } from '../sessions.js'
import { type LinkEvents, ReplicaLink } from './link.js'
import { ReplySubscriptions } from './reply-subscriptions.js'
import { fingerprint, type Trust, trustOnFirstUse } from './trust.js'

const AGAIN_MS_MAX = 3_200

export interface PbftTrust {
  /** The trusted replicas. Absent: taken from the network, if Q endpoints agree on them. */
  readonly cluster?: Trust
  /** The client's key. Absent: a new one that is never stored. */
  readonly signer?: Signer
  /**
   * Shared by clients of one process and cluster, so that each signature is verified once. Absent:
   * the keyring of the clients with the same `connections`, or one of its own.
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
  /** Shared keyrings by cluster. */
  readonly keyrings: Map<string, Keyring>
  readonly signer: Signer
  readonly events: Omit<LinkEvents, 'key' | 'proof' | 'expected' | 'learn'>
}

/** A cluster whose replicas and keys are known. */
export interface ConnectedCluster {
  readonly core: PbftClientState
  readonly voice: Voice
  /** The replicas' keys. */
  readonly keyring: Keyring
  readonly links: readonly ReplicaLink[]
  readonly subscriptions: ReplySubscriptions<ReplicaLink>
}

/** Throws ClientError if the endpoints do not agree on the replicas, and KeyError. */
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
  const core = newCore(cluster, settings)
  const keyring = keyringOf(meeting, cluster)
  const names = new Map([...(cluster.endpoints ?? [])].map(([name, endpoint]) => [endpoint, name]))
  const links = endpoints.map(
    (endpoint) =>
      new ReplicaLink(endpoint, channels.to(endpoint), timeoutMs, {
        ...events,
        key: signer.publicKey,
        expected: names.get(endpoint) ?? null,
        proof: (replica) => signListen(voice, replica),
        learn: (changes) => keyring.learn(changes),
      }),
  )
  return {
    core,
    voice: { ...voice, macs: new RequestMacs({ ...voice, replicas }) },
    keyring,
    links,
    subscriptions: new ReplySubscriptions(links, core.faultyMax),
  }
}

function newCore({ replicas }: Trust, settings: Settings): PbftClientState {
  const { inflightMax, queuedMax, primaryMs } = settings
  return newPbftClient({
    replicas: replicas.map(({ name }) => name),
    seed: randomInt(2 ** 47),
    inflightMax,
    queuedMax,
    primaryMs,
    againMsMin: primaryMs,
    againMsMax: AGAIN_MS_MAX,
    session: SESSIONS,
  })
}

function keyringOf({ trust, keyrings }: ClusterOptions, cluster: Trust): Keyring {
  if (trust.keyring !== undefined) return trust.keyring
  const of = fingerprint(cluster)
  const keyring = keyrings.get(of) ?? replyKeyring(cluster)
  keyrings.set(of, keyring)
  return keyring
}

/** Verifies replies and nothing else. Throws KeyError. */
export function replyKeyring({ clusterId, replicas, changes = [] }: Trust): Keyring {
  const nobody = { clients: [], allowAnonymousClients: false }
  const realm = { suite: nodeSuite, clusterId, epoch: FIRST_EPOCH }
  const replicaKeys = new ReplicaKeys(realm)
  const keyring = new Keyring({ ...realm, replicas, replicaKeys, ...nobody })
  replicaKeys.follow(changes)
  return keyring
}
