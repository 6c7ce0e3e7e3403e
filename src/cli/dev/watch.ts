/** Follows the leader of a development cluster, like any other client. */
import { Client } from '../../client/client.js'
import { ClientError } from '../../client/errors.js'
import type { PbftTrust } from '../../client/index.js'
import { PROBE } from './probe.js'

/** The polling intervals before the first leader is known, and afterwards. */
const FIRST_POLL_MS = 50
const POLL_MS = 250
const ASK_TIMEOUT_MS = 1_000

export interface LeaderInfo {
  readonly leader: string
  readonly term: number
}

interface WatchedNode {
  readonly name: string
  readonly endpoint: string
}

export class ClusterWatch {
  readonly #nodes: readonly WatchedNode[]
  readonly #onLeader: (leadership: LeaderInfo) => void
  readonly #client: Client
  #timer: NodeJS.Timeout | null = null
  #known: LeaderInfo | null = null
  /** True if authentication is enabled, so that this client's requests are rejected. */
  #refused = false
  #closed = false

  /** Starts polling the nodes. With PBFT, `pbft` has the keys of the replicas to trust. */
  constructor(
    nodes: readonly WatchedNode[],
    onLeader: (leadership: LeaderInfo) => void,
    pbft: PbftTrust | null = null,
  ) {
    this.#nodes = nodes
    this.#onLeader = onLeader
    const trust = pbft === null ? {} : { pbft }
    const endpoints = nodes.map(({ endpoint }) => endpoint)
    this.#client = new Client({ endpoints, dialTimeoutMs: ASK_TIMEOUT_MS, ...trust })
    this.#later()
  }

  close(): void {
    this.#closed = true
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#client.close()
  }

  #later(): void {
    if (this.#closed) return
    const pause = this.#known === null && !this.#refused ? FIRST_POLL_MS : POLL_MS
    this.#timer = setTimeout(() => {
      this.#poll().then(
        () => this.#later(),
        () => this.#later(),
      )
    }, pause)
  }

  async #poll(): Promise<void> {
    const seen = await Promise.allSettled(this.#nodes.map((node) => this.#leadershipOf(node)))
    const [leader] = seen
      .flatMap((one) => (one.status === 'fulfilled' && one.value !== null ? [one.value] : []))
      .sort((a, b) => b.term - a.term)
    if (leader === undefined || leader.term <= (this.#known?.term ?? -1) || this.#closed) return
    // Confirm the leader with a linearizable read, which succeeds only once a quorum accepts it.
    if (!this.#refused) await this.#client.query(PROBE, { timeoutMs: ASK_TIMEOUT_MS })
    if (this.#closed) return
    this.#known = leader
    this.#onLeader(leader)
  }

  /** Returns null if the node does not lead. Rejects if it does not respond. */
  async #leadershipOf({ name, endpoint }: WatchedNode): Promise<LeaderInfo | null> {
    if (this.#refused) return publicLeadershipOf({ name, endpoint })
    try {
      const { role, term } = await this.#client.status(endpoint, { timeoutMs: ASK_TIMEOUT_MS })
      return role === 'leader' || role === 'primary' ? { leader: name, term } : null
    } catch (error) {
      if (error instanceof ClientError && REFUSALS.includes(error.kind)) this.#refused = true
      throw error
    }
  }
}

const REFUSALS: readonly string[] = ['InvalidRequest', 'NotPermitted']

/** Reads the leadership from HTTP pages that need no login. A ready leader has a quorum. */
async function publicLeadershipOf({ name, endpoint }: WatchedNode): Promise<LeaderInfo | null> {
  const read = async (page: string): Promise<string> => {
    const signal = AbortSignal.timeout(ASK_TIMEOUT_MS)
    const response = await fetch(`http://${endpoint}/${page}`, { signal })
    return response.ok ? response.text() : ''
  }
  const metrics = await read('metrics')
  if (!/^etcd_server_is_leader 1$/m.test(metrics) || (await read('readyz')) === '') return null
  return { leader: name, term: Number(/^quorate_term (\d+)$/m.exec(metrics)?.[1]) }
}
