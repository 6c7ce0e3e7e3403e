/** A client that trusts any single node. Runs the real client's core on the simulated network. */
import {
  type ClientEffect,
  type ClientOptions,
  type ClientState,
  newClient,
  type ReplyOutcome,
} from '../../consensus/client/state.js'
import { isIdle, stepClient } from '../../consensus/client/step.js'
import type { RequestId } from '../../consensus/ids.js'
import type { RejectionChecker } from '../checkers/refusals.js'
import type { ClientHost, SimClient } from './client.js'

export class SimRaftClient implements SimClient {
  readonly #host: ClientHost
  readonly #refusals: RejectionChecker
  readonly #user: string
  readonly #state: ClientState

  /** `user` is the identity that nodes authenticate it as. Empty for an anonymous client. */
  constructor(options: ClientOptions, host: ClientHost, refusals: RejectionChecker, user: string) {
    this.#host = host
    this.#refusals = refusals
    this.#user = user
    this.#state = newClient(options)
  }

  get isIdle(): boolean {
    return isIdle(this.#state)
  }

  awaits({ session, seq }: RequestId): boolean {
    for (const operation of this.#state.underWay.values())
      if (operation.seq === seq && operation.session === session) return true
    return false
  }

  ask({ id, type, bytes, deadline }: Parameters<SimClient['ask']>[0]): void {
    if (type === 'query') this.#step({ type: 'Query', id, query: bytes, deadline })
    else {
      const input = type === 'command' ? 'Command' : 'Enable'
      this.#step({ type: input, id, command: bytes, deadline })
    }
  }

  tick(now: number): void {
    this.#step({ type: 'Tick', now })
  }

  #step(input: Parameters<typeof stepClient>[1]): void {
    for (const effect of stepClient(this.#state, input)) this.#run(effect)
  }

  #run(effect: ClientEffect): void {
    if (effect.type === 'Done') {
      this.#refusals.ended(effect.id, effect.outcome)
      return this.#host.done(effect.id, effect.outcome)
    }
    const { id, attempt, to, deadline } = effect
    this.#refusals.sent(id, attempt)
    const reply = (outcome: ReplyOutcome) =>
      this.#host.deliverReply(() => {
        this.#refusals.heard(id, attempt, outcome)
        this.#step({ type: 'Reply', attempt, id, outcome })
      })
    let copies = 1
    // If the network duplicated the request, pass on a rejection only once all copies are rejected.
    const answered = (outcome: ReplyOutcome) => {
      if (!isRefusal(outcome) || --copies === 0) reply(outcome)
    }
    const twice = this.#host.deliverRequest(to, (reached) => {
      const left = Math.max(0, deadline - this.#host.now())
      const { clientApi } = this.#host
      if (effect.type === 'SendCommand') {
        const request = { ...effect.request, user: this.#user }
        clientApi.command(reached, request, left, answered)
      } else clientApi.query(reached, effect.query, left, answered)
    })
    if (twice) copies++
  }
}

function isRefusal({ type }: ReplyOutcome): boolean {
  return type === 'NotLeader' || type === 'Overloaded' || type === 'Unreachable'
}
