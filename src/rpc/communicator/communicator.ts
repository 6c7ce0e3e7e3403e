/**
 * Connects a node to its peers: one outgoing stream to each, kept open, and the service on which
 * peers reach this node. Messages arrive complete, from a verified member and in the order of their
 * stream, or not at all. The core sends again what matters.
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
import type { Host } from './host.js'
import { Incoming } from './incoming.js'
import { PeerLink } from './link.js'
import { LinkFaults } from './link-faults.js'
import { ChangeLog } from './log.js'
import { tlsTo } from './proof.js'
import { SnapshotReceiver } from './snapshot-receiver.js'
import { SnapshotSender } from './snapshot-sender.js'
import { StateAsker } from './state-asker.js'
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

/** More members than are added while one is away. */
const NEWCOMERS_MAX = 16

export class Communicator implements CommunicatorPort {
  readonly #host: Host
  readonly #links = new Map<NodeId, PeerLink>()
  readonly #incoming: Incoming
  readonly #receiver: SnapshotReceiver
  readonly #asker: StateAsker
  readonly #stateServer: StateServer
  /** One per peer, including one that is paused because the peer is blocked. */
  readonly #senders = new Map<NodeId, SnapshotSender>()
  readonly #opening = new Set<NodeId>()
  /** A follower that is elected while it sends would otherwise try again with each heartbeat. */
  readonly #nextInLine = new Map<NodeId, (end: SnapshotDelivery) => void>()
  /** Peers that have introduced themselves, and are in no list of members yet. The oldest first. */
  readonly #newcomers = new Map<NodeId, Introduction>()
  /** Data directories of the members that formed the cluster. */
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
      log: new ChangeLog(options.log),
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
    this.#incoming = new Incoming(this.#host, (id) => this.#links.get(id)?.greeted())
    this.#receiver = new SnapshotReceiver(this.#host)
    this.#asker = new StateAsker(this.#host)
    this.#stateServer = new StateServer(this.#host)
  }

  /** For the server on the peer port. */
  routes(): Route[] {
    return [this.#incoming.route(), this.#receiver.route(), this.#stateServer.route()]
  }

  /** Connects to every peer. */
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
    return this.#links.get(to)?.returnsProbes === true
  }

  arriving(): ReturnType<Incoming['arriving']> {
    return this.#incoming.arriving()
  }

  /** Reports each message that `send` took and that this node then drops. */
  watchDrops(onDropped: NonNullable<Host['onDropped']>): void {
    this.#host.onDropped = onDropped
  }

  /** Sends one snapshot at a time to each peer; a second one fails when the first has ended. */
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

  /** Requests a part of a snapshot. A lost request is repeated by the caller. */
  askPart(from: NodeId, snapshot: Uint8Array, part: Uint8Array): void {
    const endpoint = this.#links.get(from)?.endpoint
    if (!this.#closed && this.#host.formed) this.#asker.ask(from, endpoint, { snapshot, part })
  }

  /** No more parts are needed from this peer for now. */
  leaveParts(from: NodeId): void {
    this.#asker.leave(from)
  }

  /** Replaces what our Hello says about formation, and sends it to every peer. */
  setBootstrap(bootstrap: BootstrapFor): void {
    this.#host.bootstrap = bootstrap
    this.announce()
  }

  /** Sends our Hello to every peer, since it has changed. */
  announce(): void {
    for (const link of this.#links.values()) link.announce()
  }

  /** Replaces the offer in our Hello, and sends it to every peer if it has changed. */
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
   * The cluster has formed with these data directories: messages are exchanged from now on, with
   * these members only.
   */
  setFormed(members: readonly Member[]): void {
    // An initial member that started late may lead, although this node's log does not bind it yet.
    const known = members.filter(({ id, uid }) => uid !== '' || addedAt(id) > 1)
    this.#uids = new Map(known.map((member) => [member.id, member.uid]))
    this.#host.formed = true
    this.#incoming.recheck()
    for (const link of this.#links.values()) link.recheck()
  }

  /** The cluster has enabled these features: members that cannot read them are disconnected. */
  setFeatures(features: Features): void {
    this.#features = features
    this.#incoming.recheck()
    for (const link of this.#links.values()) link.recheck()
  }

  /**
   * Returns what the peer can read according to its latest Hello, or null if there was none since
   * the start.
   */
  readableBy(id: NodeId): Features | null {
    return this.#host.readable.get(id) ?? null
  }

  /**
   * Blocks sending to these peers, until the next call or for `ttlMs` (0: unlimited). Not stored.
   */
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

  /** Whether our stream to it is open. */
  connected(id: NodeId): boolean {
    return this.#links.get(id)?.connected === true
  }

  /** Since when its stream to us is open (monotonic ms), or null if it is not. */
  calledSince(id: NodeId): number | null {
    return this.#incoming.openSince(id)
  }

  /** Since when a start of it calls in vain, as it does not answer at its address. Otherwise null. */
  unconfirmedSince(id: NodeId): number | null {
    return this.#links.get(id)?.unconfirmedSince ?? null
  }

  /** By its last answer. Returns null without an open stream, or if the peer reports no time. */
  clockOf(id: NodeId): ClockOffset | null {
    return this.#links.get(id)?.clock ?? null
  }

  /** As the peer says on its open stream. */
  hasFullDisk(id: NodeId): boolean {
    return this.#incoming.conditionOf(id)?.isDiskFull === true
  }

  /** Returns undefined if the peer has no open stream, or does not report its list. */
  clientListOf(id: NodeId): ClientListSummary | undefined {
    return this.#incoming.conditionOf(id)?.clientList
  }

  /** Returns null while our stream to it works, and before the first attempt has ended. */
  failureOf(id: NodeId): LinkFailure | null {
    return this.#links.get(id)?.failure ?? null
  }

  isSendingSnapshot(id: NodeId): boolean {
    return this.#senders.has(id)
  }

  /** Counters of each peer since the start. */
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
   * A member that has not joined has no data directory, and every caller with its id is refused.
   * But this node may only lack the entry:
   * 1. C has the entry that adds D, and is down while D joins.
   * 2. D becomes leader.
   * 3. C returns. Only D could send it the entry with D's directory.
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
