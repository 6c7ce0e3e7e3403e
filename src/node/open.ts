/** The first phase of a node: it opens its files and ports, and connects to its peers. */
import { randomInt } from 'node:crypto'
import type { Log } from '../base/log.js'
import type { Self } from '../consensus/contract.js'
import { KvMachine } from '../machine/kv/kv-machine.js'
import { SessionMachine } from '../machine/machine.js'
import type { StateMachine } from '../machine/state-machine.js'
import { dataRefused } from '../replica/errors.js'
import type { Storage } from '../replica/storage.js'
import type { Communicator } from '../rpc/communicator/communicator.js'
import { AuditTrail } from '../server/etcd/users/trail.js'
import { Metrics } from '../server/http/metrics/metrics.js'
import { SignedReplies } from '../server/signed-replies.js'
import { Byzantine } from './byzantine.js'
import { BYZANTINE_KINDS } from './byzantine-replica.js'
import type { NodeConfig } from './config.js'
import { clusterOf, type DataDir } from './data-dir.js'
import { DiskGuard } from './disk-guard.js'
import { etcdMembers } from './etcd.js'
import type { Host } from './host/host.js'
import { Incidents } from './incidents.js'
import { CLOSE_GRACE_MS, type Life } from './life.js'
import { type ListeningToClients, listenToClients, listenToPeers } from './listen.js'
import { ConfigurationFollower } from './members/configuration-follower.js'
import { Forming } from './members/forming.js'
import { joinRoute } from './members/joining.js'
import { ownStart, witnessesOf } from './members/new-key.js'
import { passedChangesRoute } from './members/passed-changes.js'
import { communicatorOf } from './members/peers.js'
import { StartsFile } from './members/starts-file.js'
import { stateHashesRoute } from './members/state-checks.js'
import { NodeReplica } from './node-replica.js'
import { Notices } from './notices.js'
import type { NodeProtocol } from './protocol.js'
import { openDirectory, openFiles } from './storage.js'
import { expiryWarnings, firstEnd, type NodeTls, openTls } from './tls.js'

const SEED_MAX = 2 ** 47

interface Given {
  readonly machine?: StateMachine
  readonly host: Host
  readonly log: Log
  readonly life: Life
}

/** What a node has before it has opened a port. */
interface Assembled<M extends { readonly type: string }, R extends { readonly type: string }> {
  readonly config: NodeConfig
  readonly consensus: NodeProtocol<M, R>
  readonly log: Log
  readonly life: Life
  readonly tls: NodeTls
  readonly dataDir: DataDir
  readonly self: Self
  readonly machine: SessionMachine
  /** Null if the state machine is an embedder's. */
  readonly kv: KvMachine | null
  /** Null with Raft, where nothing is signed. */
  readonly replies: SignedReplies | null
  readonly audit: AuditTrail
  readonly host: Host
  readonly metrics: Metrics
  readonly incidents: Incidents
  readonly notices: Notices
  readonly byzantine: Byzantine
  readonly forming: Forming
  readonly communicator: Communicator
  /** Answers for the replica until it runs. */
  readonly served: NodeReplica
  readonly diskGuard: DiskGuard
  readonly follower: ConfigurationFollower
}

export interface Opened<M extends { readonly type: string }, R extends { readonly type: string }>
  extends Assembled<M, R> {
  readonly storage: Storage<R>
  /** Null if the node has no client port. */
  readonly clients: ListeningToClients | null
  readonly peerEndpoint: string
}

/** Throws NodeError. `life` closes what is open by then. */
export async function open<
  M extends { readonly type: string },
  R extends { readonly type: string },
>(given: NodeConfig, consensus: NodeProtocol<M, R>, parts: Given): Promise<Opened<M, R>> {
  const { log, life, host } = parts
  const tls = openTls(given, log, life.closed)
  const dataDir = await openDirectory(given, life, host.disk)
  const { newCluster, restoredFrom, formed: hasFormed } = dataDir.identity
  if (newCluster?.isComplete === false)
    throw dataRefused('--force-new-cluster was interrupted: start this node with it once more')
  // A PBFT replica that was added or replaced has a name like an initial one.
  if (!hasFormed && (given.pbft?.changes ?? []).length > 0) await dataDir.clearFormedBy()
  const config = { ...given, restoredFrom, hasFormed }
  await life.nextTurn()
  const node = assemble({ config, consensus, tls, dataDir }, parts)
  const { forming, served, self, metrics } = node
  // A port that cannot be opened: no peer has seen this start, so it does not count.
  const uncount = async (error: unknown): Promise<never> => {
    await dataDir.uncount().catch(() => {})
    throw error
  }

  await life.nextTurn()
  // Health checks and `status` are answered while the log is read, which may take long.
  const clients = await listenToClients(config, { ...node, replica: served }).catch(uncount)
  if (clients !== null) {
    life.atEnd('ports', () => clients.close(CLOSE_GRACE_MS))
    forming.listensAt(clients.endpoint)
  }

  const storage = await openFiles({
    ...node,
    synced: (seconds) => {
      metrics.synced(seconds)
      node.notices.synced(seconds * 1_000)
    },
    graceMs: () => (served.hasRun ? CLOSE_GRACE_MS : 0),
  })
  served.counts(() => prefixed('wal', storage.wal.counters))
  consensus.readKeys?.(storage.records)
  const members = new Set(served.members.map(({ id }) => id))
  const met = StartsFile.open(
    config.dataDir,
    (one) => members.has(one.id) && forming.believes(one),
    host.disk,
  )
  forming.starts(ownStart(config, dataDir.identity, self), met, witnessesOf(config, hasFormed))

  const peers = await listenToPeers(config, node, peerRoutes(node, clients)).catch(uncount)
  life.atEnd('ports', () => peers.close(CLOSE_GRACE_MS))
  storage.commitFile.begin()
  node.communicator.start()
  life.atEnd('ports', () => node.diskGuard.stop())
  await node.diskGuard.start()
  return { ...node, storage, clients, peerEndpoint: peers.endpoint }
}

/** Makes the parts of a node. They refer to each other, and none calls another before this has returned. */
function assemble<M extends { readonly type: string }, R extends { readonly type: string }>(
  first: Pick<Assembled<M, R>, 'config' | 'consensus' | 'tls' | 'dataDir'>,
  { log, life, host, machine: inner = new KvMachine() }: Given,
): Assembled<M, R> {
  const { config, consensus, tls, dataDir } = first
  const { identity } = dataDir
  const { signing, byzantine: faulty } = consensus
  const self = {
    id: config.name,
    seed: randomInt(1, SEED_MAX),
    incarnation: randomInt(1, SEED_MAX),
  }
  const machine = new SessionMachine(inner)
  const audit = new AuditTrail(log)
  const metrics = new Metrics()
  const { memberOf } = etcdMembers(config)
  const notices = new Notices(config, { log, memberOf, now: life.clock.now })
  const byzantine = new Byzantine(config.protocol === 'pbft' ? BYZANTINE_KINDS : [])
  for (const kind of faulty?.kinds ?? []) byzantine.add(kind)
  const replies: SignedReplies | null =
    signing === null
      ? null
      : new SignedReplies({
          replica: config.name,
          voice: signing.voice,
          keyring: signing.keyring,
          replicaKeys: signing.replicaKeys,
          view: () => served.progress.term,
          machine,
          readUnordered: (request, done) =>
            served.running === null ? done(null) : served.running.readUnordered(request, done),
          lie: faulty === null ? null : (answer) => faulty.answer(answer),
          later: setImmediate,
        })
  const forming: Forming = new Forming(consensus, {
    announce: (bytes) => communicator.setBootstrap(bytes),
    waits: (why) => served.waits(why),
    refused: life.fail,
    outdated: (error) => life.fail(error, dataDir.refuse(error.message)),
  })
  const communicator: Communicator = communicatorOf({
    ...{ config, identity, forming, byzantine, metrics, log },
    incarnation: self.incarnation,
    replicaKeys: signing?.replicaKeys,
    epochs: consensus.epochs,
    seed: randomInt(1, SEED_MAX),
    served: () => served,
    wasRemoved: consensus.wasRemoved,
    onRemoved: (by) => follower.heardRemoved(by),
    tls: tls.toPeers,
    network: host.network,
  })
  communicator.setFeatures(identity.features)
  const served: NodeReplica = new NodeReplica(
    {
      config,
      uid: identity.uid,
      clusterId: clusterOf(identity),
      incarnation: self.incarnation,
      now: life.clock.now,
      directory: () => dataDir.identity,
      signing,
      signed: replies,
      advice: () => consensus.epochs?.advice ?? null,
      pbft: () => consensus.details(),
      lies: () => byzantine.acts().map(({ kind }) => kind),
      authority: () => tls.toPeers?.credentials.authority ?? null,
      warnings: () => [
        ...expiryWarnings(tls.expiries()),
        ...(served.formationWarning === null ? [] : [served.formationWarning]),
      ],
      certificateEndsAtMs: () => firstEnd(tls.expiries()),
      syncMs: () => metrics.syncMs,
      clientEndpointOf: (id) => forming.clientEndpointOf(id),
    },
    communicator,
  )
  served.counts(() => [
    ...communicator.counters(),
    ...audit.counters,
    ...prefixed('signatures', signing?.keyring.counters ?? {}),
  ])
  const follower: ConfigurationFollower = new ConfigurationFollower({
    ...{ config, dataDir, communicator, log, life },
    replica: served,
    isReplaced: () => consensus.isReplaced?.() === true,
    fileConflict: () => consensus.fileConflict?.() ?? null,
    formed: (members) => forming.formed(members),
  })
  life.atEnd('replica', () => served.stopServing('the node is stopping'))
  life.atEnd('ports', () => {
    forming.stop()
    communicator.close()
    // Written before the lock is released, as another process may then use the directory.
    return follower.written
  })
  const kv = inner instanceof KvMachine ? inner : null
  const diskGuard = new DiskGuard({ config, served, kv, disk: host.disk, log })
  const incidents = new Incidents({ config, log, life, kv, host })
  const parts = { self, machine, kv, replies, audit, host, metrics, notices, incidents, byzantine }
  return { ...first, ...parts, log, life, forming, communicator, served, follower, diskGuard }
}

/** The calls of the peer port besides the communicator's. PBFT has none. */
function peerRoutes<M extends { readonly type: string }, R extends { readonly type: string }>(
  { config: port, served, follower, kv, audit: trail }: Assembled<M, R>,
  clients: ListeningToClients | null,
) {
  if (port.protocol !== 'raft') return []
  const changes = clients?.passedChanges ?? null
  return [
    joinRoute(served, () => follower.cluster(), port),
    ...(changes === null ? [] : [passedChangesRoute(served, changes, { port, trail })]),
    ...(kv === null ? [] : [stateHashesRoute(served, kv, port)]),
  ]
}

function prefixed(prefix: string, counters: object): [string, number][] {
  return Object.entries(counters).flatMap(([name, value]) =>
    typeof value === 'number' ? [[`${prefix}_${name}`, value]] : [],
  )
}
