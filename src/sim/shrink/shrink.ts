/**
 * Reduces a failing run while it fails in the same way: first time, nodes, kinds of faults and
 * clients, then single faults, disturbed messages and operations. A step counts only if it leaves
 * no more events than before, so the search ends. The same recipe and limits always give the same
 * result.
 *
 * Each removed event changes what happens later, so a smaller run may succeed by chance. So the
 * same cluster is also tried with other event seeds (`luck`), and the smallest failing run is kept.
 */

import { type RandomState, seededRandom } from '../../base/random.js'
import { FAULT_KINDS } from '../faults.js'
import { type Attempt, eventsOf } from './attempt.js'
import { ddmin } from './ddmin.js'
import { withoutRandomEvents } from './handful.js'
import type { Recipe } from './recipe.js'

export interface ShrinkOptions {
  readonly run: (recipe: Recipe) => Attempt
  /** Maximum number of runs, including the first. */
  readonly runsMax: number
  /** Called before each run. Return true to stop the search, for example at a time limit. */
  readonly shouldStop?: () => boolean
  readonly progress?: (progress: Progress) => void
}

export interface Progress {
  readonly runs: number
  readonly events: number
  /** The current pass of the search, such as `nodes` or `operations`. */
  readonly pass: string
}

export interface Shrunk {
  readonly recipe: Recipe
  readonly before: Attempt
  readonly after: Attempt
  readonly runs: number
  /** False if the search stopped at a limit, so the run might shrink further. */
  readonly whole: boolean
}

/** Number of other event seeds to try together with a reduction. */
const LUCKS = 4
/** Number of other event seeds to try on their own while a run is too long to read. */
const LUCKS_MAX = 60
const EVENTS_FEW = 50
/** In runs with more events than this, single events are removed only if the coarse passes fail. */
const EVENTS_MANY = 300
/** The coarse passes count as failed if they leave more than this share of the events. */
const LITTLE = 0.8
/**
 * A shorter recovery timeout, because waiting a full minute is slow and creates many operations. A
 * run that fails with it must also fail with the full timeout.
 */
const HASTY_MS = 10_000
/** The fault phase is not halved below this duration (ms), as hardly anything would happen. */
const FOR_MS_MIN = 100
/** How long a shortened run continues after the time of the failure (ms). */
const BEHIND_MS = 1
const ROUNDS_MAX = 6
/** Random removal of events stops after this many consecutive attempts without success. */
const HANDFULS_MAX = 300

/** Minimizes a failing run. Returns null if the run does not fail. */
export function shrink(recipe: Recipe, options: ShrinkOptions): Shrunk | null {
  const before = options.run(recipe)
  if (before.kind === null) return null
  const search = new Search(recipe, before, options)
  search.reduce()
  const { best, found, runs, whole } = search
  return { recipe: best, before, after: found, runs, whole }
}

class Search {
  best: Recipe
  found: Attempt
  runs = 1
  readonly #options: ShrinkOptions
  readonly #kind: string | null
  readonly #healMs: number
  #pass = ''
  readonly #random: RandomState
  /** Number of other event seeds tried so far, so that none is repeated. */
  #lucks = 0
  #stopped = false
  /** Number of runs that failed in the same way as the original, whatever their size. */
  #alike = 0
  /** True if no other event seed reproduces the failure, so trying more is useless. */
  #isRare = false

  constructor(recipe: Recipe, found: Attempt, options: ShrinkOptions) {
    this.best = recipe
    this.found = found
    this.#kind = found.kind
    this.#healMs = recipe.healMs
    this.#random = seededRandom(recipe.seed)
    this.#options = options
  }

  get whole(): boolean {
    return !this.#stopped
  }

  get #more(): boolean {
    if (!this.#stopped)
      this.#stopped = this.runs >= this.#options.runsMax || this.#options.shouldStop?.() === true
    return !this.#stopped
  }

  reduce(): void {
    if (this.#isLiveness) {
      this.#pass = 'patience'
      this.#try({ healMs: HASTY_MS })
    }
    for (let round = 0; round < ROUNDS_MAX && this.#more; round++) {
      const before = this.#size
      const events = eventsOf(this.found)
      this.#coarse()
      const left = eventsOf(this.found)
      if (left <= EVENTS_MANY || left > events * LITTLE) this.#fine()
      if (this.#size === before && !this.#handfuls()) return
    }
  }

  get #isLiveness(): boolean {
    return this.#kind?.startsWith('liveness') === true
  }

  /**
   * Whether operations may be removed. Not while liveness requires a minimum of them, since a run
   * with fewer would fail for that reason alone.
   */
  get #mayAskLess(): boolean {
    return !this.#isLiveness || this.best.brief
  }

  get #size(): string {
    return JSON.stringify(this.best)
  }

  #coarse(): void {
    this.#pass = 'time'
    if (!this.best.brief) this.#shorten()
    this.#cut()
    this.#pass = 'luck'
    if (!this.#isPicked && eventsOf(this.found) > EVENTS_MANY) this.#otherLucks()
    this.#cut()
    this.#pass = 'nodes'
    const { nodes } = this.found.report
    for (let fewer = 1; fewer < nodes; fewer++) if (this.#tryWithLuck({ nodes: fewer })) break
    this.#pass = 'kinds of fault'
    const kinds = this.found.report.kinds.length
    const drawn = this.#kinds()
    if (kinds > 0) ddmin(drawn, (some) => this.#tryWithLuck({ kinds: some }, 2))
    this.#pass = 'load'
    if (!this.best.plain) this.#tryWithLuck({ plain: true })
    if (!this.best.small) this.#tryWithLuck({ small: true })
    const clients = this.best.clients ?? 8
    for (let fewer = 1; fewer < clients; fewer++) if (this.#tryWithLuck({ clients: fewer })) break
    this.#pass = 'luck'
    // Keep the event seed once single events are selected, as their numbers depend on it.
    if (!this.#isPicked) this.#otherLucks()
    this.#cut()
  }

  /**
   * Drops the run's minimum of operations and faults. If the failure disappears, tries to require
   * one operation after the faults, or to extend the faults until the time of the failure.
   */
  #shorten(): void {
    const forMs = Math.ceil(this.found.report.failure?.atMs ?? 0) + BEHIND_MS
    for (const change of [{}, { progress: 1 }, { forMs }])
      if (this.#try({ brief: true, ...change })) return
  }

  /**
   * Removes single events. Operations go before faults, since most faults are needed only for the
   * operations that they affect.
   */
  #fine(): void {
    this.#pass = 'faults of messages'
    ddmin(this.found.happened.messages, (messages) => this.#try({ messages }))
    this.#pass = 'operations'
    if (this.#mayAskLess)
      ddmin(this.found.happened.operations, (operations) => this.#try({ operations }))
    this.#pass = 'strikes'
    ddmin(this.found.happened.strikes, (strikes) => this.#try({ strikes }))
    this.#pass = 'time'
    this.#cut()
  }

  /**
   * Removes random groups of events, and returns true on success. Removing one event changes all
   * later ones and may hide the failure, so a group may be removable when none of its events is.
   */
  #handfuls(): boolean {
    this.#pass = 'a few at once'
    const events = eventsOf(this.found)
    for (let vain = 0; vain < HANDFULS_MAX && this.#more; vain++) {
      if (eventsOf(this.found) <= EVENTS_FEW) break
      const { operations, ...rest } = withoutRandomEvents(this.found.happened, this.#random)
      if (this.#try(this.#mayAskLess ? { ...rest, operations } : rest)) vain = 0
    }
    return eventsOf(this.found) < events
  }

  #kinds(): NonNullable<Recipe['kinds']> {
    const names = new Set(this.found.report.kinds)
    const all = this.best.kinds ?? FAULT_KINDS
    return all.filter((kind) => names.has(kind))
  }

  get #isPicked(): boolean {
    const { strikes, messages, operations } = this.best
    return strikes !== null || messages !== null || operations !== null
  }

  /** Cuts the run just after the failure, then halves it repeatedly. */
  #cut(): void {
    this.#cutBehind()
    for (let ms = this.best.forMs; ms > FOR_MS_MIN;) {
      ms = Math.ceil(ms / 2)
      if (!this.#try({ forMs: ms })) return
    }
  }

  #cutBehind(): void {
    const at = Math.ceil(this.found.report.failure?.atMs ?? 0) + BEHIND_MS
    if (at < this.best.forMs) this.#try({ forMs: at })
  }

  #tryWithLuck(change: Partial<Recipe>, lucks = LUCKS): boolean {
    if (this.#try(change)) return true
    if (this.#isPicked || this.#isRare) return false
    for (let i = 0; i < lucks; i++) {
      if (!this.#try({ ...change, luck: this.#luck() })) continue
      this.#cutBehind()
      return true
    }
    return false
  }

  #otherLucks(): void {
    if (this.#isRare) return
    const alike = this.#alike
    const runsMax = this.runs + Math.min(LUCKS_MAX, this.#options.runsMax / 4)
    for (let i = 0; this.runs < runsMax && this.#more; i++) {
      if (i >= 3 * LUCKS && eventsOf(this.found) <= EVENTS_FEW) return
      if (this.#try({ luck: this.#luck() })) this.#cutBehind()
    }
    this.#isRare = this.#alike === alike
  }

  #luck(): number {
    return this.best.seed * 1_000 + ++this.#lucks
  }

  /** Tries a change, and keeps it if the run fails in the same way with no more events. */
  #try(change: Partial<Recipe>): boolean {
    if (!this.#more) return false
    const recipe = { ...this.best, ...change }
    const tried = this.#options.run(recipe)
    this.runs++
    if (tried.kind === this.#kind) this.#alike++
    const events = eventsOf(this.found)
    const smaller =
      change.luck === undefined ? eventsOf(tried) <= events : this.#isSmaller(tried, change)
    const better = tried.kind === this.#kind && smaller && this.#failsInTime(recipe)
    if (better) {
      this.best = recipe
      this.found = tried
    }
    this.#options.progress?.({ runs: this.runs, events: eventsOf(this.found), pass: this.#pass })
    return better
  }

  /** Whether a run that fails with a shortened recovery timeout also fails with the full one. */
  #failsInTime(recipe: Recipe): boolean {
    if (recipe.healMs >= this.#healMs) return true
    this.runs++
    return this.#options.run({ ...recipe, healMs: this.#healMs }).kind === this.#kind
  }

  /**
   * Whether a run with another event seed is small enough: it must have fewer events, or at most as
   * many if the change also reduces something else.
   */
  #isSmaller(tried: Attempt, change: Partial<Recipe>): boolean {
    const [now, before] = [eventsOf(tried), eventsOf(this.found)]
    return Object.keys(change).length > 1 ? now <= before : now < before
  }
}
