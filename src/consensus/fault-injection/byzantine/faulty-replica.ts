/**
 * A Byzantine replica: a correct core whose inputs and messages are altered by a `Behaviour`. It
 * can sign anything in its own name, but nothing in the name of others. The simulator and real
 * nodes use the same wrapper.
 */
import { concat, toHex } from '../../../base/bytes.js'
import { utf8Encode } from '../../../base/utf8.js'
import type { Core, Effect, Input } from '../../contract.js'
import type { NodeId } from '../../ids.js'
import { hashedBytes, signedBytes } from '../../pbft/encoding.js'
import type { Message, WalRecord } from '../../pbft/index.js'
import type { Batch, Digest, Statement } from '../../pbft/messages.js'
import type { Crypto } from '../../pbft/options.js'
import type { State } from '../../pbft/state.js'

export interface OutgoingMessage {
  readonly to: NodeId
  readonly message: Message
}

/**
 * The result of intercepting an input. `first` is true if the correct core also receives the input.
 * `said` has the messages that a second core with the same key sends in response.
 */
export interface InterceptResult {
  readonly first: boolean
  readonly said: readonly OutgoingMessage[]
}

/** One kind of Byzantine behaviour. Where a hook is absent, the replica behaves correctly. */
export interface Behaviour {
  /** Returns the wall clock time (ms) to give to the correct core instead of the real one. */
  clock?(now: number): number
  /** Intercepts an input before the correct core receives it. */
  hear?(input: Input<Message>, replica: FaultyReplica): InterceptResult
  /** Returns the messages to send instead. Returning `[flight]` is the correct behaviour. */
  send?(flight: OutgoingMessage, replica: FaultyReplica): readonly OutgoingMessage[]
  /** Returns additional messages in each tick. */
  tick?(replica: FaultyReplica): readonly OutgoingMessage[]
  /** True if a message counts as a fault, not just as preparation for one. Default: true. */
  isLie?(flight: OutgoingMessage, replica: FaultyReplica): boolean
  /** Returns the log records that the replica still has at startup. */
  records?(records: readonly WalRecord[]): readonly WalRecord[]
  /** Returns the reply to send to a client instead of this one, or null to send none. */
  answer?(answer: Uint8Array): Uint8Array | null
  /** Returns the bytes to send instead of this snapshot part. */
  part?(part: Uint8Array): Uint8Array
}

export interface FaultyReplicaSetup {
  readonly clusterId: string
  readonly crypto: Crypto
  readonly state: State
  /** The other Byzantine replicas with which this one colludes. */
  readonly partners: ReadonlySet<NodeId>
}

export class FaultyReplica {
  readonly #setup: FaultyReplicaSetup
  #ticks = 0

  constructor(setup: FaultyReplicaSetup) {
    this.#setup = setup
  }

  /** The state of the correct core. Behaviours must not modify it. */
  get state(): State {
    return this.#setup.state
  }

  get id(): NodeId {
    return this.state.id
  }

  get ticks(): number {
    return this.#ticks
  }

  ticked(): void {
    this.#ticks++
  }

  /** The replicas that this one deceives: all except itself and its partners. */
  get victims(): NodeId[] {
    const { partners } = this.#setup
    return this.state.replicas.filter((id) => id !== this.id && !partners.has(id))
  }

  /** True if `to` is in the half of the deceived replicas that gets the conflicting message. */
  isOther(to: NodeId): boolean {
    return this.victims.indexOf(to) % 2 === 1
  }

  isVictim(to: NodeId): boolean {
    return to !== this.id && !this.#setup.partners.has(to)
  }

  digestOf(batch: Batch | null): Digest {
    const { clusterId, crypto } = this.#setup
    return toHex(crypto.digest(hashedBytes(clusterId, batch)))
  }

  /** Returns a digest that matches no batch or state. */
  garbage(salt: string): Digest {
    return toHex(this.#setup.crypto.digest(utf8Encode(`garbage ${salt}`)))
  }

  signed<S extends Statement>(statement: S): S {
    const { clusterId, crypto } = this.#setup
    const unsigned = { ...statement, sender: this.id }
    return { ...unsigned, signature: crypto.sign(signedBytes(clusterId, unsigned)) }
  }

  /** Adds an invalid signature. Only a MAC can then prove the sender. */
  hollow<S extends Statement>(statement: S): S {
    const { clusterId, crypto } = this.#setup
    return { ...statement, signature: crypto.sign(invalidSignatureBytes(clusterId, statement)) }
  }

  /** Builds and signs a statement with this replica's name and current epoch. */
  says<S extends Statement>(body: Omit<S, 'sender' | 'epoch' | 'signature'>): S {
    const { epoch } = this.state
    const unsigned = { ...body, sender: this.id, epoch, signature: new Uint8Array(0) }
    return this.signed(unsigned as unknown as S)
  }

  toVictims(message: Message): OutgoingMessage[] {
    return this.victims.map((to) => ({ to, message }))
  }
}

/**
 * Returns the bytes that a deliberately invalid signature covers. The simulator accepts such a
 * signature in place of a MAC.
 */
export function invalidSignatureBytes(clusterId: string, statement: Statement): Uint8Array {
  return concat([signedBytes(clusterId, statement), Uint8Array.of(0)])
}

/** Wraps a core with a faulty behaviour. Calls `acted` each time it deviates from the protocol. */
export function withFaultyBehaviour(
  core: Core<Message, WalRecord>,
  {
    behaviour,
    replica,
    acted,
  }: { behaviour: Behaviour; replica: FaultyReplica; acted: () => void },
): Core<Message, WalRecord> {
  type Step = Effect<Message, WalRecord>
  const isLie = (one: OutgoingMessage) => behaviour.isLie?.(one, replica) ?? true
  const told = (effect: Step & { type: 'Send' }): readonly Step[] => {
    const truth = { to: effect.to, message: effect.message }
    if (behaviour.send === undefined || !replica.isVictim(effect.to)) return [effect]
    const flights = behaviour.send(truth, replica)
    if (flights.length === 1 && flights[0] === truth) return [effect]
    if (flights.length === 0 || flights.some((one) => one !== truth && isLie(one))) acted()
    return flights.map(({ to, message }) => ({ type: 'Send', to, message, gate: effect.gate }))
  }
  const added = (flights: readonly OutgoingMessage[]): readonly Step[] => {
    if (flights.some(isLie)) acted()
    return flights.map(({ to, message }) => ({ type: 'Send', to, message, gate: 'durable' }))
  }
  const timed = (input: Input<Message>): Input<Message> => {
    if (input.type !== 'Tick' || behaviour.clock === undefined) return input
    acted()
    return { ...input, now: behaviour.clock(input.now) }
  }
  return {
    step: (input: Input<Message>) => {
      // Behave correctly until the cluster has bootstrapped, as there is nobody to deceive.
      if (replica.state.replicas.length === 0) return core.step(input)
      const { first, said } = behaviour.hear?.(input, replica) ?? { first: true, said: [] }
      const effects = first ? core.step(timed(input)) : []
      const steps = effects.flatMap((one) => (one.type === 'Send' ? told(one) : [one]))
      if (input.type !== 'Tick') return [...steps, ...added(said)]
      replica.ticked()
      return [...steps, ...added(said), ...added(behaviour.tick?.(replica) ?? [])]
    },
    status: () => core.status(),
    readFence: () => core.readFence?.() ?? null,
    stateRecord: () => core.stateRecord(),
    shape: () => core.shape(),
  }
}

export function replaceMessage(
  flight: OutgoingMessage,
  message: Message,
): readonly OutgoingMessage[] {
  return message === flight.message ? [flight] : [{ to: flight.to, message }]
}
