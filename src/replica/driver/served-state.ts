/**
 * Feeds the state machine in serving.ts, which decides when stale reads and watches may start. Also
 * records in the commit mark how much of the log clients may have seen.
 */
import type { CommitMark } from '../../consensus/commit-mark.js'
import type { CoreStatus } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import type { ReadDone } from './outcomes.js'
import type { Reads } from './reads.js'
import { isConfirmed, type Serving, type ServingInput, stepServing } from './serving.js'
import type { Ports } from './setup.js'

interface ServedStateSetup {
  readonly electionTimeoutMs: number
  readonly commitMark: Ports['commitMark']
  readonly reads: Reads
  readonly status: () => CoreStatus
}

export class ServedState {
  readonly #serving: Serving
  readonly #setup: ServedStateSetup
  /** True while the read from `#askCommitted` is in flight. */
  #asksCommitted = false
  /** The last mark that was written. */
  #commitMark: CommitMark
  /** True once a commit mark has been written since startup. */
  #hasMark = false

  constructor(serving: Serving, setup: ServedStateSetup) {
    this.#serving = serving
    this.#setup = setup
    this.#commitMark = { ...serving.marked, shown: serving.target }
  }

  applied(index: Index): void {
    if (!isConfirmed(this.#serving)) this.#serve({ type: 'Applied', index })
  }

  tick(now: number): void {
    if (isConfirmed(this.#serving)) return
    const { leader, reported } = this.#setup.status()
    const { provesItself } = this.#serving
    if (reported !== undefined) this.#serve({ type: 'Reported', index: reported.executed })
    // A PBFT replica knows its view's primary even when isolated, so use the peers' reports.
    const isLed = provesItself ? reported !== undefined : leader !== null
    this.#serve({ type: 'Tick', now, isLed })
    if (!provesItself && !this.#asksCommitted) this.#askCommitted()
  }

  /**
   * Sends an empty linearizable read. When it is ready, this node has applied all that the leader
   * knew to be committed.
   */
  #askCommitted(): void {
    this.#asksCommitted = true
    const done: ReadDone = ({ type }) => {
      this.#asksCommitted = false
      if (type === 'Ready') this.#serve({ type: 'Confirmed' })
      else if (type === 'Unsupported') this.#serve({ type: 'ProvesItself' })
    }
    this.#setup.reads.add(Number.POSITIVE_INFINITY, done, true)
  }

  #serve(input: ServingInput): void {
    const wasOpen = this.#serving.isOpen
    stepServing(this.#serving, input, this.#setup.electionTimeoutMs)
    // Entries applied while the gate was closed may be served from now on, and need a mark.
    if (!wasOpen && this.#serving.isOpen) this.markCommitted()
  }

  /**
   * Writes the commit mark before the state machine applies this turn's entries, and thus before a
   * client can see them. A node that has no mark from its previous run writes none until it starts
   * serving. Otherwise:
   * 1. It starts without a mark, finds no leader, and marks its snapshot's index.
   * 2. It restarts, still isolated.
   * 3. It trusts the mark, and serves a state older than one that it has served before.
   */
  markCommitted(): void {
    if (!this.#serving.isOpen && !this.#serving.isMarked) return
    const last = this.#commitMark
    const { settled = last, appliedIndex } = this.#setup.status()
    const { index, term } = settled.index > last.index ? settled : last
    const shown = Math.max(last.shown, appliedIndex)
    const isSame = index === last.index && shown === last.shown
    // A node that serves its state needs a mark even if nothing new is committed.
    if (isSame && (this.#hasMark || !this.#serving.isOpen)) return
    this.#hasMark = true
    this.#commitMark = { index, term, shown }
    this.#setup.commitMark.write(this.#commitMark)
  }
}
