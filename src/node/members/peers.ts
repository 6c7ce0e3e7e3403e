/**
 * Creates a node's communicator. Handshakes are passed to the formation of the cluster, everything
 * else to the replica.
 */

import { EMPTY } from '../../base/bytes.js'
import type { Log } from '../../base/log.js'
import { type RandomState, seededRandom } from '../../base/random.js'
import type { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import { lieAboutParts } from '../../consensus/fault-injection/byzantine/lie-about-parts.js'
import { addedAt, type NodeId } from '../../consensus/ids.js'
import { hasRemoved, mayBeNew } from '../../consensus/member-change.js'
import type { Network } from '../../rpc/byte-stream.js'
import { Communicator } from '../../rpc/communicator/communicator.js'
import type { CommunicatorEvent, HandshakeEpochs, PartsHost } from '../../rpc/communicator/types.js'
import type { ClientTls } from '../../rpc/tls/dial.js'
import type { Metrics } from '../../server/http/metrics/metrics.js'
import { hex } from '../../server/http/metrics/server.js'
import type { Byzantine } from '../byzantine.js'
import type { NodeConfig } from '../config.js'
import { clusterOf, type DataDirIdentity } from '../data-dir.js'
import { etcdMembers } from '../etcd.js'
import type { NodeReplica } from '../node-replica.js'
import type { Forming } from './forming.js'
import { endpointsOf, membersOfFlags } from './known.js'
import { memberProofOf, PROOF_IS_OPTIONAL } from './stream-proof.js'

const FALSE_PARTS_SEED = 1

export interface PeersSetup {
  readonly config: NodeConfig
  readonly identity: DataDirIdentity
  readonly incarnation: number
  /** The keys of a PBFT cluster. */
  readonly replicaKeys: ReplicaKeys | undefined
  readonly epochs: HandshakeEpochs | undefined
  /** New at each start. */
  readonly seed: number
  readonly forming: Forming
  readonly served: () => NodeReplica
  readonly byzantine: Byzantine
  /** Absent: the configuration in the log tells. */
  readonly wasRemoved: ((id: NodeId) => boolean) | undefined
  readonly onRemoved: (by: NodeId) => void
  readonly metrics: Metrics
  readonly log: Log
  readonly tls: ClientTls | null
  readonly network: Network
}

const EVENT_TEXTS: Readonly<Record<CommunicatorEvent['type'], string>> = {
  'peer-connected': 'connected to a peer',
  'peer-unreachable': 'no connection to a peer',
  'refused-by-peer': 'a peer refuses this node',
  'peer-refused': 'refused the connection of a peer',
  'snapshot-failed': 'could not send a snapshot to a peer',
}

export function communicatorOf(setup: PeersSetup): Communicator {
  const { config, identity, incarnation, forming, served, metrics, log } = setup
  const { memberOf } = etcdMembers(config)
  const peers = endpointsOf(membersOfFlags(config), config.name)
  const proof = memberProofOf(config, setup.replicaKeys, setup.epochs)
  if (config.peerAuth.mode === 'optional') log.warn({}, PROOF_IS_OPTIONAL)
  return new Communicator({
    identity: {
      clusterId: clusterOf(identity),
      ...(identity.newCluster === undefined ? {} : { formerClusterId: identity.clusterId }),
      ...{ nodeId: config.name, uid: identity.uid, incarnation },
      protocol: config.protocol,
      groupId: 0,
    },
    peers,
    network: setup.network,
    ...(setup.tls === null ? {} : { tls: setup.tls }),
    clusterToken: config.clusterToken,
    seed: setup.seed,
    bootstrap: () => EMPTY,
    formed: identity.formed,
    ...(proof === undefined ? {} : { proof }),
    onMessage: (from, message) => served().running?.driver.receive(from, message),
    onHello: (heard) => forming.heard(heard),
    objection: (heard, isProven) => forming.objection(heard, isProven),
    onGone: (id) => forming.gone(id),
    onDisconnected: (id) => served().running?.disconnected(id),
    labelOf: (id) => served().members.find((one) => one.id === id)?.name ?? id,
    wasRemoved: (id) => {
      if (setup.wasRemoved !== undefined) return setup.wasRemoved(id)
      const status = served().running?.driver.coreStatus
      return status !== undefined && hasRemoved(status, id)
    },
    introduction: () => {
      const own = served().members.find(({ id }) => id === config.name && addedAt(id) > 1)
      const endpoint = endpointsOf(own === undefined ? [] : [own], '').get(config.name)
      return own === undefined || endpoint === undefined ? null : { endpoint, label: own.name }
    },
    mayBeNew: (id) => {
      const status = served().running?.driver.coreStatus
      return config.protocol === 'raft' && status !== undefined && mayBeNew(status, id)
    },
    onRemoved: setup.onRemoved,
    openSnapshot: (snapshot, done) => {
      const snapshots = served().running?.snapshots
      if (snapshots === undefined) setImmediate(() => done(null))
      else snapshots.openToSend(snapshot, done)
    },
    receiveSnapshot: (...transfer) =>
      // A leader that sends a whole snapshot is trusted. With PBFT each part is requested and
      // verified.
      config.protocol === 'pbft'
        ? 'PBFT replicas request snapshots and do not accept unrequested ones'
        : (served().running?.snapshots.receive(...transfer) ?? 'the node is starting'),
    parts: partsHost(setup),
    onRoundTrip: (id, seconds) => metrics.roundTrip(memberOf(id), seconds),
    log: (event) =>
      log.info({ ...event, peerId: hex(memberOf(event.peer)) }, EVENT_TEXTS[event.type]),
  })
}

/** Passes requests for parts of snapshots on, and their answers. An injected fault makes the parts false. */
function partsHost({ served, byzantine }: PeersSetup): PartsHost {
  let falseParts: RandomState | null = null
  let acted = 0
  const set = (isOn: boolean): void => {
    falseParts = isOn ? seededRandom(FALSE_PARTS_SEED) : null
  }
  byzantine.add({ kind: 'wrong-parts', isOn: false, set, acted: () => acted })
  return {
    asked: (snapshot, part, done) =>
      served().running?.transfer?.asked(snapshot, part, (found) => {
        if (falseParts === null) return done({ part: found })
        acted++
        done(lieAboutParts(found, falseParts))
      }),
    answered: (from, part, data) => served().running?.transfer?.answered(from, part, data),
  }
}
