/** The first phase of a node: it opens its files and ports, and connects to its peers. */

import type { Log } from '../base/log.js'
import { identityOf } from '../machine/identity.js'
import { KvMachine } from '../machine/kv/kv-machine.js'
import type { StateMachine } from '../machine/state-machine.js'
import { dataRefused } from '../replica/errors.js'
import type { Storage } from '../replica/storage.js'
import type { NodeConfig } from './config.js'
import { checkCommands, machineMismatchError } from './data/machine-record.js'
import { ownStartupRecord, witnessesNeeded } from './directory/new-key.js'
import { StartsFile } from './directory/starts-file.js'
import { openDirectory, openFiles } from './directory/storage.js'
import type { Host } from './host/host.js'
import { openTls } from './host/tls.js'
import { CLOSE_GRACE_MS, type Lifecycle } from './life.js'
import { Node } from './node.js'
import { type ClientPorts, listenToClients, listenToPeers } from './ports/listen.js'
import type { NodeProtocol, TaggedUnion } from './protocols/protocol.js'
import { recordInitialCluster } from './start/initial-cluster.js'

interface Given {
  readonly machine?: StateMachine
  readonly host: Host
  readonly log: Log
  readonly life: Lifecycle
}

export interface OpenedNode<M extends TaggedUnion, R extends TaggedUnion> {
  readonly node: Node
  readonly consensus: NodeProtocol<M, R>
  readonly storage: Storage<R>
  readonly clients: ClientPorts
  readonly peerEndpoint: string
}

/** Opens the node's files and ports. Throws NodeError, and `life` then closes whatever is open. */
export async function open<M extends TaggedUnion, R extends TaggedUnion>(
  given: NodeConfig,
  consensus: NodeProtocol<M, R>,
  parts: Given,
): Promise<OpenedNode<M, R>> {
  const { log, life, host, machine = new KvMachine() } = parts
  const tls = openTls(given, log, life.closed)
  const dataDir = await openDirectory(given, life, host.disk)
  const refusal =
    machineMismatchError(dataDir, identityOf(machine)) ??
    checkCommands(dataDir, machine, given, log)
  if (refusal !== null) {
    await dataDir.uncount()
    throw refusal
  }
  const { newCluster, restoredFrom, formed: hasFormed } = dataDir.identity
  if (newCluster?.isComplete === false)
    throw dataRefused('--force-new-cluster was interrupted: start this node with it once more')
  // This PBFT replica may have been added later, which its name does not reveal. So do not assume
  // that its release bootstrapped the cluster.
  if (!hasFormed && (given.pbft?.changes ?? []).length > 0) await dataDir.clearFormedBy()
  const config = { ...given, restoredFrom, hasFormed }
  await life.nextTurn()
  const node = new Node({ config, protocol: consensus, host, log, life, tls, dataDir }, machine)
  const { replica, communicator, status, self } = node
  const { forming } = node.members
  communicator.setFeatures(dataDir.identity.features)
  life.atEnd('replica', () => replica.stop())
  life.atEnd('ports', () => {
    forming.stop()
    communicator.close()
  })
  // If a port or file cannot be opened, no peer has seen this startup, so revert the startup count.
  const uncount = async (error: unknown): Promise<never> => {
    await dataDir.uncount().catch(() => {})
    throw error
  }

  await life.nextTurn()
  // Listen first, to serve health checks and `status` while a long log is read.
  const clients = await listenToClients(node).catch(uncount)
  life.atEnd('ports', () => clients.close(CLOSE_GRACE_MS))

  await recordInitialCluster(config, dataDir).catch(uncount)
  const storage = await openFiles({
    ...node,
    consensus,
    synced: (seconds) => {
      status.metrics.synced(seconds)
      const blockedMs = replica.running?.delays.loopMsInSync(life.clock.now()) ?? 0
      status.notices.synced(seconds * 1_000, blockedMs)
    },
    graceMs: () => (replica.hasRun ? CLOSE_GRACE_MS : 0),
  }).catch(uncount)
  node.data.wal = storage.wal
  node.data.missing.commitFile = storage.commitFile
  consensus.readKeys?.(storage.records)
  const members = new Set(node.members.list.map(({ id }) => id))
  const met = StartsFile.open(
    config.dataDir,
    (one) => members.has(one.id) && forming.copyDetector.isAuthentic(one),
    dataDir.disk,
  )
  forming.copyDetector.begin(
    ownStartupRecord(config, dataDir.identity, self),
    met,
    witnessesNeeded(config, dataDir.identity),
  )

  const peers = await listenToPeers(node).catch(uncount)
  life.atEnd('ports', () => peers.close(CLOSE_GRACE_MS))
  storage.commitFile.begin()
  communicator.start()
  node.members.opened()
  await node.data.disk.start()
  return { node, consensus, storage, clients, peerEndpoint: peers.endpoint }
}
