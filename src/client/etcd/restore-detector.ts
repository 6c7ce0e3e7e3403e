/**
 * Finds out whether a watch has resumed on a restored or replaced cluster. Such a cluster reuses
 * revisions that the watch has passed, so the watch would silently skip their changes. A response
 * header only raises a suspicion, because members lag and one cluster can report several ids.
 */
import type { Member, ResponseHeader } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { ClientError } from '../errors.js'
import { rangeRequest } from '../kv.js'
import type { Calls } from './calls.js'
import { MEMBER_LIST, RANGE } from './methods.js'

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
    const hasOtherId = round.some(({ former }) => former !== null)
    const list = hasOtherId ? calls.at(endpoint, MEMBER_LIST, { linearizable: false }) : null
    const members = (await list?.catch(unlessTransient))?.members ?? []
    return round.map((one) => one.revision > (current ?? one.revision) || isReplaced(one, members))
  }
}

/**
 * Whether a new cluster id stands for a new cluster. It does not if the members merely derive
 * different ids from their own lists of peer addresses, or gateways from their own keys.
 */
function isReplaced({ header, former }: Suspicion, members: readonly Member[]): boolean {
  if (former === null || members.some(({ name }) => GATEWAY_NAME.test(name))) return false
  return former.memberId === header.memberId || !members.some(({ ID }) => ID === former.memberId)
}

/** Returns null if the cluster rejects the request, which a retry would not change. */
function unlessTransient(error: unknown): null {
  const kind = error instanceof ClientError ? error.kind : null
  if (kind === 'NotPermitted' || kind === 'InvalidRequest') return null
  throw error
}
