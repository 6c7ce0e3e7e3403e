/**
 * Simulates an operator who changes PBFT's replicas. Submits a change with Q signatures, some from
 * Byzantine replicas, and starts the new replica on an empty disk once its epoch has begun. The
 * replaced replica keeps running. Each epoch has at most f Byzantine replicas, but a new replica
 * can be Byzantine if f grows or a Byzantine one has left.
 */
import { chance, nextInt, pick, type RandomState, shuffled } from '../base/random.js'
import type { Core, Request } from '../consensus/contract.js'
import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import type { Index, NodeId } from '../consensus/ids.js'
import { type ChangeKind, type KeyChange, kindOf, uidOfKey } from '../consensus/key-change.js'
import { faultsMax } from '../consensus/pbft/quorum.js'
import { check } from './checkers/violation.js'
import type { Cluster } from './cluster.js'
import { EpochKeys, keyChangeRequest } from './epoch-keys.js'
import type { SimNode } from './node/node.js'
import type { ChangingKeys } from './protocol.js'
import { STREAM, streamOf } from './streams.js'
import { exponential, type World } from './world.js'

/** Mean interval at which the operator polls the cluster (ms). */
const PAUSE_MS = 500
/** Delay before an incomplete change is submitted again (ms). */
const AGAIN_MS = 3_000
const CHANGES_MAX = 8
/** Share of the key changes for which a Byzantine replica also proposes a forged change. */
const FORGED_SHARE = 0.3
const BYZANTINE_SHARE = 0.5
/** Share of the runs that resize the cluster, and of their changes that add or remove a replica. */
const RESIZING_SHARE = 0.2
const RESIZE_SHARE = 0.85
/** Probability that resizing reverses direction, from growing to shrinking or back. */
const TURN_SHARE = 0.2
/** Share of the added replicas that reuse the name of a removed replica. */
const FORMER_NAME_SHARE = 0.5
const REPLICAS_MIN = 4
const REPLICAS_MAX = 7

const NOTES = { replace: 'key-changed', add: 'replica-added', remove: 'replica-removed' } as const

export class KeyOperator<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly #world: World
  readonly #cluster: Cluster<M, R, O, C>
  readonly #keys: ChangingKeys<M, R, O, C>
  readonly #random: RandomState
  #change: KeyChange | null = null
  /** The last epoch that has begun. Remembered because only the replaced replica may know it. */
  #epoch = 0
  #orderedMs = 0
  /** For each new replica, the index of the change that admitted it. */
  readonly #admittedAt = new Map<NodeId, Index>()
  /** Behaviours of Byzantine replicas that were replaced or removed, for new replicas to reuse. */
  readonly #behaviours: BehaviourName[] = []
  readonly #resizes: boolean
  #grows = true
  #begins = true

  constructor(world: World, cluster: Cluster<M, R, O, C>, keys: ChangingKeys<M, R, O, C>) {
    this.#world = world
    this.#cluster = cluster
    this.#keys = keys
    this.#random = streamOf(world.seed, STREAM.members)
    this.#resizes = chance(streamOf(world.seed, STREAM.members, 1), RESIZING_SHARE)
  }

  start(): void {
    this.#world.after(exponential(this.#random, PAUSE_MS), () => {
      this.#look()
      this.start()
    })
  }

  /** Starts no further changes but completes the current one. Stops the replaced replicas. */
  finish(): void {
    this.#begins = false
    this.#cluster.endFormer()
  }

  /**
   * Whether no change is pending, and each new replica has the state that its epoch began with.
   * Until then the new replica counts as faulty, so no other may be stopped. An older state is not
   * enough, as this could happen:
   * 1. n1 is faulty and n4 cut off. n1, n2 and n3 execute up to 24, where n1 is replaced.
   * 2. The new n1 fetches a snapshot at 19, and n2 stops.
   * 3. Only n3 has the state. It cannot prove the batches for which n1 sent invalid signatures.
   */
  get isSettled(): boolean {
    if (this.#change !== null) return false
    const hasState = ({ id, status }: SimNode<M, R, O, C>): boolean =>
      (status?.appliedIndex ?? 0) >= (this.#admittedAt.get(id) ?? 1)
    return this.#epoch === 0 || this.#sound.every(hasState)
  }

  get #sound(): SimNode<M, R, O, C>[] {
    const { nodes, sound } = this.#cluster
    return nodes.filter(({ id }) => sound.includes(id))
  }

  /** Returns -1 for a node that is down. */
  #epochOf({ status }: SimNode<M, R, O, C>): number {
    return status === null ? -1 : this.#keys.epochOf(status)
  }

  /** Whether the node is in this epoch, and would be after a restart. */
  #hasStored(node: SimNode<M, R, O, C>, epoch: number): boolean {
    if (node.core === null || this.#epochOf(node) !== epoch) return false
    return this.#keys.isEpochDurable?.(node.core) !== false
  }

  #look(): void {
    const change = this.#change
    const epoch = Math.max(this.#epoch, ...this.#sound.map((node) => this.#epochOf(node)))
    if (change === null) {
      if (this.#begins && epoch < CHANGES_MAX) this.#begin(epoch)
    } else if (epoch >= change.epoch) this.#complete(change)
    else if (this.#world.now >= this.#orderedMs + AGAIN_MS) this.#order(change)
  }

  /**
   * Returns the replicas that may be replaced. A replaced correct replica counts as faulty until
   * its successor has the state. So if f are already faulty, only a faulty replica may be replaced.
   * This prevents the following failure:
   * 1. n3 is faulty and n4 cut off. n1, n2 and n3 sign a state.
   * 2. n1 is replaced. Of the correct replicas only n2 has the state, and cannot prove it to
   *    others.
   */
  #replaceable(replicas: readonly NodeId[]): readonly NodeId[] {
    const { faulty } = this.#cluster
    return faulty.ids.size < faultsMax(replicas.length) ? replicas : [...faulty.ids]
  }

  /** If the removal would leave more than f faulty replicas, only a faulty one may be removed. */
  #removable(replicas: readonly NodeId[]): readonly NodeId[] {
    const { faulty } = this.#cluster
    return faulty.ids.size <= faultsMax(replicas.length - 1) ? replicas : [...faulty.ids]
  }

  #draw(replicas: readonly NodeId[]): { readonly kind: ChangeKind; readonly replica: NodeId } {
    const r = this.#random
    if (!this.#resizes || !chance(r, RESIZE_SHARE))
      return { kind: 'replace', replica: pick(r, this.#replaceable(replicas)) }
    if (chance(r, TURN_SHARE)) this.#grows = !this.#grows
    if (replicas.length <= REPLICAS_MIN) this.#grows = true
    if (replicas.length >= REPLICAS_MAX) this.#grows = false
    if (!this.#grows) return { kind: 'remove', replica: pick(r, this.#removable(replicas)) }
    const { ids, faulty } = this.#cluster
    const former = ids.find((id) => !replicas.includes(id) && faulty.frail?.has(id) !== true)
    const isReused = former !== undefined && chance(r, FORMER_NAME_SHARE)
    return { kind: 'add', replica: isReused ? former : `n${ids.length + 1}` }
  }

  #begin(epoch: number): void {
    const r = this.#random
    const { faulty, quorum } = this.#cluster
    const replicas = EpochKeys.replicasIn(this.#keys.keys, epoch)
    const { kind, replica } = this.#draw(replicas)
    const others = this.#sound.filter(({ id }) => id !== replica)
    // Wait until the other correct replicas have stored this epoch. A replica that is behind, even
    // if only after a crash, needs peers whose keys it knows.
    if (!others.every((node) => this.#hasStored(node, epoch))) return
    const signers = shuffled(
      r,
      replicas.filter((id) => id !== replica),
    ).slice(0, quorum(replicas.length))
    const change = this.#keys.keys.change(replica, epoch + 1, signers, kind)
    this.#world.tell(() => `operator: ${kind} ${replica}, signed by ${signers.join()}`)
    this.#change = change
    this.#order(change)
    const byzantine = new Set(faulty.byzantine.keys())
    if (byzantine.size === 0 || !chance(r, FORGED_SHARE)) return
    const forged = this.#request(this.#keys.keys.forged(change, byzantine))
    this.#submit(forged, byzantine)
    this.#cluster.noted('key-change-forged')
  }

  #order(change: KeyChange): void {
    this.#orderedMs = this.#world.now
    this.#submit(this.#request(change), new Set(this.#cluster.sound))
  }

  #request(change: KeyChange): Request {
    return keyChangeRequest(change, nextInt(this.#random, 1, 0x7fffffff))
  }

  /** Submits the request to a random running replica among `to`. */
  #submit(request: Request, to: ReadonlySet<NodeId>): void {
    const running = this.#cluster.nodes.filter(({ id, driver }) => to.has(id) && driver !== null)
    if (running.length === 0) return
    const { driver } = pick(this.#random, running)
    driver?.submit(request, { deadline: Number.POSITIVE_INFINITY }, () => {})
  }

  #complete(change: KeyChange): void {
    const { replica, epoch, publicKey } = change
    const replicas = EpochKeys.replicasIn(this.#keys.keys, epoch)
    const isRemoved = kindOf(change) === 'remove'
    const uid = isRemoved ? undefined : uidOfKey(publicKey)
    for (const node of this.#sound) {
      if (this.#epochOf(node) < epoch) continue
      const { members = [], voters = [] } = node.status?.configuration ?? {}
      const member = members.find(({ id }) => id === replica)
      check(member?.uid === uid, 'key-change', () => `${node.id} knows another key of ${replica}`)
      check(voters.join() === replicas.join(), 'key-change', () => `${node.id} counts ${voters}`)
      if (node.core !== null) this.#admittedAt.set(replica, this.#keys.beganAt?.(node.core) ?? 1)
    }
    // Remember that the epoch has begun, in case every replica that knows it fails.
    this.#epoch = epoch
    if (isRemoved && !this.#isRemovalKnown(replicas, epoch)) return
    const behaviour = this.#nextBehaviour(change, replicas.length)
    if (uid === undefined) this.#cluster.remove(replica)
    else this.#cluster.replace({ id: replica, uid }, epoch, behaviour)
    this.#cluster.membership.changeTo(replicas)
    const note = NOTES[kindOf(change)]
    this.#cluster.noted(behaviour === null ? note : `${note}-to-byzantine`)
    this.#change = null
    if (!this.#begins) this.#cluster.endFormer()
  }

  /**
   * Whether f+1 replicas report the removal, which stops the removed replica. Faulty replicas are
   * assumed to report it at once.
   */
  #isRemovalKnown(replicas: readonly NodeId[], epoch: number): boolean {
    const { nodes, faulty } = this.#cluster
    const sayIt = nodes.filter(
      (node) =>
        replicas.includes(node.id) && (faulty.ids.has(node.id) || this.#hasStored(node, epoch)),
    )
    return sayIt.length > faultsMax(replicas.length)
  }

  /** Draws the new replica's Byzantine behaviour, or null. `n` is the number of replicas. */
  #nextBehaviour(change: KeyChange, n: number): BehaviourName | null {
    const { replica } = change
    const { ids, byzantine, frail } = this.#cluster.faulty
    const former = byzantine.get(replica)
    if (former !== undefined) this.#behaviours.push(former)
    if (kindOf(change) === 'remove' || frail?.has(replica) === true) return null
    const others = ids.size - (ids.has(replica) ? 1 : 0)
    if (!chance(this.#random, BYZANTINE_SHARE) || others >= faultsMax(n)) return null
    const [another = null] = kindOf(change) === 'add' ? byzantine.values() : []
    return this.#behaviours.pop() ?? another
  }
}
