/**
 * Makes conflicting processes take turns; otherwise the one nearest to the leader would always win.
 * A failed commit writes a key called a ticket. Its process then waits until every older ticket has
 * been rewritten or deleted. Tickets only provide fairness: safety depends on the Txn's
 * comparisons.
 */
import crypto from 'node:crypto'
import { compare } from '../../client/etcd/txn.js'
import type { RequestOp, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { startingWith, TICKETS } from '../format/paths.js'
import type { ChangeFeed, Listener } from '../store/feed.js'
import type { Entry, Store } from '../store/store.js'
import { Sleeper } from '../store/waiting.js'
import type { CommitGroup } from './group.js'
import type { CommitResult } from './writer.js'

/** A waiting process deletes the oldest ticket if its owner does not rewrite it in this time. */
const TURN_MS = 500
const TURN_MS_MIN = 4
/** A process stops taking turns after this many commits that read no other process's new writes. */
const QUIET_COMMITS = 4
/**
 * The value of a ticket whose process conflicted although it was that process's turn. The other
 * writer must have had no ticket, so this value makes every writer take turns.
 */
const URGENT = 'urgent'

export class TicketQueue {
  readonly #store: Store
  readonly #feed: ChangeFeed
  readonly #path = `${TICKETS}/${crypto.randomUUID()}`
  readonly #sleeper = new Sleeper()
  /** The revision of this process's ticket (its place in the queue), or 0 if it has none. */
  #ticket = 0
  /** The tickets that this process waits for, oldest first. */
  #ahead: Entry[] = []
  /** The revision of each ticket that changed during the commit in flight. Null between commits. */
  #moved: Map<string, number> | null = null
  #commitsLeft = 0
  #respondedAt = 0
  #committedAt = 0
  /**
   * True if no other writer is active: our last two commits had consecutive revisions, and no
   * ticket remained.
   */
  #isAlone = false
  /** True if the commit in flight reads the list of tickets only in its failure branch. */
  #skipsTickets = false
  readonly #listAll: RequestOp

  constructor(store: Store, feed: ChangeFeed) {
    this.#store = store
    this.#feed = feed
    this.#listAll = store.get(startingWith(`${TICKETS}/`))
  }

  /** True if a recent commit conflicted, or found that another process demands taking turns. */
  get isContended(): boolean {
    return this.#commitsLeft > 0
  }

  /**
   * Waits until it is this process's turn to commit. Each long wait for a ticket halves the timeout
   * for the next ticket, so that the tickets of many crashed processes cost little time.
   */
  async wait(): Promise<void> {
    let turnMs = TURN_MS
    for (let [first] = this.#ahead; first !== undefined; [first] = this.#ahead) {
      this.#feed.listen(TICKETS, this.#onChange)
      const began = performance.now()
      const hasMoved = await this.#sleeper.sleep(turnMs)
      if (performance.now() - began > turnMs / 2) turnMs = Math.max(TURN_MS_MIN, turnMs / 2)
      if (hasMoved) continue
      this.#ahead.shift()
      this.#delete(first.path, first.revision)
    }
  }

  /** Returns the operations that write and list tickets, for each branch of a commit's Txn. */
  operations(
    group: CommitGroup,
    lease: string,
    wantsTurn: boolean,
  ): Pick<TxnRequest, 'success' | 'failure'> {
    const store = this.#store
    if (this.#commitsLeft > 0 && group.hasReadNewerThan(this.#committedAt))
      this.#commitsLeft = QUIET_COMMITS
    this.#moved = new Map()
    // Skip listing the tickets if this is the only writer and the revision is unchanged. A new
    // ticket raises the revision, so if this commit misses the ticket, the next commit lists it.
    this.#skipsTickets = this.#isAlone && store.revision === this.#respondedAt
    this.#isAlone = false
    const all = this.#listAll
    const ticket = store.set(this.#path, this.#ticket > 0 ? URGENT : '', lease)
    return {
      success: this.#skipsTickets
        ? []
        : [store.set(this.#path, this.#commitsLeft > 1 ? '' : undefined, lease), all],
      failure: wantsTurn || this.#ticket > 0 ? [ticket, all] : [],
    }
  }

  onResponse({ succeeded, revision, last }: CommitResult): void {
    this.#ticket = !succeeded || this.#commitsLeft > 1 ? revision : 0
    const isSkipped = succeeded && this.#skipsTickets
    const tickets = isSkipped || last === undefined ? [] : this.#store.entriesOf(last)
    const isEmpty = succeeded && last !== undefined && tickets.length === 0
    this.#isAlone = isEmpty && revision === this.#respondedAt + 1
    const others = tickets
      .filter(({ path }) => path !== this.#path)
      .filter(({ path }) => (this.#moved?.get(path) ?? 0) <= revision)
      .sort((a, b) => a.revision - b.revision)
    const isContended = !succeeded || others.some(({ text }) => text === URGENT)
    this.#ahead = isContended || this.#ticket > 0 ? others : []
    this.#commitsLeft = isContended ? QUIET_COMMITS : Math.max(0, this.#commitsLeft - 1)
    this.#moved = null
    this.#respondedAt = revision
    if (succeeded) this.#committedAt = revision
  }

  /** Gives up the ticket, because the process has nothing to commit. */
  release(): void {
    if (this.#ticket > 0) this.#delete(this.#path, this.#ticket)
    this.#ticket = 0
    this.#commitsLeft = 0
    this.#moved = null
  }

  readonly #onChange: Listener = ({ path, revision }) => {
    if (path !== null) this.#moved?.set(path, revision)
    if (revision <= this.#respondedAt) return
    const [first] = this.#ahead
    this.#ahead = path === null ? [] : this.#ahead.filter((one) => one.path !== path)
    if (this.#ahead[0] !== first) this.#sleeper.wake()
  }

  #delete(path: string, revision: number): void {
    const store = this.#store
    const isUnmoved = compare.modRevision(store.keyOf(path), '=', revision)
    // If the deletion fails, the next process that waits for this ticket deletes it.
    store.txn({ compare: [isUnmoved], success: [store.set(path, undefined)] }).catch(() => {})
  }
}
