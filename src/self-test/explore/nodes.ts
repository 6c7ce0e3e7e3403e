/**
 * Interns node states, each with its core, disk and held messages. A step depends only on the node
 * and its input, so the real core executes it once and the result is memoised. A search of millions
 * of cluster states then only looks up numbers.
 */
import { present } from '../../base/assert.js'
import { encodePlain, renamePlain } from '../../base/plain.js'
import type { Core } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { ProtocolAdapter } from './adapter.js'
import { InternTable } from './interned.js'
import { type MessageInFlight, type NodeEvent, type NodeSetup, WorldNode } from './world-node.js'

export interface NodeTransition {
  /** The interned number of the node's new state, or 0 after a violation. */
  readonly node: number
  readonly sent: readonly number[]
  readonly broken: string | null
}

interface Known<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G> {
  readonly node: WorldNode<M, R, O, C, F, G>
  readonly facts: F
  readonly factsNumber: number
  /** The timers that may fire. */
  readonly timers: readonly number[]
  readonly proposes: boolean
  readonly unsynced: number
  /** Caches this node state's number under each permutation of the node names. */
  readonly renamed: number[]
  /** Caches the steps from this state, by the event's number (`codeOf`). */
  readonly steps: Map<number, NodeTransition>
}

const NONE_SHARED: ReadonlySet<object> = new Set()

export class NodeStateTable<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G> {
  readonly #adapter: ProtocolAdapter<M, R, O, C, F, G>
  readonly #setting: NodeSetup<M, R, O, C, F, G>
  readonly #nodes = new InternTable<Known<M, R, O, C, F, G>>()
  readonly #flights = new InternTable<MessageInFlight<M> & { readonly renamed: number[] }>()
  readonly #facts = new InternTable<F>()
  #steps = 0
  readonly #renamings: readonly (readonly number[])[]

  constructor(
    adapter: ProtocolAdapter<M, R, O, C, F, G>,
    given: { readonly promises: boolean; readonly renamings: readonly (readonly number[])[] },
  ) {
    this.#adapter = adapter
    this.#setting = { adapter, promises: given.promises }
    this.#renamings = given.renamings
  }

  get size(): number {
    return this.#nodes.size
  }

  get flights(): number {
    return this.#flights.size
  }

  get steps(): number {
    return this.#steps
  }

  node(number: number): Known<M, R, O, C, F, G> {
    return this.#nodes.at(number)
  }

  flight(number: number): MessageInFlight<M> {
    return this.#flights.at(number)
  }

  /** Returns the interned state of each member right after the cluster's bootstrap. */
  initial(): number[] {
    const { members, bootstrap, compact } = this.#adapter
    return members.map((id, at) => {
      const disk = [{ batch: 0, records: compact(id, [bootstrap]) }]
      const node = new WorldNode(this.#setting, at, disk)
      node.start()
      return this.#intern(node)
    })
  }

  step(node: number, event: NodeEvent): NodeTransition {
    const { node: before, steps } = this.#nodes.at(node)
    const code = codeOf(event)
    const known = steps.get(code)
    if (known !== undefined) return known
    const flight = event.type === 'deliver' ? this.#flights.at(event.flight) : null
    const { node: after, sent, broken } = before.after(event, flight)
    const step = {
      node: broken === null ? this.#intern(after) : 0,
      sent: sent.map((one) => this.#launch(one)),
      broken,
    }
    steps.set(code, step)
    this.#steps++
    return step
  }

  /** Whether this node state has been interned under every permutation of the node names. */
  isNodeRenamed(number: number): boolean {
    return this.#nodes.at(number).renamed.length === this.#renamings.length
  }

  isFlightRenamed(number: number): boolean {
    return this.#flights.at(number).renamed.length === this.#renamings.length
  }

  renamedNode(number: number, renaming: number): number {
    const known = this.#nodes.at(number)
    const before = known.renamed[renaming]
    if (before !== undefined) return before
    const to = present(this.#renamings[renaming])
    const move = <T>(value: T): T => renamePlain(value, this.#adapter.shared, this.#names(to))
    const renamed = this.#intern(known.node.renamed(present(to[known.node.at]), move))
    known.renamed[renaming] = renamed
    return renamed
  }

  renamedFlight(number: number, renaming: number): number {
    const flight = this.#flights.at(number)
    const before = flight.renamed[renaming]
    if (before !== undefined) return before
    const to = present(this.#renamings[renaming])
    const message = renamePlain(flight.message, this.#adapter.shared, this.#names(to))
    const renamed = this.#launch({
      from: present(to[flight.from]),
      to: present(to[flight.to]),
      message,
    })
    flight.renamed[renaming] = renamed
    return renamed
  }

  #names(to: readonly number[]): ReadonlyMap<NodeId, NodeId> {
    const { members } = this.#adapter
    return new Map(members.map((id, at) => [id, present(members[present(to[at])])]))
  }

  /** Normalizes the node's state and returns its interned number. */
  #intern(node: WorldNode<M, R, O, C, F, G>): number {
    node.normalise()
    const { at, starts, disk, unsynced, held, reads, core } = node
    const state = this.#adapter.stateOf(core)
    const text = encodePlain([at, starts, disk, unsynced, held, reads, state], this.#adapter.shared)
    return this.#nodes.number(text, () => this.#known(node))
  }

  #known(node: WorldNode<M, R, O, C, F, G>): Known<M, R, O, C, F, G> {
    const { timers } = this.#adapter
    const facts = this.#adapter.factsOf(node.core, node.records, node.reads)
    return {
      node,
      facts,
      factsNumber: this.#facts.number(encodePlain(facts, NONE_SHARED), () => facts),
      timers: [...timers.keys()].filter((i) => timers[i]?.enabled(node.core) === true),
      proposes: this.#adapter.mayPropose(node.core),
      unsynced: node.unsynced.length,
      renamed: [],
      steps: new Map(),
    }
  }

  #launch(flight: MessageInFlight<M>): number {
    const { from, to, message } = flight
    const text = `${from}>${to} ${encodePlain(message, this.#adapter.shared)}`
    return this.#flights.number(text, () => ({ ...flight, renamed: [] }))
  }
}

/** Returns a small number for each event: below 64 for local events, above for deliveries. */
function codeOf(event: NodeEvent): number {
  switch (event.type) {
    case 'timer':
      return event.timer
    case 'read':
      return 16
    case 'propose':
      return 16 + event.seq
    case 'sync':
      return 32 + event.count
    case 'crash':
      return 48 + event.keep
    case 'deliver':
      return 64 + event.flight
  }
}
