/**
 * A node: a replica with four parts around it (requests, members, status and data), for any state
 * machine and either protocol. etcd's API, the dashboard and `createNode` all use these parts.
 */
import { randomInt } from 'node:crypto'
import type { Log } from '../base/log.js'
import type { Self } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import type { StateMachine } from '../machine/state-machine.js'
import type { Communicator } from '../rpc/communicator/communicator.js'
import type { ServedNode } from '../server/served-node.js'
import type { NodeConfig } from './config.js'
import { DataMaintenance } from './data/data.js'
import type { DataDir } from './directory/data-dir.js'
import type { Host } from './host/host.js'
import type { NodeTls } from './host/tls.js'
import type { Lifecycle } from './life.js'
import { LocalReplica } from './local-replica.js'
import type { Membership } from './members/membership.js'
import { communicatorOf } from './members/peers.js'
import type { ProtocolTraits } from './protocols/protocol.js'
import { Requests } from './requests/requests.js'
import { Status } from './status/status.js'

const SEED_MAX = 2 ** 47

type Surroundings = Pick<Node, 'config' | 'protocol' | 'host' | 'log' | 'life' | 'tls' | 'dataDir'>

export class Node implements ServedNode {
  readonly name: NodeId
  readonly config: NodeConfig
  readonly protocol: ProtocolTraits
  readonly host: Host
  readonly log: Log
  readonly life: Lifecycle
  readonly tls: NodeTls
  readonly dataDir: DataDir
  /** This incarnation of the node. */
  readonly self: Self
  readonly replica: LocalReplica
  readonly communicator: Communicator

  readonly requests: Requests
  readonly members: Membership
  readonly status: Status
  readonly data: DataMaintenance

  /** The node's parts refer to each other, so each constructor may use only earlier parts. */
  constructor(given: Surroundings, machine: StateMachine) {
    this.name = given.config.name
    this.config = given.config
    this.protocol = given.protocol
    this.host = given.host
    this.log = given.log
    this.life = given.life
    this.tls = given.tls
    this.dataDir = given.dataDir
    this.self = { id: this.name, seed: randomInt(1, SEED_MAX), incarnation: randomInt(1, SEED_MAX) }
    this.replica = new LocalReplica(this.name, machine, this.dataDir.identity.genesis)
    this.members = this.protocol.membership(this)
    this.status = new Status(this)
    this.communicator = communicatorOf(this, randomInt(1, SEED_MAX))
    this.requests = new Requests(this)
    this.data = new DataMaintenance(this)
  }
}
