/**
 * Two correct nodes that share one key and do not know of each other (Bano et al. 2020,
 * docs/internals/model-checking.md). Together they equivocate, forget, and vote twice. The other
 * replicas are partitioned, and each twin communicates with one side only. After four rounds with
 * different partitions, the second twin restarts as a copy of the first.
 */

import { AssertionError } from '../../../base/assert.js'
import { clonePlain } from '../../../base/plain.js'
import type { Input } from '../../contract.js'
import type { NodeId } from '../../ids.js'
import { type Message, Pbft, type State } from '../../pbft/index.js'
import type {
  Behaviour,
  FaultyReplica,
  InterceptResult,
  OutgoingMessage,
} from './faulty-replica.js'

const ROUNDS = 4
/** The length of a round, equal to the request timeout and the view change timeout. */
const ROUND_TICKS = 50

export function twins(): Behaviour {
  let second: Second | null = null
  let round = 0
  let ticks = 0

  /**
   * True if a replica is on the second twin's side. The rounds cycle through all partitions, except
   * those that leave a twin alone.
   */
  const isSecondsPeer = (id: NodeId, { victims }: FaultyReplica): boolean => {
    const cut = 1 + (round % Math.max(1, 2 ** Math.min(victims.length, 16) - 2))
    return second !== null && ((cut >> victims.indexOf(id)) & 1) === 1
  }

  const tick = (replica: FaultyReplica): void => {
    if (ticks++ % ROUND_TICKS > 0) return
    if (round++ % ROUNDS === 0 || second?.isDead === true) second = new Second(replica.state)
  }

  return {
    hear(input: Input<Message>, replica: FaultyReplica): InterceptResult {
      if (input.type === 'Tick') tick(replica)
      if (second === null) return { first: true, said: [] }
      const ofSecond = input.type === 'Receive' && isSecondsPeer(input.from, replica)
      const flights = heardBySecond(second, input, ofSecond)
      return { first: !ofSecond, said: flights.filter(({ to }) => isSecondsPeer(to, replica)) }
    },
    send: (flight, replica) => (isSecondsPeer(flight.to, replica) ? [] : [flight]),
  }
}

/** Feeds the second twin: ticks, client requests, checkpoints and its own side's messages. */
function heardBySecond(second: Second, input: Input<Message>, ofSecond: boolean) {
  if (input.type === 'CheckpointTaken') return second.learn(input.index, input.digest)
  const isOfBoth = input.type === 'Tick' || input.type === 'Propose'
  return ofSecond || isOfBoth ? second.step(input) : []
}

/** How many checkpoint digests of the first twin are kept. */
const DIGESTS_MAX = 8

/**
 * The second twin: a copy of the correct core that continues independently with the same key. Its
 * writes complete immediately, and it reuses the first twin's checkpoint digests.
 */
class Second {
  readonly #core: Pbft
  readonly #digests = new Map<number, string>()
  /** Checkpoints that this twin has requested, and the first has not reached yet. */
  #awaited: number[] = []
  /** Set once this twin has failed an assertion, which two nodes with one key may cause. */
  #dead = false
  #said: OutgoingMessage[] = []

  constructor(first: State) {
    const state = clonePlain(first, new Set([first.options]))
    // Treat the first twin's pending writes as persisted.
    this.#core = new Pbft(state)
    this.step({ type: 'Persisted', batch: state.batch })
  }

  get isDead(): boolean {
    return this.#dead
  }

  step(input: Input<Message>): OutgoingMessage[] {
    if (!this.#dead) this.#run(input)
    return this.#said.splice(0)
  }

  /** Gives this twin a checkpoint digest of the first twin's state machine. */
  learn(index: number, digest: string): OutgoingMessage[] {
    this.#digests.set(index, digest)
    for (const old of this.#digests.keys())
      if (this.#digests.size > DIGESTS_MAX) this.#digests.delete(old)
    if (!this.#awaited.includes(index)) return []
    this.#awaited = this.#awaited.filter((one) => one !== index)
    return this.step({ type: 'CheckpointTaken', index, digest })
  }

  #run(first: Input<Message>): void {
    const inputs = [first]
    try {
      for (const input of inputs) inputs.push(...this.#stepOnce(input))
    } catch (error) {
      if (!(error instanceof AssertionError)) throw error
      this.#dead = true
    }
  }

  /** Runs one step, and returns the inputs that complete its effects. */
  #stepOnce(input: Input<Message>): Input<Message>[] {
    let written = 0
    const more: Input<Message>[] = []
    for (const effect of this.#core.step(input)) {
      if (effect.type === 'Send') this.#said.push({ to: effect.to, message: effect.message })
      else if (effect.type === 'Persist') written = effect.batch
      else if (effect.type === 'TakeCheckpoint') {
        const { index } = effect
        const digest = this.#digests.get(index)
        if (digest === undefined) this.#awaited.push(index)
        else more.push({ type: 'CheckpointTaken', index, digest })
      }
    }
    return written === 0 ? more : [{ type: 'Persisted', batch: written }, ...more]
  }
}
