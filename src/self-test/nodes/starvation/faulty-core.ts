/**
 * The consensus core of a faulty replica. The core itself stays correct. Tactics delay or drop its
 * inputs and messages, and add others.
 */
import { randomBytes } from 'node:crypto'
import { type SigningIdentity, signRequests } from '../../../consensus/authentication/sealed.js'
import type { Effect, Input, Request } from '../../../consensus/contract.js'
import { FIRST_EPOCH, type NodeId } from '../../../consensus/ids.js'
import { encodeMessage } from '../../../consensus/pbft/codec.js'
import type { Message, Pbft, WalRecord } from '../../../consensus/pbft/index.js'
import type { State } from '../../../consensus/pbft/state.js'
import { nodeSuite } from '../../../crypto/node.js'
import type { World } from '../../../sim/world.js'
import type { Cluster } from '../cluster.js'
import type { Member } from '../member.js'

/** The number of received and sent messages that are kept for replays. */
const RECORDED_MAX = 256
/** The session of junk requests. It does not exist, so they fail and the store does not grow. */
const JUNK_SESSION = 2 ** 40

type Effects = Effect<Message, WalRecord>[]

/** One way for a replica to misbehave. Delays are in ms, and Infinity drops the message. */
export interface Tactic {
  inputDelay?(input: Input<Message>): number
  sendDelay?(to: NodeId, message: Message): number
  /** Returns the message to send in place of the core's own. */
  rewrite?(message: Message): Message
  tick?(): void
}

export class FaultyCore {
  tactics: readonly Tactic[] = []
  readonly state: State
  /** A random sample of the messages that the core has received and sent. */
  readonly recorded: Message[] = []
  /** The last request that the core has executed, for each session. */
  readonly lastRequests: Map<number, Request> = new Map()
  readonly #world: World
  readonly #member: Member
  readonly #step: (input: Input<Message>) => Effects
  /** The client key with which this replica's owner signs junk requests. */
  readonly #client: SigningIdentity
  #junkSeq = 0
  #delayed: { readonly dueAt: number; readonly run: () => Effects }[] = []

  constructor(cluster: Cluster, member: Member, core: Pbft) {
    const signer = nodeSuite.signer(randomBytes(32))
    this.state = core.state
    this.#world = cluster.world
    this.#member = member
    this.#client = { suite: nodeSuite, clusterId: cluster.id, epoch: FIRST_EPOCH, signer }
    this.#step = core.step.bind(core)
    core.step = (input) => this.#onInput(input)
  }

  /** Returns valid requests without an effect. `perSignature` of them share one signature. */
  junk(count: number, bytes: number, perSignature: number): Request[] {
    const command = new Uint8Array(bytes)
    const requests: Request[] = []
    while (requests.length < count) {
      const unsigned = Array.from(
        { length: Math.min(perSignature, count - requests.length) },
        () => ({ session: JUNK_SESSION, seq: ++this.#junkSeq, ackedThrough: 0, command }),
      )
      requests.push(...signRequests(this.#client, unsigned))
    }
    return requests
  }

  /** Returns one valid request without an effect, in a further session that does not exist. */
  request(session: number, seq: number, bytes: number, ackedThrough = 0): Request[] {
    const fields = { session: JUNK_SESSION + session, seq, ackedThrough }
    return signRequests(this.#client, [{ ...fields, command: new Uint8Array(bytes) }])
  }

  /** Passes an input to the core in this tick or the next. No tactic delays it. */
  inject(input: Input<Message>): void {
    this.#after(0, () => this.#run(input))
  }

  /** Sends a message without the driver, whose flow control would withhold repeated messages. */
  send(targets: readonly NodeId[], message: Message): void {
    const bytes = encodeMessage(message)
    for (const to of targets) this.#member.node?.communicator.send(to, bytes)
  }

  #onInput(input: Input<Message>): Effects {
    if (input.type === 'Tick') return this.#onTick(input)
    if (input.type === 'Receive') this.#record(input.message)
    const ms = Math.max(0, ...this.tactics.map((tactic) => tactic.inputDelay?.(input) ?? 0))
    return ms === 0 ? this.#run(input) : this.#after(ms, () => this.#run(input))
  }

  #onTick(tick: Input<Message>): Effects {
    const { now } = this.#world
    const effects = this.#run(tick)
    for (const tactic of this.tactics) tactic.tick?.()
    const due = this.#delayed.filter(({ dueAt }) => dueAt <= now)
    if (due.length > 0) this.#delayed = this.#delayed.filter(({ dueAt }) => dueAt > now)
    return [...effects, ...due.flatMap(({ run }) => run())]
  }

  #run(input: Input<Message>): Effects {
    return this.#step(input).flatMap((effect) => {
      if (effect.type === 'Apply')
        for (const request of effect.entries.flatMap(({ requests }) => requests))
          this.lastRequests.set(request.session, request)
      if (effect.type !== 'Send') return effect
      this.#record(effect.message)
      let [message, ms] = [effect.message, 0]
      for (const tactic of this.tactics) {
        message = tactic.rewrite?.(message) ?? message
        ms = Math.max(ms, tactic.sendDelay?.(effect.to, message) ?? 0)
      }
      const sent = [{ ...effect, message }]
      return ms === 0 ? sent : this.#after(ms, () => sent)
    })
  }

  /** Defers `run` to the first tick after the delay, and returns no effects for now. */
  #after(ms: number, run: () => Effects): Effects {
    if (Number.isFinite(ms)) this.#delayed.push({ dueAt: this.#world.now + ms, run })
    return []
  }

  #record(message: Message): void {
    const { recorded } = this
    if (recorded.length < RECORDED_MAX) recorded.push(message)
    else recorded[this.#world.int(0, RECORDED_MAX - 1)] = message
  }
}
