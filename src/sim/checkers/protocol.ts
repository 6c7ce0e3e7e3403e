/** Checks of one protocol for its own nodes, after each step. Every method throws a Violation. */
import type { Core, Effect, Input } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'

export interface ProtocolChecker<C extends Core<M, R>, M, R> {
  /** How often each situation in the protocol's table occurred. */
  readonly marks?: ReadonlyMap<string, number>
  /** Another replica with an empty disk takes its place. Its key is valid from epoch `since` on. */
  replaced?(id: NodeId, since?: number): void
  started(id: NodeId, core: C, records: readonly R[]): void
  stepped(id: NodeId, core: C, input: Input<M>, effects: readonly Effect<M, R>[]): void
  /** All batches up to this one (in the core's numbers) are on disk. */
  synced(id: NodeId, batch: number): void
  /** The log up to this index is about to be deleted. */
  released?(id: NodeId, through: Index): void
  /** The message has left the node. */
  sent(from: NodeId, to: NodeId, message: M): void
}
