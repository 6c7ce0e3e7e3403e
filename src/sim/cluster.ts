/** The nodes of a simulated cluster, independent of the protocol. */

import type { RandomState } from '../base/random.js'
import type { Core, Entry, Member } from '../consensus/contract.js'
import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import { corruptPart } from '../consensus/fault-injection/byzantine/lie-about-parts.js'
import type { Index, NodeId, RequestId } from '../consensus/ids.js'
import type { Application } from './application.js'
import type { SimByzantine } from './byzantine.js'
import { AppendedRequests } from './checkers/appended.js'
import { ClusterChecker } from './checkers/cluster.js'
import { WorkCounter } from './checkers/effort.js'
import type { ProtocolChecker } from './checkers/protocol.js'
import { VisibleStateChecker } from './checkers/shown.js'
import { check } from './checkers/violation.js'
import type { ClientApi, ClientEpochs, ReplicaReply } from './clients/client.js'
import { Connections } from './connections.js'
import { EpochKeys } from './epoch-keys.js'
import type { FaultCounts } from './faults.js'
import { drawFaulty, type FaultyNodes } from './faulty.js'
import { ledgerApplication } from './ledger-load.js'
import { Membership } from './membership.js'
import { Network, NO_LINK_FAULTS } from './network/network.js'
import { SimNode } from './node/node.js'
import type { Disturbance, NodeContext } from './node-context.js'
import type { ChangingKeys, SimProtocol } from './protocol.js'
import { STREAM, streamOf } from './streams.js'
import type { SwarmOptions } from './swarm.js'
import { readAt } from './unordered-reads.js'
import type { World } from './world.js'

/** A node's context, and the first PBFT epoch in which the node's key is valid. */
interface KeyHolder<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly since: number
  readonly context: NodeContext<M, R, O, C>
}

/** A protocol checker that does nothing, for Byzantine and replaced nodes. */
const UNSEEN = { started: () => {}, stepped: () => {}, synced: () => {}, sent: () => {} }

export class Cluster<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  /** The nodes that clients use. It is updated at once when members change. */
  readonly listed: NodeId[]
  /** All nodes of the run, including those that were added or removed during it. */
  readonly nodes: SimNode<M, R, O, C>[]
  readonly network: Network
  readonly clientApi: ClientApi
  readonly disturbance: Disturbance = {
    slowMachineMs: 0,
    slowDiskMs: 0,
    snapshotFails: 0,
    snapshotFlips: 0,
  }
  readonly notes = new Map<string, number>()
  readonly effort = new WorkCounter()
  readonly faulty: FaultyNodes
  readonly protocolChecker: ProtocolChecker<C, M, R>
  readonly quorum: (n: number) => number
  readonly membership: Membership
  readonly #swarm: SwarmOptions
  readonly #counts: FaultCounts
  /** Returns how many nodes must know the leader for the cluster to count as having one. */
  readonly #led: () => number
  /** Creates a node. `since` is the first epoch of its key. */
  readonly #newNode: (self: Member, index: number, since?: number) => SimNode<M, R, O, C>
  /** The replicas' keys, if they change during the run. */
  readonly keys: ChangingKeys<M, R, O, C> | null
  readonly #holders = new Map<SimNode<M, R, O, C>, KeyHolder<M, R, O, C>>()
  /** Old replicas, each replaced by a new replica with the same id and a new key. */
  readonly #former: SimNode<M, R, O, C>[] = []
  readonly #shown = new VisibleStateChecker()
  readonly #byId = new Map<NodeId, SimNode<M, R, O, C>>()
  readonly #lieRandom: RandomState
  readonly #byzantineById = new Map<NodeId, SimByzantine<M, R, C>>()
  readonly #sim: SimProtocol<M, R, O, C>
  readonly #connections: Connections<M, R, O, C>
  #onReply: ((reply: ReplicaReply) => void) | null = null
  steps = 0
  /** Whether a client is still waiting for this command's result. */
  isAwaited: (request: RequestId) => boolean = () => false

  constructor(
    world: World,
    counts: FaultCounts,
    swarm: SwarmOptions,
    sim: SimProtocol<M, R, O, C>,
    application: Application = ledgerApplication,
  ) {
    this.#swarm = swarm
    this.#counts = counts
    this.#sim = sim
    this.#lieRandom = streamOf(world.seed, STREAM.lies)
    this.quorum = (n) => sim.quorum(n)
    this.network = new Network(world, counts, swarm.latencyMs, NO_LINK_FAULTS, {
      mutedWindows: swarm.mutedLinkWindows,
      kept: swarm.kept.messages,
    })
    this.network.onClosed = (from, to) => this.#byId.get(to)?.disconnected(from)
    this.#connections = new Connections({
      world,
      counts,
      network: this.network,
      effort: this.effort,
      disturbance: this.disturbance,
      snapshotMs: swarm.limits?.snapshotMs ?? 0,
      nodes: this.#byId,
      peerOf: (sender, to) => this.#peerOf(sender, to),
    })
    this.protocolChecker = sim.newChecker()
    // Defer the check to the end of the event. It then runs after the restore's callback, and
    // before the driver proposes further requests.
    const checker = new ClusterChecker((id) => world.atEndOfEvent(() => this.#checkRestored(id)))
    const appended = new AppendedRequests()
    const shown = this.#shown
    const offers = new Map<NodeId, number | null>()
    const members: Member[] = []
    for (let i = 1; i <= swarm.nodes; i++) members.push({ id: `n${i}`, uid: `uid-${i}` })
    const ids = members.map(({ id }) => id)
    this.membership = new Membership([...ids])
    this.faulty = drawFaulty(world.seed, ids, sim.liarsMax?.(ids.length) ?? null, swarm)
    const { frail } = this.faulty
    // Subtract the faulty nodes from this count below, because they need not know the leader.
    const led = () =>
      sim.quorumIsLed === true ? sim.quorum(this.membership.voters.length) : swarm.nodes
    const faultyFirst = this.faulty.ids.size
    this.#led = () => led() - Math.max(faultyFirst, this.faulty.ids.size)
    const changes = swarm.memberChanges === true
    const keys = changes ? (sim.newKeys?.(ids) ?? null) : null
    this.keys = keys
    this.#newNode = (member, index, since = 0) => {
      const byzantine = this.#newByzantine(member.id)
      if (byzantine === null) this.#byzantineById.delete(member.id)
      else this.#byzantineById.set(member.id, byzantine)
      const context: NodeContext<M, R, O, C> = {
        world,
        swarm,
        sim: keys === null ? sim : { ...sim, protocol: keys.protocolSince(since) },
        application,
        // Byzantine replicas are not checked.
        checker: byzantine === null ? checker : new ClusterChecker(),
        appended: byzantine === null ? appended : new AppendedRequests(),
        // If all copies of committed entries may be lost, the exposed state may go backwards.
        shown: byzantine === null && !swarm.hopeless ? shown : null,
        protocolChecker: byzantine === null ? this.protocolChecker : (sim.onlooker ?? UNSEEN),
        byzantine,
        get mayBeRejected() {
          return byzantine !== null || keys?.keys.hasChanged(member.id) === true
        },
        uid: member.uid,
        mayRefuse: swarm.hopeless || frail?.has(member.id) === true,
        // A corrupt log may name an older snapshot, whose file was deleted.
        mayLoseSnapshots: frail?.has(member.id) ?? swarm.kinds.has('snapshot-rot'),
        answered: (id, entry, answers) => this.#answered(id, entry, answers),
        refused: (id, request) => this.#checkRefused(id, request),
        members,
        formsLog: keys !== null || members.some(({ id }) => id === member.id),
        membership: this.membership,
        disturbance: this.disturbance,
        effort: this.effort,
        offers,
        isRunning: (id) => this.#byId.get(id)?.alive === true,
        send: (from, to, bytes) => this.#connections.send(from, to, bytes),
        sendSnapshot: (from, to, file, done) =>
          this.#connections.sendSnapshot(from, to, file, done),
        requestPart: (by, from, bytes) =>
          this.#connections.carry(by, from, bytes, (node, arrived) =>
            node.receivePartRequest(by, arrived),
          ),
        sendPart: (from, to, bytes) =>
          this.#connections.carry(from, to, bytes, (node, arrived) =>
            node.receivePart(from, arrived),
          ),
        partToSend: (source, part) => {
          if (swarm.lyingSources.has(source)) return corruptPart(part, this.#lieRandom)
          if (part === null) return { part }
          return { part: byzantine?.part(part) ?? this.#connections.damaged([part])[0] ?? part }
        },
        struck: (kind) => counts.add(kind),
        stepped: (status) => {
          this.steps++
          this.membership.stepped(status)
        },
        noted: (event) => this.noted(event),
        greet: (by, greeted) => this.#connections.greet(by, greeted),
        closeConnections: (id) => {
          for (const peer of this.#byId.keys()) if (peer !== id) this.network.close(id, peer)
        },
        announce: (id) => this.#connections.announce(id),
      }
      const node = new SimNode(member.id, index, context)
      this.#holders.set(node, { since, context })
      return node
    }
    this.nodes = members.map((member, i) => this.#newNode(member, i))
    this.listed = ids
    for (const node of this.nodes) this.#byId.set(node.id, node)
    this.clientApi = {
      command: (to, request, deadlineMs, reply) => {
        const node = this.#byId.get(to)
        const stored = this.#onReply === null ? null : (node?.stored(request) ?? null)
        if (stored === null) node?.command(request, deadlineMs, reply)
        else this.#reply(to, request, stored)
      },
      read: (to, request, reply) => {
        const node = this.#byId.get(to)
        const accomplices = this.#byzantineById.has(to) ? this.#nodesOf(new Set(this.sound)) : []
        if (node === undefined) return
        const since = this.#holders.get(node)?.since ?? 0
        readAt(node, { request, accomplices }, (read) => reply(read && { ...read, since }))
      },
      ...(keys === null ? {} : { epochs: this.#epochsOf(keys) }),
      listen: (onReply) => {
        if (sim.sceptical === true) this.#onReply = onReply
      },
      query: (to, query, deadlineMs, reply) => this.#byId.get(to)?.query(query, deadlineMs, reply),
    }
  }

  get ids(): NodeId[] {
    return this.nodes.map((node) => node.id)
  }

  start(): void {
    for (const node of this.nodes) node.start()
  }

  add(id: NodeId): void {
    const node = this.#newNode({ id, uid: `uid-${id}` }, this.nodes.length)
    this.nodes.push(node)
    this.listed.push(id)
    this.#byId.set(id, node)
    node.start()
  }

  /**
   * Starts a replica with a new key and an empty disk. An existing replica with the same id keeps
   * running with its old key, and is no longer checked.
   */
  replace(self: Member, since: number, kind: BehaviourName | null): void {
    const { id } = self
    const former = this.#byId.get(id)
    const index = former === undefined ? this.nodes.length : this.nodes.indexOf(former)
    if (former !== undefined) this.#continueUnchecked(former)
    if (!this.listed.includes(id)) this.listed.push(id)
    const { ids, byzantine } = this.faulty
    if (byzantine.delete(id)) ids.delete(id)
    if (kind !== null) {
      byzantine.set(id, kind)
      ids.add(id)
    }
    this.protocolChecker.replaced?.(id, since)
    this.#shown.losesPower(id, 0)
    const node = this.#newNode(self, index, since)
    this.nodes[index] = node
    this.#byId.set(id, node)
    node.start()
  }

  remove(id: NodeId): void {
    const node = this.#byId.get(id)
    node?.putDiskBack()
    node?.retire()
    this.listed.splice(this.listed.indexOf(id), 1)
    this.faulty.ids.delete(id)
    this.faulty.byzantine.delete(id)
  }

  endFormer(): void {
    for (const node of this.#former) node.retire()
  }

  /** Restarts a replaced replica, unchecked. Only peers that lack the new key accept it. */
  #continueUnchecked(former: SimNode<M, R, O, C>): void {
    const { id } = former
    former.putDiskBack()
    former.kill('process')
    this.#former.push(former)
    const unchecked: Partial<NodeContext<M, R, O, C>> = {
      checker: new ClusterChecker(),
      appended: new AppendedRequests(),
      shown: null,
      protocolChecker: this.#sim.onlooker ?? UNSEEN,
      mayRefuse: true,
      answered: () => {},
      refused: () => {},
      greet: () => {},
      announce: () => {},
      requestPart: () => {},
      sendPart: () => {},
      send: (_, to, bytes) =>
        this.#connections.carry(
          id,
          to,
          bytes,
          (node, arrived) => node.receive(id, arrived),
          former,
        ),
    }
    Object.assign(this.#holders.get(former)?.context ?? {}, unchecked)
    former.start()
  }

  #epochsOf({ keys, epochOf }: ChangingKeys<M, R, O, C>): ClientEpochs {
    const epochAt = (id: NodeId): number => {
      const node = this.#byId.get(id)
      return node?.repliesToClients === true && node.status !== null ? epochOf(node.status) : 0
    }
    return {
      since: (replica, epoch) => keys.since(replica, epoch),
      ahead: (known) => this.listed.find((id) => epochAt(id) > known),
      after: (known, id) => {
        const epoch = epochAt(id)
        const changed = EpochKeys.changedBetween(keys, known, epoch)
        return { type: 'Epoch', epoch, replicas: EpochKeys.replicasIn(keys, epoch), changed }
      },
    }
  }

  /** Returns the new or replaced replica `to` whose key the sender accepts, and vice versa. */
  #peerOf(sender: SimNode<M, R, O, C> | undefined, to: NodeId): SimNode<M, R, O, C> | undefined {
    const node = this.#byId.get(to)
    if (this.keys === null || sender === undefined || node === undefined) return node
    const { keys } = this.keys
    const acceptsKeyOf = (by: SimNode<M, R, O, C>, one: SimNode<M, R, O, C>) =>
      keys.since(one.id, this.#epochOf(by)) === this.#holders.get(one)?.since
    const holders = [node, ...this.#former.filter(({ id }) => id === to)]
    return holders.find((one) => acceptsKeyOf(sender, one) && acceptsKeyOf(one, sender))
  }

  /** The epoch that a node knows. The operator tells a new replica the epoch of its key. */
  #epochOf(node: SimNode<M, R, O, C>): number {
    const since = this.#holders.get(node)?.since ?? 0
    const { status } = node
    return status === null ? since : Math.max(since, this.keys?.epochOf(status) ?? 0)
  }

  /** Whether all of these nodes are running and recovered, with no stalled disk. */
  isUp(ids: ReadonlySet<NodeId>): boolean {
    return this.#nodesOf(ids).every(
      ({ alive, paused, core, machine, disk }) =>
        alive && !paused && core !== null && machine !== null && !disk.faults.isHolding,
    )
  }

  noted(event: string): void {
    this.notes.set(event, (this.notes.get(event) ?? 0) + 1)
  }

  /**
   * Whether these nodes are up and agree on a leader, which is one of them or a faulty node. With
   * PBFT it is enough that a quorum agrees.
   */
  isLed(ids: ReadonlySet<NodeId>): boolean {
    if (!this.isUp(ids)) return false
    const followers = new Map<NodeId, number>()
    for (const { status } of this.#nodesOf(ids)) {
      const leader = status?.leader ?? null
      if (leader !== null) followers.set(leader, (followers.get(leader) ?? 0) + 1)
    }
    const needed = Math.min(this.#led(), ids.size)
    return [...followers].some(
      ([leader, count]) => (ids.has(leader) || this.faulty.ids.has(leader)) && count >= needed,
    )
  }

  /** Nodes that are neither faulty nor removed. */
  get sound(): NodeId[] {
    const mayRefuse = this.#swarm.memberChanges === true
    const sound = this.nodes.filter(({ id }) => !this.faulty.ids.has(id))
    return sound.filter(({ refused }) => !(mayRefuse && refused)).map(({ id }) => id)
  }

  /** The nodes that may have lost synced data, but did not refuse to start. */
  get following(): NodeId[] {
    return this.nodes
      .filter(({ id, refused }) => this.faulty.frail?.has(id) && !refused)
      .map(({ id }) => id)
  }

  get soundNode(): SimNode<M, R, O, C> | undefined {
    const [first] = this.sound
    return this.nodes.find(({ id }) => id === first)
  }

  /** Whether these nodes have no pending client requests or reads. */
  isIdle(ids: ReadonlySet<NodeId>): boolean {
    return this.#nodesOf(ids).every((node) => {
      const status = node.driver?.status()
      return status?.pendingRequests === 0 && status.pendingReads === 0
    })
  }

  /** The highest commit index and the lowest applied index of these nodes. */
  progressOf(ids: ReadonlySet<NodeId>): { readonly committed: Index; readonly applied: Index } {
    const all = this.#nodesOf(ids).map(({ status }) => status)
    return {
      committed: Math.max(...all.map((status) => status?.commitIndex ?? 0)),
      applied: Math.min(...all.map((status) => status?.appliedIndex ?? 0)),
    }
  }

  /** Whether enough of these nodes know one leader, and all have equal states. */
  isConverged(ids: ReadonlySet<NodeId>): boolean {
    return this.isLed(ids) && this.isEqual(ids)
  }

  /** Whether these nodes have applied all committed entries and have equal states. */
  isEqual(ids: ReadonlySet<NodeId>): boolean {
    const states = new Set<string>()
    const commits = new Set<number>()
    for (const { status, machine } of this.#nodesOf(ids)) {
      if (status === null || machine === null) return false
      const { commitIndex, appliedIndex, lastIndex } = status
      commits.add(commitIndex).add(appliedIndex)
      // Compare log lengths only without faulty replicas. The votes of a Byzantine replica, or of
      // one that later lost its data, can open log slots that are never committed.
      if (this.faulty.ids.size === 0) commits.add(lastIndex)
      states.add(`${machine.ledger.hash()} ${machine.fullHash()}`)
    }
    return commits.size === 1 && states.size === 1
  }

  #newByzantine(id: NodeId): SimByzantine<M, R, C> | null {
    const kind = this.faulty.byzantine.get(id)
    if (kind === undefined) return null
    const acted = () => this.#counts.add(`byzantine-${kind}`)
    const partners = new Set(this.faulty.byzantine.keys())
    return this.#sim.newByzantine?.(kind, { id, partners, acted }) ?? null
  }

  /**
   * Sends an executed entry's results to all subscribed clients, whichever node they sent their
   * requests to, as a real PBFT node does with its signed replies.
   */
  #answered(id: NodeId, entry: Entry, answers: readonly Uint8Array[]): void {
    if (this.#onReply === null) return
    entry.requests.forEach((request, i) => {
      const answer = answers[i]
      if (answer !== undefined) this.#reply(id, request, answer)
    })
  }

  #reply(id: NodeId, { session, seq }: RequestId, answer: Uint8Array): void {
    const node = this.#byId.get(id)
    if (node?.repliesToClients !== true) return
    const view = node.status?.term ?? 0
    const byzantine = this.#byzantineById.get(id)
    const sentAnswer = byzantine === undefined ? answer : byzantine.answer(answer)
    if (sentAnswer === null) return
    const since = this.#holders.get(node)?.since ?? 0
    this.#onReply?.({ replica: id, since, view, session, seq, answer: sentAnswer })
  }

  /**
   * Checks that no client still waits for a request that was rejected as already acknowledged. A
   * client acknowledges a result only after its command has completed.
   */
  #checkRefused(id: NodeId, request: RequestId): void {
    check(
      !this.isAwaited(request),
      'awaited-answer',
      () =>
        `${id}: seq ${request.seq} of session ${request.session} is acknowledged, and its client waits for the answer`,
    )
  }

  /** Checks that restoring a snapshot completed all proposed requests. Queued ones may wait. */
  #checkRestored(id: NodeId): void {
    const status = this.#byId.get(id)?.driver?.status()
    if (status === undefined) return
    check(
      status.pendingRequests <= status.queuedRequests,
      'restore-answers',
      () => `${id} restored a snapshot, and ${status.pendingRequests} requests go on to wait`,
    )
  }

  #nodesOf(ids: ReadonlySet<NodeId>): readonly SimNode<M, R, O, C>[] {
    return ids.size === this.nodes.length
      ? this.nodes
      : this.nodes.filter((node) => ids.has(node.id))
  }
}
