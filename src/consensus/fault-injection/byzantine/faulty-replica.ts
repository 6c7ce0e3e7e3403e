/**
 * A Byzantine replica: an honest core whose inputs and messages are changed by a behaviour with the
 * replica's key. It can sign anything in its own name and nothing in the name of others. The
 * simulator and real nodes use the same decoration.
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

export interface Flight {
  readonly to: NodeId
  readonly message: Message
}

/**
 * Whether the honest core gets an input as well, and messages that a second core with the same key
 * sends because of it.
 */
export interface Heard {
  readonly first: boolean
  readonly said: readonly Flight[]
}

/** One kind of behaviour. Everything that is absent is done honestly. */
export interface Behaviour {
  /** Returns the time that the honest core gets instead of the wall clock's (ms). */
  clock?(now: number): number
  /** Called before the honest core. */
  hear?(input: Input<Message>, replica: FaultyReplica): Heard
  /**
   * Returns what is sent instead of one message. Returning the same message means honest behaviour.
   */
  send?(flight: Flight, replica: FaultyReplica): readonly Flight[]
  /** Returns additional messages in each tick. */
  tick?(replica: FaultyReplica): readonly Flight[]
  /** Whether a message is the fault itself, and not only a preparation for it. Absent: all are. */
  isLie?(flight: Flight, replica: FaultyReplica): boolean
  /** Returns what it still knows of its log at a start. */
  records?(records: readonly WalRecord[]): readonly WalRecord[]
  /** Returns what a client gets instead of the answer, or null for none. */
  answer?(answer: Uint8Array): Uint8Array | null
  /** Returns what is sent instead of a part of a snapshot. */
  part?(part: Uint8Array): Uint8Array
}

export interface FaultyReplicaSetup {
  readonly clusterId: string
  readonly crypto: Crypto
  readonly state: State
  /** Other Byzantine replicas that it cooperates with. */
  readonly partners: ReadonlySet<NodeId>
}

export class FaultyReplica {
  readonly #setup: FaultyReplicaSetup
  #ticks = 0

  constructor(setup: FaultyReplicaSetup) {
    this.#setup = setup
  }

  /** The state of the honest core. Only read. */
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

  /** The replicas that it deceives. */
  get victims(): NodeId[] {
    const { partners } = this.#setup
    return this.state.replicas.filter((id) => id !== this.id && !partners.has(id))
  }

  /** Whether this is one of the half that gets the second version. */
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

  /** Returns the digest of nothing that exists. */
  garbage(salt: string): Digest {
    return toHex(this.#setup.crypto.digest(utf8Encode(`garbage ${salt}`)))
  }

  /** Signs a statement with its own key. */
  signed<S extends Statement>(statement: S): S {
    const { clusterId, crypto } = this.#setup
    const unsigned = { ...statement, sender: this.id }
    return { ...unsigned, signature: crypto.sign(signedBytes(clusterId, unsigned)) }
  }

  /** Adds an invalid signature. Only a MAC can then prove the sender. */
  hollow<S extends Statement>(statement: S): S {
    const { clusterId, crypto } = this.#setup
    return { ...statement, signature: crypto.sign(hollowBytes(clusterId, statement)) }
  }

  /** Returns a statement in its own name and epoch. */
  says<S extends Statement>(body: Omit<S, 'sender' | 'epoch' | 'signature'>): S {
    const { epoch } = this.state
    const unsigned = { ...body, sender: this.id, epoch, signature: new Uint8Array(0) }
    return this.signed(unsigned as unknown as S)
  }

  toVictims(message: Message): Flight[] {
    return this.victims.map((to) => ({ to, message }))
  }
}

/**
 * Returns what the signature of a statement with an invalid one covers. The simulator uses it in
 * place of a MAC.
 */
export function hollowBytes(clusterId: string, statement: Statement): Uint8Array {
  return concat([signedBytes(clusterId, statement), Uint8Array.of(0)])
}

/** Returns the core as other replicas see it. Calls `acted` each time it deviates. */
export function lying(
  core: Core<Message, WalRecord>,
  {
    behaviour,
    replica,
    acted,
  }: { behaviour: Behaviour; replica: FaultyReplica; acted: () => void },
): Core<Message, WalRecord> {
  type Step = Effect<Message, WalRecord>
  const isLie = (one: Flight) => behaviour.isLie?.(one, replica) ?? true
  const told = (effect: Step & { type: 'Send' }): readonly Step[] => {
    const truth = { to: effect.to, message: effect.message }
    if (behaviour.send === undefined || !replica.isVictim(effect.to)) return [effect]
    const flights = behaviour.send(truth, replica)
    if (flights.length === 1 && flights[0] === truth) return [effect]
    if (flights.length === 0 || flights.some((one) => one !== truth && isLie(one))) acted()
    return flights.map(({ to, message }) => ({ type: 'Send', to, message, gate: effect.gate }))
  }
  const added = (flights: readonly Flight[]): readonly Step[] => {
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
      // Before its cluster has formed there is nobody to deceive.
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

/** Returns the same delivery with another message. */
export function instead(flight: Flight, message: Message): readonly Flight[] {
  return message === flight.message ? [flight] : [{ to: flight.to, message }]
}
