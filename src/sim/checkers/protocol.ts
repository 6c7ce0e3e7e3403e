/** Checks of one protocol for its own nodes, after each step. Every method throws a Violation. */
import type { Core, Effect, Input } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'

export interface ProtocolChecker<C extends Core<M, R>, M, R> {
  /** How often each coverage mark (a situation that long runs must reach) occurred. */
  readonly marks?: ReadonlyMap<string, number>
  /** Called when a replica with an empty disk takes over `id`, with a key from epoch `since`. */
  replaced?(id: NodeId, since?: number): void
  started(id: NodeId, core: C, records: readonly R[]): void
  stepped(id: NodeId, core: C, input: Input<M>, effects: readonly Effect<M, R>[]): void
  /** Called when the node's log batches up to this number, as the core counts them, are on disk. */
  synced(id: NodeId, batch: number): void
  /** Called before the node deletes its log up to this index. */
  released?(id: NodeId, through: Index): void
  sent(from: NodeId, to: NodeId, message: M): void
}
