/**
 * A client that accepts a result when f+1 replicas agree. It runs the real client's core on the
 * simulated network.
 */

import { PRINCIPAL_BYTES } from '../../consensus/auth.js'
import {
  newPbftClient,
  operationKey,
  type PbftClientEffect,
  type PbftClientInput,
  type PbftClientOptions,
  type PbftClientState,
} from '../../consensus/client/pbft-state.js'
import { stepPbftClient } from '../../consensus/client/pbft-step.js'
import type { Request } from '../../consensus/contract.js'
import type { NodeId, RequestId } from '../../consensus/ids.js'
import { epochOf } from '../../consensus/pbft/quorum.js'
import { check } from '../checkers/violation.js'
import type { ClientHost, ReplicaReply, SimClient, SimSessionCodec } from './client.js'

/** How long a node keeps a forwarded request (ms). */
const HELD_MS = 5_000
/** Minimum interval between requests for later epochs (ms). */
const ASK_MS_MIN = 100

const TYPES = { command: 'Command', enable: 'Enable', query: 'Query' } as const

export class SimPbftClient implements SimClient {
  readonly #host: ClientHost
  readonly #session: SimSessionCodec
  readonly #state: PbftClientState
  readonly #queries = new Set<number>()
  readonly #auth: Uint8Array
  #askAt = 0

  /** `options.key` is the number of the client's signing key, which several clients may share. */
  constructor(
    options: PbftClientOptions & { readonly session: SimSessionCodec; readonly key: number },
    host: ClientHost,
  ) {
    this.#auth = new Uint8Array(PRINCIPAL_BYTES).fill(options.key)
    this.#host = host
    this.#session = options.session
    this.#state = newPbftClient(options)
  }

  get isIdle(): boolean {
    const { underWay, queue } = this.#state
    return underWay.size === 0 && queue.length === 0
  }

  awaits(request: RequestId): boolean {
    return this.#state.byNumber.has(operationKey(request))
  }

  ask({ id, type, bytes, deadline }: Parameters<SimClient['ask']>[0]): void {
    if (type === 'query') this.#queries.add(id)
    this.#step({ type: TYPES[type], id, payload: bytes, deadline })
  }

  tick(now: number): void {
    this.#step({ type: 'Tick', now })
  }

  heard(reply: ReplicaReply, number: string): void {
    if (this.#state.byNumber.has(number)) this.#deliver(reply)
  }

  #deliver(reply: ReplicaReply): void {
    const { epochs } = this.#host.clientApi
    const { replica, since = 0, view } = reply
    this.#host.deliverReply(() => {
      const { epoch } = this.#state
      if (epochOf(view) > epoch) this.#askForEpochs(replica)
      // Drop a reply unless it is signed with the key that the client's epoch has for the replica.
      if ((epochs?.since(replica, epoch) ?? 0) === since) this.#step({ type: 'Reply', ...reply })
    })
  }

  #askForEpochs(replica: NodeId | undefined): void {
    const { epochs } = this.#host.clientApi
    const now = this.#host.now()
    if (epochs === undefined || replica === undefined || now < this.#askAt) return
    this.#askAt = now + ASK_MS_MIN
    this.#host.deliverRequest(replica, (reached) => {
      const input = epochs.after(this.#state.epoch, reached)
      this.#host.deliverReply(() => this.#step(input))
    })
  }

  #step(input: PbftClientInput): void {
    for (const effect of stepPbftClient(this.#state, input)) this.#run(effect)
  }

  #run(effect: PbftClientEffect): void {
    switch (effect.type) {
      case 'Send': {
        // Models reading a newer cluster file, as all replicas known to the client may have left.
        if (effect.to === null && effect.unordered !== true)
          this.#askForEpochs(this.#host.clientApi.epochs?.ahead(this.#state.epoch))
        const targets = effect.to === null ? this.#state.replicas : [effect.to]
        for (const to of targets)
          if (effect.unordered === true) this.#read(to, effect.request)
          else this.#send(to, effect.request)
        return
      }
      case 'Done': {
        const { id, outcome } = effect
        const query = this.#queries.delete(id)
        if (outcome.type !== 'Answer') return this.#host.done(id, outcome)
        const content = this.#session.isContent(outcome.bytes)
        check(content, 'believed-answer', () => `operation ${id}: no honest replica says that`)
        if (!query) return this.#host.done(id, outcome)
        const bytes = this.#session.content(outcome.bytes)
        return this.#host.done(id, { type: 'Answer', bytes })
      }
      case 'Forget':
        return
    }
  }

  #read(to: NodeId, request: Request): void {
    const { session, seq } = request
    const signed = { ...request, auth: this.#auth }
    this.#host.deliverRequest(to, (replica) =>
      this.#host.clientApi.read(replica, signed, (reply) => {
        if (reply !== null) return this.#deliver(reply)
        const refused = { type: 'Refused', session, seq, told: true, replica } as const
        this.#host.deliverReply(() => this.#step(refused))
      }),
    )
  }

  #send(to: NodeId, request: Request): void {
    const { session, seq } = request
    const signed = { ...request, auth: this.#auth }
    this.#host.deliverRequest(to, (reached) =>
      this.#host.clientApi.command(reached, signed, HELD_MS, (outcome) => {
        // Ignore a direct result: the client gets it from the replies that all replicas broadcast.
        if (outcome.type === 'Answer') return
        this.#host.deliverReply(() => this.#step({ type: 'Refused', session, seq, told: true }))
      }),
    )
  }
}
