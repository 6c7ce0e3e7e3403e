/**
 * Changes the keys of PBFT replicas like an operator: orders a change with Q signatures, some of
 * them of Byzantine replicas, and starts a new replica on an empty disk when its epoch has begun.
 * The holder of the former key continues. The number of Byzantine replicas stays within f, but a
 * new one can be Byzantine where a former one was replaced by a correct one.
 */
import { chance, nextInt, pick, type RandomState, shuffled } from '../base/random.js'
import type { Core, Request } from '../consensus/contract.js'
import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../consensus/ids.js'
import { type KeyChange, uidOfKey } from '../consensus/key-change.js'
import { faultsMax } from '../consensus/pbft/quorum.js'
import { check } from './checkers/violation.js'
import type { Cluster } from './cluster.js'
import { keyChangeRequest } from './epoch-keys.js'
import type { SimNode } from './node/node.js'
import type { ChangingKeys } from './protocol.js'
import { STREAM, streamOf } from './streams.js'
import { exponential, type World } from './world.js'

/** Mean interval of its checks (ms). */
const PAUSE_MS = 500
/** Time after which it orders a change again (ms). */
const AGAIN_MS = 3_000
const CHANGES_MAX = 8
/** Share of the changes for which a Byzantine replica also proposes a forged one. */
const FORGED_SHARE = 0.3
const BYZANTINE_SHARE = 0.5

export class KeyOperator<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly #world: World
  readonly #cluster: Cluster<M, R, O, C>
  readonly #keys: ChangingKeys<M, R, O, C>
  readonly #random: RandomState
  /** The change that is not complete yet. */
  #change: KeyChange | null = null
  /** The last epoch that has begun. Perhaps only the replica that was replaced knew it. */
  #epoch = 0
  #orderedMs = 0
  /** Of Byzantine replicas that were replaced by correct ones. */
  readonly #behaviours: BehaviourName[] = []
  #begins = true

  constructor(world: World, cluster: Cluster<M, R, O, C>, keys: ChangingKeys<M, R, O, C>) {
    this.#world = world
    this.#cluster = cluster
    this.#keys = keys
    this.#random = streamOf(world.seed, STREAM.members)
  }

  start(): void {
    this.#world.after(exponential(this.#random, PAUSE_MS), () => {
      this.#look()
      this.start()
    })
  }

  /** From now on it only completes a change. The holders of former keys end. */
  finish(): void {
    this.#begins = false
    this.#cluster.endFormer()
  }

  get isSettled(): boolean {
    return this.#change === null
  }

  get #sound(): SimNode<M, R, O, C>[] {
    const { nodes, sound } = this.#cluster
    return nodes.filter(({ id }) => sound.includes(id))
  }

  /** Returns -1 for a node that is down. */
  #epochOf({ status }: SimNode<M, R, O, C>): number {
    return status === null ? -1 : this.#keys.epochOf(status)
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
   * A correct replica that is replaced counts as faulty until the new one has its state. Where f are
   * faulty already, only one of those may be replaced:
   * 1. n3 is faulty and n4 cut off. n1, n2 and n3 sign a state.
   * 2. n1 is replaced. Of the correct replicas only n2 has the state, and cannot prove it to others.
   */
  get #replaceable(): readonly NodeId[] {
    const { ids, faulty } = this.#cluster
    return faulty.ids.size < faultsMax(ids.length) ? ids : [...faulty.ids]
  }

  #begin(epoch: number): void {
    const r = this.#random
    const { ids, faulty, quorum } = this.#cluster
    const replica = pick(r, this.#replaceable)
    const others = this.#sound.filter(({ id }) => id !== replica)
    // A replica that is an epoch behind needs peers whose keys it knows.
    if (others.some((node) => this.#epochOf(node) !== epoch)) return
    const signers = shuffled(
      r,
      ids.filter((id) => id !== replica),
    ).slice(0, quorum(ids.length))
    const change = this.#keys.keys.change(replica, epoch + 1, signers)
    this.#world.tell(() => `operator: a new key for ${replica}, signed by ${signers.join()}`)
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

  /** Sends the request to one of these replicas that is running. */
  #submit(request: Request, to: ReadonlySet<NodeId>): void {
    const running = this.#cluster.nodes.filter(({ id, driver }) => to.has(id) && driver !== null)
    if (running.length === 0) return
    const { driver } = pick(this.#random, running)
    driver?.submit(request, { deadline: Number.POSITIVE_INFINITY }, () => {})
  }

  #complete({ replica, epoch, publicKey }: KeyChange): void {
    const uid = uidOfKey(publicKey)
    for (const node of this.#sound) {
      if (this.#epochOf(node) < epoch) continue
      const member = node.status?.configuration.members.find(({ id }) => id === replica)
      check(member?.uid === uid, 'key-change', () => `${node.id} knows another key of ${replica}`)
    }
    const kind = this.#nextBehaviour(replica)
    this.#cluster.replace({ id: replica, uid }, epoch, kind)
    this.#cluster.noted(kind === null ? 'key-changed' : 'key-changed-to-byzantine')
    this.#change = null
    this.#epoch = epoch
    if (!this.#begins) this.#cluster.endFormer()
  }

  /** Returns null for a correct replica. */
  #nextBehaviour(replica: NodeId): BehaviourName | null {
    const { byzantine, frail } = this.#cluster.faulty
    const former = byzantine.get(replica)
    if (former !== undefined) this.#behaviours.push(former)
    if (frail?.has(replica) === true || !chance(this.#random, BYZANTINE_SHARE)) return null
    return this.#behaviours.pop() ?? null
  }
}
