/** What the recorder and the replay need to know about a protocol. */
import type { Configuration, Effect, Entry, Input } from '../../consensus/contract.js'
import type { Decoder } from './decoder.js'
import type { Encoder } from './encoder.js'
import type { Standing } from './format.js'

/** A running core, as the recorder reads it. */
export interface Recordable<M> {
  readonly protocol: 'raft' | 'pbft'
  writeMessage(e: Encoder, message: M): void
  writeState(e: Encoder): void
  standing(): Standing
  configuration(): Configuration
  /** Passes each digest that the core computes to `computed`. Absent if it computes none. */
  watchDigests?(computed: (digest: string) => void): void
  /** True during a scheduled leader rotation, which is not an incident. */
  isRotating?(): boolean
}

/** A core that was made from a recorded state. */
export interface Restored<M, C> extends Recordable<M> {
  readonly core: C
  /** `digests` are those that the core computed in this step, in order. */
  step(input: Input<M>, digests: readonly string[]): readonly Effect<M, unknown>[]
  /** Returns the first violated invariant of the state in words, or null. */
  check(): string | null
}

export interface Replayable<M, C> {
  readMessage(d: Decoder): M
  restore(d: Decoder): Restored<M, C>
  /** Returns numbers that distinguish a message from most others, and are equal at both ends. */
  numbersOf(message: M): readonly number[]
  /** Returns what two nodes must agree on if both apply an entry of this index. */
  contentOf(entry: Entry): string
}
