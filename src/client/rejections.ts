/** Beyond this many endpoints, the oldest rejection is dropped. Endpoints can come and go. */
const ENDPOINTS_MAX = 64

/**
 * Remembers why nodes have rejected a call. A running node's reason, such as a lost quorum, explains
 * the call's failure better than a later failure to connect to another node.
 */
export class Rejections<T> {
  readonly #byEndpoint = new Map<string, T>()

  /**
   * Records a node's rejection. Null withdraws it, because the node has since failed otherwise. A
   * dial timeout is no reason for that: the client redials a node without a leader, and the last
   * attempt has little time left.
   */
  note(endpoint: string, rejection: T | null): void {
    this.#byEndpoint.delete(endpoint)
    if (rejection !== null) this.#byEndpoint.set(endpoint, rejection)
    const [oldest = ''] = this.#byEndpoint.keys()
    if (this.#byEndpoint.size > ENDPOINTS_MAX) this.#byEndpoint.delete(oldest)
  }

  get newest(): T | null {
    return [...this.#byEndpoint.values()].at(-1) ?? null
  }
}
