/**
 * Performs the raise of a restored or forced cluster (machine/raise.ts). Until then the node is not
 * ready, and its requests wait.
 */
import { randomInt } from 'node:crypto'
import { raiseRequest } from '../../consensus/raise-command.js'
import { type PendingRaise, raiseTarget } from '../../machine/raise.js'
import type { SubmitOutcome } from '../../replica/driver/outcomes.js'
import { NodeError } from '../../replica/errors.js'
import { timeText } from '../host/times.js'
import type { Node } from '../node.js'

export const RAISE_PENDING = 'the restored or forced cluster has not raised its revision yet'

const NONCE_MAX = 2 ** 47
/** The maximum number of waiting requests. Further ones are rejected as Overloaded. */
const WAITING_MAX = 10_000

type Rejection = Extract<SubmitOutcome, { readonly type: 'Overloaded' }>

interface Waiting {
  readonly deadline: number
  resume(timeoutMs: number): void
  reject(outcome: Rejection): void
}

/** Returns the error for a wall clock that cannot supply the new revision, or null. */
export function clockError(wallMs: number, raise: PendingRaise, highest: number): NodeError | null {
  const target = raiseTarget(wallMs * 1_000, raise, highest)
  if (typeof target === 'number') return null
  const advice = {
    ClockTooEarly: 'is before this release. Set the clock, and try again',
    ClockTooLate: 'gives a revision above 2^53. Set the clock, and try again',
    ClockBehindData: `does not exceed ${highest}, which the old cluster has used. Set the clock, and try again. If it is right, wait until ${timeText(highest / 1_000)}, or see docs/reference/backups.md#revisions`,
  }[target]
  return new NodeError(
    1,
    `a restored or forced cluster takes its revision from the clock in microseconds, but this machine's clock (${timeText(wallMs)}) ${advice}`,
  )
}

export class RevisionRaise {
  readonly #node: Node
  #waiting: Waiting[] = []
  #isSubmitting = false

  constructor(node: Node) {
    this.#node = node
    node.life.atEnd('replica', () => this.#reject('the node stops', Number.POSITIVE_INFINITY))
  }

  /**
   * True until this member has applied the raise. The entries before `raiseAfter` count too: those
   * of a forced member may differ from what the old cluster committed with the same revisions.
   */
  get isPending(): boolean {
    const { replica, dataDir } = this.#node
    const { machine, running } = replica
    if (running === null) return false
    return (
      machine.raise.pending !== null || machine.appliedIndex <= (dataDir.identity.raiseAfter ?? -1)
    )
  }

  /** Whether a new request must `wait`. It may not overtake those that already do. */
  get holdsRequests(): boolean {
    return this.isPending || this.#waiting.length > 0
  }

  /** Calls `resume` with the remaining time after the raise, or else `reject`. */
  wait(timeoutMs: number, resume: Waiting['resume'], reject: Waiting['reject']): void {
    if (this.#waiting.length >= WAITING_MAX) reject({ type: 'Overloaded', reason: RAISE_PENDING })
    else this.#waiting.push({ deadline: this.#node.life.clock.now() + timeoutMs, resume, reject })
  }

  /**
   * The term that applications see. Unlike the protocol's, it does not fall after a restore. It is 0
   * while the raise is pending.
   */
  get fencingTerm(): number {
    const { running, term } = this.#node.replica
    return running === null || this.isPending ? 0 : this.#raisedTo + term
  }

  get #raisedTo(): number {
    const { replica, dataDir } = this.#node
    return Math.max(replica.machine.raise.raisedTo, dataDir.identity.raisedTo ?? 0)
  }

  tick(now: number): void {
    const { dataDir, life } = this.#node
    if (this.#raisedTo > (dataDir.identity.raisedTo ?? 0))
      dataDir.setRaisedTo(this.#raisedTo).catch(life.fail)
    if (this.isPending) {
      this.#reject(RAISE_PENDING, now)
      this.#propose()
    } else if (this.#waiting.length > 0)
      for (const { deadline, resume } of this.#waiting.splice(0))
        resume(Math.max(0, deadline - now))
  }

  #propose(): void {
    const { replica, status, requests, life } = this.#node
    const { raise, highestNumber } = replica.machine
    if (raise.pending === null || this.#isSubmitting) return
    // Wait until the state is current. A member that replays its log passes through an old raise.
    if ((status.cannotOrder() ?? status.behind()) !== null) return
    const wallMs = life.clock.wall()
    const error = clockError(wallMs, raise.pending, highestNumber)
    if (error !== null) return life.fail(error)
    if (raise.pending.clock !== 'Command' || !replica.leads) return
    this.#isSubmitting = true
    const request = raiseRequest(
      { type: 'Raise', clockUs: wallMs * 1_000 },
      randomInt(1, NONCE_MAX),
    )
    requests.submit(request, requests.commandTimeoutMs, () => {
      this.#isSubmitting = false
    })
  }

  /** Rejects the waiting requests whose deadline is at or before `until`. */
  #reject(reason: string, until: number): void {
    const expired = this.#waiting.filter(({ deadline }) => deadline <= until)
    this.#waiting = this.#waiting.filter(({ deadline }) => deadline > until)
    for (const { reject } of expired) reject({ type: 'Overloaded', reason, timedOut: true })
  }
}
