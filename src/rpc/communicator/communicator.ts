/**
 * Connects a node to its peers. It keeps one outgoing stream open to each, and serves the streams
 * that they open. Messages arrive intact, from a verified member and in stream order, or not at
 * all. The consensus core retransmits what it needs.
 */
import { seededRandom } from '../../base/random.js'
import type { Member, SnapshotDelivery, SnapshotMeta } from '../../consensus/contract.js'
import type { FaultPlan, TargetFaults } from '../../consensus/fault-injection/link.js'
import { type Features, NO_FEATURES } from '../../consensus/features.js'
import { addedAt, type NodeId } from '../../consensus/ids.js'
import type { ClientListSummary } from '../../gen/quorate/peer/v1/peer.js'
import type { CommunicatorPort } from '../../replica/driver/ports.js'
import type { ProbeTimes } from '../../replica/surroundings.js'
import { connect } from '../channel.js'
import { dialSocket } from '../socket-stream.js'
import type { Route } from '../types.js'
import { Counters } from './counters.js'
import { Frames } from './frames.js'
import type { CommunicatorContext } from './host.js'
import { IncomingStreams } from './incoming.js'
import { PeerLink } from './link.js'
import { LinkFaults } from './link-faults.js'
import { DedupedEventLog } from './log.js'
import { tlsTo } from './proof.js'
import { SnapshotReceiver } from './snapshot-receiver.js'
import { SnapshotSender } from './snapshot-sender.js'
import { StateClient } from './state-client.js'
import { StateServer } from './state-server.js'
import {
  type BootstrapFor,
  type ClockOffset,
  COMMUNICATOR_LIMITS,
  type CommunicatorOptions,
  type Introduction,
  type LinkFailure,
  type PeerTraffic,
} from './types.js'

/**
 * The maximum number of peers that are accepted before our log lists them as members. Far fewer
 * members are added while one node is down.
 */
const NEWCOMERS_MAX = 16

export class Communicator implements CommunicatorPort {
  readonly #host: CommunicatorContext
  readonly #links = new Map<NodeId, PeerLink>()
  readonly #incoming: IncomingStreams
  readonly #receiver: SnapshotReceiver
  readonly #asker: StateClient
  readonly #stateServer: StateServer
  /** At most one snapshot transfer per peer. A finished one stays while the peer is blocked. */
  readonly #senders = new Map<NodeId, SnapshotSender>()
  readonly #opening = new Set<NodeId>()
  /**
   * By peer: the callback of a snapshot that was requested during another transfer. It is failed
   * only when that transfer ends, or the leader would retry at every heartbeat.
   */
  readonly #nextInLine = new Map<NodeId, (end: SnapshotDelivery) => void>()
  /** Peers that have introduced themselves but are not in the membership yet, oldest first. */
  readonly #newcomers = new Map<NodeId, Introduction>()
  #uids: ReadonlyMap<NodeId, string> = new Map()
  #features: Features = NO_FEATURES
  #closed = false

  constructor(given: CommunicatorOptions) {
    const labelOf = (id: NodeId) => this.#newcomers.get(id)?.label ?? given.labelOf?.(id) ?? id
    const options = { ...given, labelOf }
    const random = seededRandom(options.seed)
    const { tls, network = { dial: dialSocket } } = options
    this.#host = {
      identity: options.identity,
      limits: { ...COMMUNICATOR_LIMITS, ...options.limits },
      members: {
        has: (id) => this.#links.has(id),
        wasRemoved: (id) => options.wasRemoved?.(id) === true,
        uidOf: (id) => this.#uidOf(id),
        features: () => this.#features,
        machines: options.machines,
      },
      counters: new Counters(),
      linkFaults: new LinkFaults(random, (id) => this.#healed(id)),
      frames: new Frames(options.identity.groupId),
      random,
      log: new DedupedEventLog(options.log),
      options,
      dial: (target, onOpen) => network.dial(target, onOpen),
      connect: ({ id, endpoint }, limits, onDial) =>
        connect(endpoint, limits, {
          network: {
            dial: (target, onOpen) => {
              const socket = network.dial(target, onOpen)
              onDial?.(socket)
              return socket
            },
          },
          ...(tls === undefined ? {} : { tls: tlsTo(options, tls, id) }),
        }),
      admit: (id, introduction) => this.#admit(id, introduction),
      residentFor: (caller) => this.#links.get(caller.nodeId)?.residentFor(caller) ?? 'unknown',
      bootstrap: options.bootstrap,
      formed: options.formed,
      readable: new Map(),
    }
    for (const [id, endpoint] of options.peers) this.#link(id, endpoint)
    this.#incoming = new IncomingStreams(this.#host, (id) => this.#links.get(id)?.greeted())
    this.#receiver = new SnapshotReceiver(this.#host)
    this.#asker = new StateClient(this.#host)
    this.#stateServer = new StateServer(this.#host)
  }

  routes(): Route[] {
    return [this.#incoming.route(), this.#receiver.route(), this.#stateServer.route()]
  }

  start(): void {
    for (const link of this.#links.values()) link.start()
  }

  /**
   * Replaces the list of the other members and their endpoints. New ones are connected, and removed
   * ones are disconnected.
   */
  setPeers(peers: ReadonlyMap<NodeId, string>): void {
    if (this.#closed) return
    for (const id of this.#newcomers.keys())
      if (peers.has(id) || this.#host.members.wasRemoved(id)) this.#newcomers.delete(id)
    for (const [id, link] of this.#links) {
      if (peers.get(id) === link.endpoint || this.#newcomers.has(id)) continue
      link.close()
      this.#links.delete(id)
    }
    for (const [id, endpoint] of peers) if (!this.#links.has(id)) this.#link(id, endpoint).start()
    this.#incoming.recheck()
  }

  send(to: NodeId, message: Uint8Array): void {
    const link = this.#links.get(to)
    if (link === undefined) this.#host.counters.droppedUnknown++
    else link.send(message)
  }

  returnsProbes(to: NodeId): boolean {
    return this.connected(to)
  }

  arriving(): ReturnType<IncomingStreams['arriving']> {
    return this.#incoming.arriving()
  }

  /** Registers a callback for each message that `send` accepted and this node then dropped. */
  watchDrops(onDropped: NonNullable<CommunicatorContext['onDropped']>): void {
    this.#host.onDropped = onDropped
  }

  /** Sends a snapshot to a peer. During another transfer to it, fails once that one has ended. */
  sendSnapshot(to: NodeId, snapshot: SnapshotMeta, done: (end: SnapshotDelivery) => void): void {
    const { linkFaults, options } = this.#host
    const endpoint = this.#links.get(to)?.endpoint
    if (this.#senders.get(to)?.over === false && !this.#nextInLine.has(to)) {
      this.#nextInLine.set(to, done)
      return
    }
    const busy = this.#senders.has(to) || this.#opening.has(to)
    if (endpoint === undefined || busy || this.#closed || linkFaults.isBlocked(to)) {
      setImmediate(() => done('undelivered'))
      return
    }
    this.#opening.add(to)
    options.openSnapshot(snapshot, (source) => {
      this.#opening.delete(to)
      if (source === null || this.#closed || linkFaults.isBlocked(to)) {
        source?.close()
        setImmediate(() => done(source === null ? 'unreadable' : 'undelivered'))
        return
      }
      const sender = new SnapshotSender(this.#host, { id: to, endpoint }, source, (end) => {
        if (!linkFaults.isBlocked(to) && this.#senders.get(to) === sender) this.#senders.delete(to)
        const next = this.#nextInLine.get(to)
        this.#nextInLine.delete(to)
        done(end)
        next?.('undelivered')
      })
      this.#senders.set(to, sender)
    })
  }

  /** Requests a part of a snapshot. The caller retries lost requests. */
  askPart(from: NodeId, snapshot: Uint8Array, part: Uint8Array): void {
    const endpoint = this.#links.get(from)?.endpoint
    if (!this.#closed && this.#host.formed) this.#asker.ask(from, endpoint, { snapshot, part })
  }

  /** Closes the stream for snapshot parts to this peer, because no more are needed for now. */
  leaveParts(from: NodeId): void {
    this.#asker.leave(from)
  }

  /** Replaces the bootstrap payload of our Hello, and sends it to every peer. */
  setBootstrap(bootstrap: BootstrapFor): void {
    this.#host.bootstrap = bootstrap
    this.announce()
  }

  /** Sends our Hello to every peer again. Call it when the Hello's content has changed. */
  announce(): void {
    for (const link of this.#links.values()) link.announce()
  }

  /** Sets the leader priority in our Hello, and sends the Hello to every peer if it changed. */
  offerToLead(priority: number | null): void {
    if (priority === (this.#host.leaderPriority ?? null)) return
    this.#host.leaderPriority = priority ?? undefined
    this.announce()
  }

  offerOf(id: NodeId): number | null {
    return this.connected(id) ? this.#incoming.offerOf(id) : null
  }

  probe(id: NodeId, times: ProbeTimes, onLost: () => void): void {
    const heard = () => this.#incoming.connectionBytes(id)
    if (!this.#host.linkFaults.isBlocked(id))
      this.#links.get(id)?.machine?.probe(times, heard, onLost)
  }

  /**
   * Records that the cluster has bootstrapped with these members and data directories. From now on
   * messages are exchanged, and only with these members.
   */
  setFormed(members: readonly Member[]): void {
    // Accept any directory for an initial member whose directory is not recorded yet. Such a member
    // may have started late, and may be leader before our log has the record.
    const known = members.filter(({ id, uid }) => uid !== '' || addedAt(id) > 1)
    this.#uids = new Map(known.map((member) => [member.id, member.uid]))
    this.#host.formed = true
    this.#incoming.recheck()
    for (const link of this.#links.values()) link.recheck()
  }

  /** Records the features that the cluster has enabled, and disconnects members that lack them. */
  setFeatures(features: Features): void {
    this.#features = features
    this.#incoming.recheck()
    for (const link of this.#links.values()) link.recheck()
  }

  /**
   * Returns the features that the peer supports, from its latest Hello. Null if no Hello has
   * arrived since startup.
   */
  readableBy(id: NodeId): Features | null {
    return this.#host.readable.get(id) ?? null
  }

  /** Blocks sending to these peers until the next call, a restart, or `ttlMs` (0: unlimited). */
  setPartition(blocked: readonly NodeId[], ttlMs = 0): void {
    this.#host.linkFaults.setPartition(blocked, ttlMs)
  }

  /**
   * Injects faults into messages written from now on, until the next call or for `ttlMs` (0:
   * unlimited).
   */
  setFaults(targets: readonly TargetFaults[], ttlMs = 0): void {
    this.#host.linkFaults.setFaults(targets, ttlMs)
  }

  faults(): FaultPlan & { readonly ttlLeftMs: number; readonly faultsTtlLeftMs: number } {
    const { plan, ttlLeftMs, faultsTtlLeftMs } = this.#host.linkFaults
    return { ...plan, ttlLeftMs, faultsTtlLeftMs }
  }

  blocked(): readonly NodeId[] {
    return this.#host.linkFaults.plan.blocked
  }

  connected(id: NodeId): boolean {
    return this.#links.get(id)?.connected === true
  }

  /** When the peer's incoming stream opened (monotonic ms), or null if it has none. */
  calledSince(id: NodeId): number | null {
    return this.#incoming.openSince(id)
  }

  /** When the peer's still unverified process first connected, or null if there is none. */
  unconfirmedSince(id: NodeId): number | null {
    return this.#links.get(id)?.unconfirmedSince ?? null
  }

  /** The peer's clock offset. Null without an open stream, or if the peer reports no time. */
  clockOf(id: NodeId): ClockOffset | null {
    return this.#links.get(id)?.clock ?? null
  }

  hasFullDisk(id: NodeId): boolean {
    return this.#incoming.conditionOf(id)?.isDiskFull === true
  }

  /** The peer's summary of its permitted client keys. Undefined without a stream or a summary. */
  clientListOf(id: NodeId): ClientListSummary | undefined {
    return this.#incoming.conditionOf(id)?.clientList
  }

  /** Why our stream to the peer fails. Null while it works, and during the first attempt. */
  failureOf(id: NodeId): LinkFailure | null {
    return this.#links.get(id)?.failure ?? null
  }

  isSendingSnapshot(id: NodeId): boolean {
    return this.#senders.has(id)
  }

  traffic(): PeerTraffic[] {
    return [...this.#links].map(([id, link]) => ({
      id,
      connected: link.connected,
      bytesSent: link.traffic.bytesSent,
      bytesReceived: this.#incoming.bytesFrom(id),
      sendsFailed: link.traffic.sendsFailed,
      disconnects: link.traffic.disconnects,
    }))
  }

  counters(): Map<string, number> {
    return this.#host.counters.asMap()
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#host.linkFaults.close()
    for (const link of this.#links.values()) link.close()
    for (const sender of this.#senders.values()) sender.close()
    this.#senders.clear()
    this.#receiver.close()
    this.#asker.close()
    this.#stateServer.close()
    this.#incoming.close()
  }

  /**
   * Returns the member's data directory uid, or undefined to accept any. A member that has not
   * joined has none, so every caller with its id is rejected, unless our log may be behind. Without
   * that exception, a node might never catch up:
   * 1. C has the entry that adds D, and is down while D joins.
   * 2. D becomes leader.
   * 3. C returns. Only D can send it the entry with D's directory.
   */
  #uidOf(id: NodeId): string | undefined {
    const uid = this.#uids.get(id)
    return uid === '' && this.#host.options.mayBeNew?.(id) === true ? undefined : uid
  }

  #admit(id: NodeId, { endpoint, label }: Introduction): void {
    const [oldest] = this.#newcomers.keys()
    if (oldest !== undefined && this.#newcomers.size >= NEWCOMERS_MAX) {
      this.#newcomers.delete(oldest)
      this.#links.get(oldest)?.close()
      this.#links.delete(oldest)
      this.#incoming.recheck()
    }
    this.#newcomers.set(id, { endpoint, label })
    this.#link(id, endpoint).start()
  }

  #link(id: NodeId, endpoint: string): PeerLink {
    const link = new PeerLink(this.#host, id, endpoint)
    this.#links.set(id, link)
    return link
  }

  #healed(id: NodeId): void {
    const silenced = this.#senders.get(id)
    if (silenced?.over === true) {
      this.#senders.delete(id)
      silenced.close()
    }
    this.#asker.healed(id)
    this.#links.get(id)?.healed()
  }
}
