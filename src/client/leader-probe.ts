/**
 * Detects whether an endpoint can still commit its pending commands. It polls the members' status,
 * which costs a slow link less than resending each command.
 */
import type { StatusResponse } from '../gen/quorate/v1/quorate.js'
import { asRpcError } from './attempts.js'
import type { Channels } from './channels.js'
import { STATUS } from './methods.js'
import { now } from './runner.js'
import { hintedEndpoint, verdictOfError } from './verdict.js'

const POLL_MS_MIN = 100
const POLL_MS_MAX = 1_000
/** The poll interval, as a fraction of the time since the first poll. */
const POLL_SHARE = 0.25
const STATUS_TIMEOUT_MS = 5_000

type Report = Pick<StatusResponse, 'role' | 'term' | 'leader' | 'leaderEndpoint' | 'commitIndex'>

/**
 * Polls the members while commands are overdue at one endpoint. It is created only then, so no
 * status report that it holds is older than those commands.
 */
export class LeaderProbe {
  readonly #endpoint: string
  readonly #channels: Channels
  readonly #reports = new Map<string, Report>()
  readonly #pending = new Set<string>()
  readonly #startedAt = now()
  #pollAt = 0
  #voters = 0
  #isRejected = false

  constructor(endpoint: string, channels: Channels) {
    this.#endpoint = endpoint
    this.#channels = channels
  }

  poll(endpoints: readonly string[], at: number): void {
    if (at < this.#pollAt) return
    const intervalMs = Math.max(POLL_MS_MIN, POLL_SHARE * (at - this.#startedAt))
    this.#pollAt = at + Math.min(intervalMs, POLL_MS_MAX)
    for (const endpoint of endpoints)
      if (!this.#pending.has(endpoint) && !this.#channels.avoids(endpoint)) void this.#ask(endpoint)
  }

  /**
   * Whether the pending commands may be lost because the endpoint no longer leads. If it forwards
   * them (`isForwarded`), it only has to know a leader.
   */
  suspectsLoss(isForwarded: boolean): boolean {
    if (this.#isRejected) return true
    const own = this.#reports.get(this.#endpoint)
    const reports = [...this.#reports.values()]
    if (own === undefined) return !isForwarded && reports.some((one) => this.#namesOther(one))
    if (isForwarded ? own.leader === '' : own.role !== 'leader') return true
    return reports.some(({ term }) => term > own.term)
  }

  #namesOther({ role, leader, leaderEndpoint }: Report): boolean {
    if (role === 'leader') return true
    // Only followers have responded. If just one voter is missing, it is the leader, and is at this
    // endpoint. Otherwise compare the leader's advertised address.
    return (
      leader !== '' &&
      this.#reports.size + 1 < this.#voters &&
      hintedEndpoint(leaderEndpoint) !== this.#endpoint
    )
  }

  async #ask(endpoint: string): Promise<void> {
    this.#pending.add(endpoint)
    try {
      const options = { timeoutMs: STATUS_TIMEOUT_MS, isBackground: true }
      const report = await this.#channels.to(endpoint).unary(STATUS, {}, options)
      const before = this.#reports.get(endpoint) ?? report
      this.#reports.set(endpoint, report)
      this.#voters = report.configuration?.voters.length ?? 0
      // Poll less often: a member that commits has a quorum, and polls add to its load.
      if (endpoint === this.#endpoint && report.commitIndex > before.commitIndex)
        this.#pollAt = now() + POLL_MS_MAX
    } catch (error) {
      // If a proxy rejects Status calls, fall back to retrying after the attempt timeout.
      this.#isRejected ||= verdictOfError(asRpcError(error)).type === 'Rejected'
    }
    this.#pending.delete(endpoint)
  }
}
