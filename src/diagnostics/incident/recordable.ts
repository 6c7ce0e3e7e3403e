/** What the recorder and the replay need to know about a protocol. */
import type { Configuration, Effect, Entry, Input } from '../../consensus/contract.js'
import type { Decoder } from './decoder.js'
import type { Encoder } from './encoder.js'
import type { Standing } from './format.js'

export interface Recordable<M> {
  readonly protocol: 'raft' | 'pbft'
  writeMessage(e: Encoder, message: M): void
  writeState(e: Encoder): void
  standing(): Standing
  configuration(): Configuration
  /** Passes each digest that the core computes to `computed`. Absent if the core computes none. */
  watchDigests?(computed: (digest: string) => void): void
  /** True during a scheduled leader rotation, which is not an incident. */
  isRotating?(): boolean
}

export interface Restored<M, C> extends Recordable<M> {
  readonly core: C
  /** Replays an input. `digests` are those that the recorded core computed for it, in order. */
  step(input: Input<M>, digests: readonly string[]): readonly Effect<M, unknown>[]
  /** Describes the first invariant that the core's state violates, or returns null. */
  check(): string | null
}

export interface Replayable<M, C> {
  readMessage(d: Decoder): M
  restore(d: Decoder): Restored<M, C>
  /** Returns numbers that distinguish a message from most others, at sender and receiver alike. */
  numbersOf(message: M): readonly number[]
  /** Returns a summary of an entry, which must be equal on all nodes that apply that index. */
  contentOf(entry: Entry): string
}
