/** A node in the model checker: the real core, its disk, and the messages that wait for a sync. */
import { AssertionError, present } from '../../base/assert.js'
import { clonePlain, encodePlain } from '../../base/plain.js'
import type { Core, Effect, Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { type Batch, CoreNode, type OtherEffect } from '../cores/node.js'
import { NOW_MS, type ProtocolAdapter, type ReadState } from './adapter.js'

/** A message in flight. Nodes are given by their position. */
export interface MessageInFlight<M> {
  readonly from: number
  readonly to: number
  readonly message: M
}

export type NodeEvent =
  | { readonly type: 'deliver'; readonly flight: number }
  | { readonly type: 'timer'; readonly timer: number }
  | { readonly type: 'propose'; readonly seq: number }
  | { readonly type: 'read' }
  /** Syncs this number of batches, oldest first. */
  | { readonly type: 'sync'; readonly count: number }
  /** The node crashes and restarts. The oldest `keep` unsynced batches survive on disk. */
  | { readonly type: 'crash'; readonly keep: number }

export interface NodeSetup<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G> {
  readonly adapter: ProtocolAdapter<M, R, O, C, F, G>
  /** Whether to check that votes and entries are on disk before a message vouches for them. */
  readonly promises: boolean
}

export interface NodeStepResult<N, M> {
  readonly node: N
  readonly sent: readonly MessageInFlight<M>[]
  /** The first violation, or null. */
  readonly broken: string | null
}

export class WorldNode<
  M extends { readonly type: string },
  R,
  O,
  C extends Core<M, R>,
  F,
  G,
> extends CoreNode<M, R, C> {
  readonly at: number
  /** The state of each client read at this node, by the read's number. */
  reads: readonly ReadState[] = []
  readonly #setting: NodeSetup<M, R, O, C, F, G>
  #sent: MessageInFlight<M>[] = []
  #broken: string | null = null

  constructor(setting: NodeSetup<M, R, O, C, F, G>, at: number, disk: readonly Batch<R>[]) {
    super(present(setting.adapter.members[at]), disk)
    this.#setting = setting
    this.at = at
    this.autoSync = false
  }

  /** Returns the node after the event, and leaves this one as it is. */
  after(
    event: NodeEvent,
    flight: MessageInFlight<M> | null,
  ): NodeStepResult<WorldNode<M, R, O, C, F, G>, M> {
    const { shared, checkStep } = this.#setting.adapter
    const node = this.#copy(this.at, (core) => clonePlain(core, shared))
    try {
      node.#carry(event, flight)
      node.#broken ??= checkStep(event.type === 'crash' ? null : this.core, node.core)
    } catch (error) {
      // An assertion means that the node has reached an impossible state, which is a violation.
      if (!(error instanceof AssertionError)) throw error
      node.#broken ??= `assertion: ${error.message}`
    }
    const sent = node.#sent
    node.#sent = []
    return { node, sent, broken: node.#broken }
  }

  /** Returns a copy of this node at position `at`. `move` renames the nodes in plain data. */
  renamed(at: number, move: <T>(value: T) => T): WorldNode<M, R, O, C, F, G> {
    const node = this.#copy(at, move)
    node.disk = move(node.disk)
    node.unsynced = move(node.unsynced)
    node.held = move(node.held)
    return node
  }

  #copy(at: number, copied: (state: object) => object): WorldNode<M, R, O, C, F, G> {
    const { stateOf, coreOf } = this.#setting.adapter
    const node = new WorldNode(this.#setting, at, this.disk)
    node.running = coreOf(copied(stateOf(this.core)))
    node.starts = this.starts
    node.reads = this.reads
    node.unsynced = [...this.unsynced]
    node.held = [...this.held]
    return node
  }

  /** Normalizes this node, so that nodes which no future step can distinguish become equal. */
  normalise(): void {
    const { normalise, compact, shared } = this.#setting.adapter
    const zero = normalise(this.core)
    if (this.disk.length > 1) this.disk = [{ batch: 0, records: compact(this.id, this.records) }]
    if (zero > 0) {
      this.unsynced = this.unsynced.map((one) => ({ ...one, batch: one.batch - zero }))
      this.held = this.held.map((one) => ({ ...one, batch: one.batch - zero }))
    }
    // Sort the held messages. The network keeps no order, so their order cannot matter.
    if (this.held.length > 1) this.held = sorted(this.held, (one) => encodePlain(one, shared))
  }

  protected override stepCore(input: Input<M>): Effect<M, R>[] {
    this.#setting.adapter.beforeStep(this.core, input)
    return super.stepCore(input)
  }

  #carry(event: NodeEvent, flight: MessageInFlight<M> | null): unknown {
    const { members, timers, proposal } = this.#setting.adapter
    switch (event.type) {
      case 'deliver': {
        const { from, message } = present(flight)
        return this.step({ type: 'Receive', from: present(members[from]), message })
      }
      case 'timer': {
        const { arm, disconnected = [] } = present(timers[event.timer])
        arm(this.core)
        return this.step({ type: 'Tick', now: NOW_MS, nextDeadline: null, disconnected })
      }
      case 'propose': {
        const { seq } = event
        const requests = [{ session: 1, seq, ackedThrough: 0, command: Uint8Array.of(seq) }]
        return this.step(proposal?.(seq) ?? { type: 'Propose', requests })
      }
      case 'read': {
        const id = { incarnation: this.starts, number: this.reads.length }
        this.reads = [...this.reads, 'waiting']
        return this.step({ type: 'Read', id })
      }
      case 'sync':
        this.sync(event.count)
        return
      case 'crash':
        this.crash(event.keep)
        return this.start()
    }
  }

  protected override recover() {
    const { protocol, options } = this.#setting.adapter
    const self = { id: this.id, seed: 1, incarnation: this.starts }
    return protocol.recover(this.records, self, options)
  }

  protected override send(to: NodeId, message: M): void {
    const { adapter, promises } = this.#setting
    this.#sent.push({ from: this.at, to: adapter.members.indexOf(to), message })
    if (promises) this.#broken ??= adapter.checkLeaving(this.id, to, message, this.records)
  }

  protected override perform(effect: OtherEffect<M, R>): void {
    if (effect.type !== 'Apply' && effect.type !== 'Answer' && effect.type !== 'Note')
      throw new Error(`these worlds have no ${effect.type}`)
    // A diverged log is a violation here, because the model never rolls a disk back.
    if (effect.type === 'Note' && effect.note.event === 'log-diverged')
      this.#broken ??= 'sound members: a node stops as if it had another history than its leader'
    if (effect.type !== 'Answer' || !('number' in effect.id)) return
    const { id, outcome } = effect
    const { appliedIndex } = this.core.status()
    const seen = outcome.type === 'ReadReady' ? Math.min(outcome.index, appliedIndex) : 'rejected'
    this.reads = this.reads.map((read, number) => (number === id.number ? seen : read))
  }
}

function sorted<T>(items: readonly T[], textOf: (item: T) => string): T[] {
  return items
    .map((item) => ({ item, text: textOf(item) }))
    .sort((a, b) => (a.text < b.text ? -1 : a.text > b.text ? 1 : 0))
    .map(({ item }) => item)
}
