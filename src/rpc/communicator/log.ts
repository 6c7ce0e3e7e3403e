/** Logs each event once per change, so that repeated attempts do not flood the log. */
import type { CommunicatorEvent } from './types.js'

/**
 * Rate-limits the log for a caller that alternates between rejection reasons, or between being
 * rejected and accepted.
 */
const REFUSALS_AGAIN_MS_MIN = 10_000
/** Limits the reasons that are logged for one peer between two connections. */
const REASONS_MAX = 8

/** A deduplicating event log. Its maps stay small, because unknown peer names are not stored. */
export class DedupedEventLog {
  readonly #sink: (event: CommunicatorEvent) => void
  readonly #last = new Map<string, string>()
  /** For each peer, the logged reasons why it was unreachable since it was last connected. */
  readonly #unreachable = new Map<string, Set<string>>()
  /** By peer: the rejection codes since it was last accepted, and when (ms) one was last logged. */
  readonly #refused = new Map<string, { readonly codes: Set<string>; at: number }>()

  constructor(sink: (event: CommunicatorEvent) => void) {
    this.#sink = sink
  }

  tell(event: CommunicatorEvent): void {
    if (event.type === 'snapshot-failed' || this.#isNews(event)) this.#sink(event)
  }

  /** Records that the peer was accepted, so that a later rejection is logged again. */
  welcomed(peer: string): void {
    const refused = this.#refused.get(peer)
    if (refused !== undefined && performance.now() - refused.at >= REFUSALS_AGAIN_MS_MIN)
      this.#refused.delete(peer)
  }

  #isNews(event: CommunicatorEvent): boolean {
    if (event.type === 'peer-refused') return this.#isNewRefusal(event.peer, event.code)
    if (event.type === 'peer-connected') this.#unreachable.delete(event.peer)
    const isNewReason = event.type === 'peer-unreachable' && this.#isNewReason(event)
    const text = event.type === 'peer-unreachable' ? event.type : JSON.stringify(event)
    if (this.#last.get(event.peer) === text && !isNewReason) return false
    this.#last.set(event.peer, text)
    return true
  }

  /**
   * Whether this failure reason has not been logged yet. Each is logged, because the cause can
   * change, e.g. if the peer restarts with an expired certificate.
   */
  #isNewReason({ peer, reason }: { readonly peer: string; readonly reason: string }): boolean {
    const reasons = this.#unreachable.get(peer) ?? new Set()
    this.#unreachable.set(peer, reasons)
    // Ignore ports and times, which vary between attempts.
    const plain = reason.replace(/[0-9]+/g, '')
    if (reasons.has(plain) || reasons.size === REASONS_MAX) return false
    reasons.add(plain)
    return true
  }

  #isNewRefusal(peer: string, code: string): boolean {
    const refused = this.#refused.get(peer) ?? { codes: new Set(), at: 0 }
    if (refused.codes.has(code)) return false
    refused.codes.add(code)
    refused.at = performance.now()
    this.#refused.set(peer, refused)
    return true
  }
}
