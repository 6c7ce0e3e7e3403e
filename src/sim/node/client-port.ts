/** Relays requests and responses between clients and a node, unless a fault blocks them. */

import { present } from '../../base/assert.js'
import type { ReplyOutcome } from '../../consensus/client/state.js'
import type { Request } from '../../consensus/contract.js'
import { ignoringPageErrors } from '../../machine/pages/files.js'
import type { Driver } from '../../replica/driver/driver.js'
import type { ReadOutcome } from '../../replica/driver/outcomes.js'
import type { AskOptions } from '../../replica/driver/setup.js'
import { check } from '../checkers/violation.js'
import { contentOf, isExpired } from '../sessions.js'
import type { ProcessLifecycle } from './life.js'
import type { ObservedMachine } from './machine.js'

/** The blocked directions between clients and the node. */
export type ClientCut = 'none' | 'requests' | 'replies' | 'both'

/** A user without a session who periodically tries to use the sessions of others. */
const STRANGER = 'stranger'
const STRANGER_SEQS = 8
const STRANGER_MS = 1_000

type Reply = (outcome: ReplyOutcome) => void

export class ClientPort<M extends { readonly type: string }, R> {
  readonly #life: ProcessLifecycle
  readonly #now: () => number
  readonly #driver: () => Driver<M, R> | null
  readonly #machine: () => ObservedMachine | null
  readonly #nonce: () => number
  readonly #forward: boolean
  readonly #submitted: (request: Request) => (outcome: ReplyOutcome) => void
  cut: ClientCut = 'none'

  constructor(parts: {
    readonly life: ProcessLifecycle
    readonly now: () => number
    readonly driver: () => Driver<M, R> | null
    readonly machine: () => ObservedMachine | null
    readonly nonce: () => number
    readonly forward: boolean
    /** Reports a request to a checker, and returns the function that takes its outcome. */
    readonly submitted: (request: Request) => (outcome: ReplyOutcome) => void
  }) {
    this.#life = parts.life
    this.#now = parts.now
    this.#driver = parts.driver
    this.#machine = parts.machine
    this.#nonce = parts.nonce
    this.#forward = parts.forward
    this.#submitted = parts.submitted
  }

  command({ user, ...request }: Request, deadlineMs: number, reply: Reply): void {
    this.#admit(reply, (driver, answer) => {
      const isNamed = user !== undefined && this.#machine()?.features.has('senders') === true
      const sent = isNamed ? { ...request, user } : request
      const heard = this.#submitted(sent)
      driver.submit(sent, this.#within(deadlineMs), (outcome) => {
        // Do not check the outcomes that a dying node produces, since no client receives them.
        if (this.#life.alive) heard(outcome)
        answer(outcome)
      })
      if (isNamed && user !== '' && request.session !== 0 && request.seq % STRANGER_SEQS === 0)
        this.#intrude(driver, sent)
    })
  }

  /** Checks that another user cannot use the session, by sending its current and next seq. */
  #intrude(driver: Driver<M, R>, { ackedThrough: _, ...request }: Request): void {
    for (const seq of [request.seq, request.seq + 1]) {
      const stolen = { ...request, seq, ackedThrough: seq - 1, user: STRANGER }
      driver.submit(stolen, this.#within(STRANGER_MS), (outcome) =>
        check(
          outcome.type !== 'Answer' || isExpired(outcome.bytes),
          'foreign-session',
          () => `a stranger gets an answer in session ${request.session} of ${request.user}`,
        ),
      )
    }
  }

  get isConnected(): boolean {
    return this.cut === 'none'
  }

  get receivesRequests(): boolean {
    return this.cut === 'none' || this.cut === 'replies'
  }

  get sendsReplies(): boolean {
    return this.cut === 'none' || this.cut === 'requests'
  }

  query(query: Uint8Array, deadlineMs: number, reply: Reply): void {
    this.#admit(reply, (driver, answer) => {
      const asked = this.#within(deadlineMs)
      driver.read(asked, (outcome) => {
        // The node may have crashed while it served the previous read.
        if (this.#machine() === null) return
        if (outcome.type === 'Unsupported') this.#ordered(driver, query, asked, answer)
        else answer(this.#answered(query, outcome))
      })
    })
  }

  /** Orders a read like a command, for protocols in which a single replica is not trusted. */
  #ordered(driver: Driver<M, R>, query: Uint8Array, asked: AskOptions, answer: Reply): void {
    // The id must be unique: two reads with the same id would share a response.
    const id = { session: 0, seq: this.#nonce(), ackedThrough: 0 }
    driver.submit({ ...id, command: query, readOnly: true }, asked, (outcome) => {
      if (outcome.type !== 'Answer') return answer(outcome)
      answer({ type: 'Answer', bytes: contentOf(outcome.bytes) })
    })
  }

  #within(deadlineMs: number): AskOptions {
    return { deadline: this.#now() + deadlineMs, forward: this.#forward }
  }

  /** Passes a request to the driver. A node that is cut off or fails meanwhile never responds. */
  #admit(reply: Reply, ask: (driver: Driver<M, R>, answer: Reply) => void): void {
    if (!this.receivesRequests) return
    const answer: Reply = (outcome) => {
      if (this.sendsReplies) reply(outcome)
    }
    if (!this.#life.alive) return answer({ type: 'Unreachable' })
    const living = this.#life.witness()
    this.#life.run(() => {
      const driver = this.#driver()
      if (driver === null) return
      ask(driver, (outcome) => {
        if (living()) ignoringPageErrors(() => answer(outcome))()
      })
    })
  }

  #answered(
    query: Uint8Array,
    outcome: Exclude<ReadOutcome, { readonly type: 'Unsupported' }>,
  ): ReplyOutcome {
    switch (outcome.type) {
      case 'Ready':
        return { type: 'Answer', bytes: present(this.#machine()).query(query) }
      default:
        return outcome
    }
  }
}
