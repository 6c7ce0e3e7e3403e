/**
 * Finds out whether a watch has resumed on a restored or replaced cluster. Such a cluster reuses
 * revisions that the watch has passed, so the watch would silently skip their changes. A response
 * header only raises a suspicion, because members lag and one cluster can report several ids.
 */
import type { ResponseHeader } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { ClientError } from '../errors.js'
import { rangeRequest } from '../kv.js'
import type { Calls } from './calls.js'
import { MEMBER_LIST, NODE_STATUS, RANGE } from './methods.js'

/** The pause after a check that has failed, e.g. for lack of a quorum. */
const RETRY_MS = 500
/** A PBFT gateway lists itself as the only member, under such a name. */
const GATEWAY_NAME = /^gateway-[0-9a-f]{8}$/

export interface Suspicion {
  /** The header with which a member has confirmed the watch. */
  readonly header: ResponseHeader
  /** The watch's previous header, if that has another cluster id. */
  readonly former: ResponseHeader | null
  /** The highest revision that the watch knows to have existed. */
  readonly revision: number
  /** A key that the client may read. */
  readonly key: Uint8Array
  onVerdict(isRestored: boolean): void
}

export class RestoreDetector {
  readonly #calls: Calls
  /** At most one per watch. */
  readonly #pending = new Set<Suspicion>()
  #isChecking = false

  constructor(calls: Calls) {
    this.#calls = calls
  }

  /** Checks until there is a verdict. Returns a function that withdraws the suspicion. */
  check(suspicion: Suspicion): () => void {
    this.#pending.add(suspicion)
    if (!this.#isChecking) void this.#checkPending()
    return () => this.#pending.delete(suspicion)
  }

  /** Checks in rounds, so that many watches share a request that was sent after their suspicion. */
  async #checkPending(): Promise<void> {
    this.#isChecking = true
    while (this.#pending.size > 0) {
      const round = [...this.#pending]
      const verdicts = await this.#verdictsOf(round).catch(() => null)
      // Use the global timer: fake timers in tests do not replace those of `timers/promises`.
      if (verdicts === null) await new Promise((resolve) => setTimeout(resolve, RETRY_MS).unref())
      else
        for (const [at, one] of round.entries())
          if (this.#pending.delete(one)) one.onVerdict(verdicts[at] === true)
    }
    this.#isChecking = false
  }

  async #verdictsOf(round: readonly Suspicion[]): Promise<boolean[]> {
    const calls = this.#calls
    const endpoint = calls.nextEndpoint()
    const behind = round.find(({ header, revision }) => header.revision < revision)
    // A linearizable read returns every revision that has existed, even at a member that lags.
    const read = behind && calls.at(endpoint, RANGE, rangeRequest(behind.key, { countOnly: true }))
    const current = (await read?.catch(unlessTransient))?.header?.revision
    const replaced = await this.#replaced(endpoint, round)
    return round.map((one) => one.revision > (current ?? one.revision) || replaced.has(one))
  }

  /**
   * Returns the suspicions whose new cluster id stands for a new cluster. Members derive that id from
   * their own lists of peer addresses, so the watch's former member must be missing too. Over PBFT
   * not even that is proof: a replica derives the id at each startup, and a gateway from its key.
   */
  async #replaced(endpoint: string, round: readonly Suspicion[]): Promise<Set<Suspicion>> {
    const moved = round.filter(({ former }) => former !== null)
    if (moved.length === 0) return new Set()
    const request = { linearizable: false }
    const list = await this.#calls.at(endpoint, MEMBER_LIST, request).catch(unlessTransient)
    if (list === null || list.members.some(({ name }) => GATEWAY_NAME.test(name))) return new Set()
    const replaced = moved.filter(
      ({ former }) => !list.members.some(({ ID }) => ID === former?.memberId),
    )
    if (replaced.length === 0) return new Set()
    // etcd rejects this method.
    const status = await this.#calls.at(endpoint, NODE_STATUS, {}).catch(unlessTransient)
    return new Set(status?.protocol === 'pbft' ? [] : replaced)
  }
}

/** Returns null if the cluster rejects the request, which a retry would not change. */
function unlessTransient(error: unknown): null {
  const kind = error instanceof ClientError ? error.kind : null
  if (kind === 'NotPermitted' || kind === 'InvalidRequest') return null
  throw error
}
