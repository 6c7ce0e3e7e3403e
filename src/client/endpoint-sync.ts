/** Replaces a client's endpoints regularly with the client URLs of the cluster's voting members. */
import { messageOf } from '../base/error-code.js'
import { TIMER_MS_MAX } from '../base/timers.js'
import type { MemberListResponse } from '../gen/etcd/api/etcdserverpb/rpc.js'
import { invalid } from './arguments.js'
import { publish } from './diagnostics.js'
import { mayFollowHint, parseEndpoints } from './endpoints.js'

const ENDPOINTS_MAX = 64

interface SyncedClient {
  /** Requests the member list from this endpoint, without retries. */
  memberList(endpoint: string): Promise<MemberListResponse>
  /** Called after each refresh, so that the client can close connections that are now idle. */
  use(endpoints: readonly string[]): void
}

export class EndpointSync {
  readonly #given: readonly string[]
  readonly #intervalMs: number
  readonly #client: SyncedClient
  #endpoints: readonly string[]
  /** The timer of the next refresh. Null after `close`. */
  #timer: NodeJS.Timeout | null

  /** Starts the first refresh. Throws ClientError (InvalidRequest) if the interval is invalid. */
  constructor(given: readonly string[], intervalMs: number, client: SyncedClient) {
    if (!(intervalMs > 0)) throw invalid('syncEndpointsMs', 'a number of ms above 0', intervalMs)
    this.#given = given
    this.#endpoints = given
    this.#intervalMs = Math.min(intervalMs, TIMER_MS_MAX)
    this.#client = client
    this.#timer = setTimeout(() => this.#sync(), 0).unref()
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
  }

  async #sync(): Promise<void> {
    const endpoints = await this.#find()
    if (this.#timer === null) return
    this.#timer = setTimeout(() => this.#sync(), this.#intervalMs).unref()
    const isChanged = endpoints.toSorted().join() !== this.#endpoints.toSorted().join()
    if (isChanged) this.#endpoints = endpoints
    this.#client.use(this.#endpoints)
    if (isChanged) publish('endpoints', { endpoints })
  }

  async #find(): Promise<readonly string[]> {
    // Also ask the configured endpoints: a DNS name may still work after all members were replaced.
    for (const asked of new Set([...this.#endpoints, ...this.#given])) {
      const list = await this.#ask(asked)
      if (list === null) continue
      const listed = this.#urlsOf(list)
      // Check that each URL leads to this cluster, because a member may advertise `localhost`.
      const answering = await Promise.all(
        listed.map(async (url) => {
          const other = url === asked ? list : await this.#ask(url)
          return other !== null && other.header?.clusterId === list.header?.clusterId
        }),
      )
      if (!answering.includes(true)) return this.#given
      // Keep a known endpoint even if it does not respond, since its member may be restarting.
      return listed.filter((url, i) => answering[i] || this.#endpoints.includes(url))
    }
    return this.#endpoints
  }

  #urlsOf({ members }: MemberListResponse): string[] {
    const urls = members
      .flatMap(({ isLearner, clientURLs }) => (isLearner ? [] : clientURLs))
      .map((url) => parseEndpoints([url]))
      .flatMap((parsed) => ('bad' in parsed ? [] : parsed.endpoints))
    return [...new Set(urls)]
      .filter((url) => mayFollowHint(this.#given, url))
      .slice(0, ENDPOINTS_MAX)
  }

  async #ask(endpoint: string): Promise<MemberListResponse | null> {
    try {
      return await this.#client.memberList(endpoint)
    } catch (error) {
      if (this.#timer !== null) publish('failure', { endpoint, reason: messageOf(error) })
      return null
    }
  }
}
