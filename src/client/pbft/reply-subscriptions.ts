/**
 * Decides which replicas send replies to a client. A result counts once f+1 replicas have sent it,
 * so the replies of the others are wasted work. After a number of successful operations only f+1
 * remain subscribed: the primary, and those that agreed first. At the first missing reply all
 * replicas are subscribed again, and the next reduction takes twice as many operations. So a faulty
 * replica gains little by behaving correctly only until it is one of the f+1.
 */
export interface ReplySource {
  /** Starts or stops replies from this replica. */
  subscribe(on: boolean): void
}

/** Successful operations in a row before the subscriptions are reduced. */
const SUCCESSES_MIN = 16
const SUCCESSES_MAX = 65_536

export class ReplySubscriptions<L extends ReplySource> {
  readonly #links: readonly L[]
  #faultyMax: number
  #successes = 0
  #needed = SUCCESSES_MIN
  #subscribed: Set<L> | null = null

  /** Begins with all links subscribed. `faultyMax`: f. */
  constructor(links: readonly L[], faultyMax: number) {
    this.#links = links
    this.#faultyMax = faultyMax
  }

  /** Whether only f+1 replicas are subscribed. */
  get isReduced(): boolean {
    return this.#subscribed !== null
  }

  /** Records a successful operation. `by` has the links that delivered the accepted reply. */
  agreed(by: ReadonlySet<L>, primary?: L): void {
    if (this.#subscribed !== null || ++this.#successes < this.#needed) return
    // Keep all subscriptions if fewer than f+1 links agreed: one may relay other replicas' replies.
    if (by.size <= this.#faultyMax) return
    // The primary replies to the requests sent to it anyway, so prefer it until the first failure.
    const first = primary !== undefined && this.#needed === SUCCESSES_MIN ? [primary] : []
    const chosen = new Set([...new Set([...first, ...by])].slice(0, by.size))
    this.#subscribed = chosen
    for (const link of this.#links) if (!chosen.has(link)) link.subscribe(false)
  }

  /**
   * Records a successful operation while only f+1 replicas are subscribed. A new primary is
   * subscribed, and replaces the oldest subscription once requests to the old primary no longer
   * need it. After an earlier failure, the new primary must first have sent a matching reply to
   * this operation (`hasAgreed`).
   */
  ledBy(primary: L, hasAgreed: boolean): void {
    const chosen = this.#subscribed
    if (chosen === null) return
    if (!chosen.has(primary)) {
      if (!hasAgreed && this.#needed > SUCCESSES_MIN) return
      chosen.add(primary)
      primary.subscribe(true)
      this.#successes = 0
    } else if (chosen.size > this.#faultyMax + 1 && ++this.#successes >= SUCCESSES_MIN) {
      const [spare] = [...chosen].filter((link) => link !== primary) as [L]
      chosen.delete(spare)
      spare.subscribe(false)
    }
  }

  /** Subscribes to all replicas again. Called when a reply did not arrive in time. */
  subscribeAll(): void {
    this.#successes = 0
    if (this.#subscribed === null) return
    for (const link of this.#links) if (!this.#subscribed.has(link)) link.subscribe(true)
    this.#subscribed = null
    this.#needed = Math.min(2 * this.#needed, SUCCESSES_MAX)
  }

  /** Subscribes to all replicas and sets f. Call it before a membership change updates links. */
  follow(faultyMax: number): void {
    this.subscribeAll()
    this.#faultyMax = faultyMax
  }

  lost(link: L): void {
    if (this.#subscribed === null || this.#subscribed.has(link)) this.subscribeAll()
  }
}
