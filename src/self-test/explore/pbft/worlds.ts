/**
 * PBFT's state space. A state ("world") is a row with the interned number of each correct replica.
 * Sent messages can be delivered at any later time, so they are part of their sender's state. The
 * Byzantine replica has no state, as it can send anything at any time.
 */
import { present } from '../../../base/assert.js'
import { encodePlain, renamePlain } from '../../../base/plain.js'
import { Pbft, type State } from '../../../consensus/pbft/index.js'
import { primaryOf } from '../../../consensus/pbft/quorum.js'
import { isPrimary } from '../../../consensus/pbft/state.js'
import { InternTable } from '../interned.js'
import type { MoveVisitor, SpaceStatistics, StateSpace } from '../space.js'
import { DeliverableMessages, type DeliveryGroup, type SentMessages } from './alphabet.js'
import type { PbftWorld } from './list.js'
import { normalise, normaliseSent } from './normal.js'
import { sortedBySigner } from './order.js'
import { checkReplicaPair, factsOf, type ReplicaFacts } from './promises.js'
import { TransitionCache } from './recall.js'
import { type Replica, type ReplicaEvent, Stepper } from './replica.js'
import { type NamedBatch, type PbftSetup, setupOf } from './setting.js'
import { describeReplica } from './words.js'

export type Move =
  | { readonly type: 'hear'; readonly at: number; readonly delivery: number }
  | { readonly type: 'leave'; readonly at: number }
  | { readonly type: 'ask'; readonly at: number; readonly batch: number }

interface Known {
  readonly replica: Replica
  readonly facts: ReplicaFacts
  readonly said: SentMessages
  /** Whether the replica has received a proposal. */
  readonly touched: boolean
  readonly leaves: boolean
  readonly proposes: boolean
  readonly renamed: number[]
}

/** A move and its result. `next` is the replica's new state number, or 0 after a violation. */
interface Effective {
  readonly move: Move
  readonly second: boolean
  readonly next: number
  readonly broken: string | null
}

const NODES = 2 ** 26

export class PbftWorlds implements StateSpace<Move> {
  readonly width: number
  readonly #setting: PbftSetup
  readonly #honest: readonly number[]
  readonly #shared: ReadonlySet<object>
  readonly #stepper: Stepper
  readonly #alphabet: DeliverableMessages
  readonly #nodes = new InternTable<Known>()
  readonly #effects = new Map<number, readonly Effective[]>()
  readonly #judged = new Map<number, string | null>()
  readonly #recall = new TransitionCache()
  readonly #renamings: readonly (readonly number[])[]
  readonly #next: Int32Array
  readonly #trial: Int32Array
  #steps = 0

  constructor(world: PbftWorld, options: { readonly symmetry?: boolean } = {}) {
    this.#setting = setupOf(world)
    const { ids, byzantine, views, options: tuning, batches } = this.#setting
    this.#honest = [...ids.keys()].filter((place) => place !== byzantine)
    this.width = this.#honest.length
    this.#shared = new Set<object>([tuning, ...batches.flatMap(({ batch }) => batch ?? [])])
    this.#stepper = new Stepper(this.#setting, this.#shared)
    this.#alphabet = new DeliverableMessages(this.#setting)
    const primaries = [...Array(views).keys()].map((view) => ids.indexOf(primaryOf(ids, view)))
    const changed = this.#setting.change?.replica
    const alike = this.#honest.filter(
      (place) => !primaries.includes(place) && ids[place] !== changed,
    )
    this.#renamings = options.symmetry === false ? [] : renamingsOf(ids.length, alike)
    this.#next = new Int32Array(this.width)
    this.#trial = new Int32Array(this.width)
  }

  get tables(): SpaceStatistics {
    return {
      nodes: this.#nodes.size,
      flights: this.#alphabet.size,
      coreSteps: this.#steps,
      cut: 0,
    }
  }

  initial(): Int32Array {
    return Int32Array.from(this.#honest, (place) => this.#intern(this.#stepper.first(place)))
  }

  moves(world: Int32Array, onMove: MoveVisitor<Move>): void {
    const said: SentMessages[] = this.#setting.ids.map(() => new Map())
    let untouched = true
    for (const [i, place] of this.#honest.entries()) {
      const known = this.#known(world[i])
      said[place] = known.said
      untouched &&= !known.touched
    }
    for (const [i, place] of this.#honest.entries()) {
      const number = world[i] ?? 0
      for (const one of this.#ownMoves(number)) this.#make(world, i, one, untouched, onMove)
      for (const group of this.#alphabet.groupsFor(place, said))
        for (const one of this.#heard(number, group)) this.#make(world, i, one, untouched, onMove)
    }
  }

  /** Reports one move. Batches A and B are symmetric, so B is skipped until the first proposal. */
  #make(
    world: Int32Array,
    i: number,
    { move, second, next, broken }: Effective,
    untouched: boolean,
    onMove: MoveVisitor<Move>,
  ): void {
    if (second && untouched) return
    this.#next.set(world)
    if (broken !== null) return onMove(move, this.#next, broken)
    this.#next[i] = next
    onMove(move, this.#next, this.#judge(this.#next, i))
  }

  #judge(world: Int32Array, i: number): string | null {
    const mine = world[i] ?? 0
    for (const other of world) {
      const broken = this.#judgePair(mine, other) ?? this.#judgePair(other, mine)
      if (broken !== null) return broken
    }
    return null
  }

  #judgePair(a: number, b: number): string | null {
    const key = a * NODES + b
    const known = this.#judged.get(key)
    if (known !== undefined) return known
    const verdict = checkReplicaPair(this.#known(a).facts, this.#known(b).facts)
    this.#judged.set(key, verdict)
    return verdict
  }

  /** Returns the moves of a replica that need no message: a timeout, or a client's request. */
  #ownMoves(number: number): readonly Effective[] {
    const key = -number
    const known = this.#effects.get(key)
    if (known !== undefined) return known
    const { replica, leaves, proposes } = this.#known(number)
    const { at } = replica
    const made: Effective[] = []
    if (leaves) made.push(this.#take(number, { type: 'leave' }, { type: 'leave', at }, false))
    if (proposes)
      for (const [i, named] of this.#setting.batches.entries())
        made.push(this.#take(number, { type: 'ask', named }, { type: 'ask', at, batch: i }, i > 0))
    this.#effects.set(key, made)
    return made
  }

  /** Returns the deliveries of a group that change the replica's state or cause a violation. */
  #heard(number: number, group: DeliveryGroup): readonly Effective[] {
    const key = number * NODES + group.number + 1
    const known = this.#effects.get(key)
    if (known !== undefined) return known
    const { at } = this.#known(number).replica
    const made: Effective[] = []
    const seen = new Set<number>()
    for (const { number: delivery, from, messages, second } of group.deliveries) {
      const move: Move = { type: 'hear', at, delivery }
      const recalled = this.#recall.next(number, delivery)
      const one =
        recalled === 0
          ? this.#take(number, { type: 'hear', from, messages }, move, second)
          : { move, second, next: recalled, broken: null }
      if (one.broken === null) this.#recall.keep(number, delivery, one.next)
      if (one.broken === null && (one.next === number || seen.has(one.next))) continue
      seen.add(one.next)
      made.push(one)
    }
    this.#effects.set(key, made)
    return made
  }

  #take(number: number, event: ReplicaEvent, move: Move, second: boolean): Effective {
    this.#steps++
    const before = this.#known(number).replica
    const { replica, broken } = this.#stepper.take(before, event)
    if (replica === before) return { move, second, next: number, broken }
    return { move, second, next: replica === null ? 0 : this.#intern(replica), broken }
  }

  #intern(replica: Replica): number {
    const { at, core, said, entered } = replica
    const sent = new Map([...said].map(([key, m]) => [key, this.#alphabet.numberOf(m)]))
    const text = encodePlain([at, core.state, sent, entered], this.#shared)
    return this.#nodes.number(text, () => this.#describe(replica, sent))
  }

  #describe(replica: Replica, said: SentMessages): Known {
    const { state } = replica.core
    const { views, indices } = this.#setting
    return {
      replica,
      facts: factsOf(replica, this.#setting),
      said,
      touched: state.slots.size > 0,
      leaves: state.view + 1 < views,
      proposes: isPrimary(state) && state.primary !== null && state.primary.lastProposed < indices,
      renamed: [],
    }
  }

  #known(number: number | undefined): Known {
    return this.#nodes.at(number ?? 0)
  }

  /**
   * Writes the smallest row among all permutations of the replicas that lead no view. Those are
   * interchangeable, as `Worlds.canonical` in ../worlds.ts explains.
   */
  canonical(world: Int32Array, into: Int32Array): void {
    into.set(world)
    for (const [i, to] of this.#renamings.entries()) {
      for (const [j, place] of this.#honest.entries()) {
        const target = this.#honest.indexOf(present(to[place]))
        this.#trial[target] = this.#renamed(world[j] ?? 0, i, to)
      }
      if (isLess(this.#trial, into)) into.set(this.#trial)
    }
  }

  #renamed(number: number, renaming: number, to: readonly number[]): number {
    const { replica, renamed } = this.#known(number)
    const before = renamed[renaming]
    if (before !== undefined) return before
    const { ids } = this.#setting
    const names = new Map(ids.map((id, place) => [id, present(ids[present(to[place])])]))
    const move = <T>(value: T): T =>
      sortedBySigner(renamePlain(value, this.#shared, names), this.#shared)
    const { at, core, said, entered } = replica
    const { replicas, configuration } = core.state
    // The list of replicas stays the same, as it determines the primaries.
    const state: State = { ...move(core.state), replicas, configuration }
    const sent = new Map(move(said))
    normalise(state, this.#setting)
    normaliseSent(sent, this.#setting)
    const after = this.#intern({
      at: present(to[at]),
      core: new Pbft(state),
      said: sent,
      entered,
    })
    renamed[renaming] = after
    return after
  }

  describeMove(move: Move): string {
    const id = present(this.#setting.ids[move.at])
    switch (move.type) {
      case 'leave':
        return `${id} has waited long enough`
      case 'ask':
        return `${id} is asked for ${present<NamedBatch>(this.#setting.batches[move.batch]).name}`
      case 'hear':
        return `${id} <- ${this.#alphabet.describe(this.#alphabet.delivery(move.delivery))}`
    }
  }

  describeStep(move: Move, next: Int32Array): string {
    const number = next[this.#honest.indexOf(move.at)]
    return `${this.describeMove(move)}; ${describeReplica(this.#setting, this.#known(number).replica)}`
  }
}

function isLess(a: Int32Array, b: Int32Array): boolean {
  for (let i = 0; i < a.length; i++) {
    const [x, y] = [a[i] ?? 0, b[i] ?? 0]
    if (x !== y) return x < y
  }
  return false
}

/** Returns all permutations of the `alike` positions but the identity. The rest stay fixed. */
function renamingsOf(count: number, alike: readonly number[]): number[][] {
  let orders: number[][] = [[]]
  for (const _ of alike)
    orders = orders.flatMap((start) =>
      alike.filter((place) => !start.includes(place)).map((place) => [...start, place]),
    )
  return orders
    .map((order) => [...Array(count).keys()].map((place) => order[alike.indexOf(place)] ?? place))
    .filter((to) => to.some((place, i) => place !== i))
}
