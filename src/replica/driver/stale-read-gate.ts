/**
 * Decides when a restarted node may serve stale reads and watches, by the rules in serving.ts. Also
 * writes the commit mark, a file that records how much of the log clients may have seen.
 */
import type { CommitMark } from '../../consensus/commit-mark.js'
import type { CoreStatus } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import type { ReadDone } from './outcomes.js'
import type { PendingReads } from './reads.js'
import { isConfirmed, type Serving, type ServingInput, stepServing } from './serving.js'
import type { Ports } from './setup.js'

interface StaleReadGateSetup {
  readonly electionTimeoutMs: number
  readonly commitMark: Ports['commitMark']
  readonly reads: PendingReads
  readonly status: () => CoreStatus
}

export class StaleReadGate {
  readonly #serving: Serving
  readonly #setup: StaleReadGateSetup
  /** True while the read from `#requestConfirmation` is in flight. */
  #isConfirming = false
  #commitMark: CommitMark
  /** True once a commit mark has been written since startup. */
  #hasMark = false

  constructor(serving: Serving, setup: StaleReadGateSetup) {
    this.#serving = serving
    this.#setup = setup
    this.#commitMark = { ...serving.marked, shown: serving.target }
  }

  applied(index: Index): void {
    if (!isConfirmed(this.#serving)) this.#step({ type: 'Applied', index })
  }

  tick(now: number): void {
    if (isConfirmed(this.#serving)) return
    const { leader, reported } = this.#setup.status()
    const { provesItself } = this.#serving
    if (reported !== undefined) this.#step({ type: 'Reported', index: reported.executed })
    // A PBFT replica knows its view's primary even when isolated, so use the peers' reports.
    const isLed = provesItself ? reported !== undefined : leader !== null
    this.#step({ type: 'Tick', now, isLed })
    if (!provesItself && !this.#isConfirming) this.#requestConfirmation()
  }

  /**
   * Sends an empty linearizable read. Once that read is ready, this node has applied all that the
   * leader knew to be committed.
   */
  #requestConfirmation(): void {
    this.#isConfirming = true
    const done: ReadDone = ({ type }) => {
      this.#isConfirming = false
      if (type === 'Ready') this.#step({ type: 'Confirmed' })
      else if (type === 'Unsupported') this.#step({ type: 'ProvesItself' })
    }
    this.#setup.reads.add(Number.POSITIVE_INFINITY, done, true)
  }

  #step(input: ServingInput): void {
    const wasOpen = this.#serving.isOpen
    stepServing(this.#serving, input, this.#setup.electionTimeoutMs)
    // Write the commit mark now, because clients can now see the entries applied so far.
    if (!wasOpen && this.#serving.isOpen) this.markCommitted()
  }

  /**
   * Writes the commit mark before the state machine applies this turn's entries, and thus before a
   * client can see them. A node that has no mark from its previous run writes none until it starts
   * serving. Otherwise:
   * 1. It starts without a mark, finds no leader, and writes its snapshot's index as the mark.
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
    // Skip an unchanged commit mark, except the first one after the node starts to serve reads.
    if (isSame && (this.#hasMark || !this.#serving.isOpen)) return
    this.#hasMark = true
    this.#commitMark = { index, term, shown }
    this.#setup.commitMark.write(this.#commitMark)
  }
}
