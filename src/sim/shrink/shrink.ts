/**
 * Reduces a failing run while it fails in the same way: first time, nodes, kinds of faults and
 * clients, then single strikes, disturbed messages and operations. A step counts only if it leaves
 * no more events than before, so the search ends. The same recipe and limits always give the same
 * result.
 *
 * Each removed event changes what happens later, so a smaller run may succeed by chance. So the
 * same cluster is also tried with other random events, and the smallest failing run is kept.
 */

import { type RandomState, seededRandom } from '../../base/random.js'
import { FAULT_KINDS } from '../faults.js'
import { type Attempt, eventsOf } from './attempt.js'
import { ddmin } from './ddmin.js'
import { withoutHandful } from './handful.js'
import type { Recipe } from './recipe.js'

export interface ShrinkOptions {
  readonly run: (recipe: Recipe) => Attempt
  /** Maximum number of runs, including the first. */
  readonly runsMax: number
  /** Called before each run. Use it for a time limit, as this code has no clock. */
  readonly shouldStop?: () => boolean
  /** Called after each run. */
  readonly progress?: (progress: Progress) => void
}

export interface Progress {
  readonly runs: number
  readonly events: number
  /** What is being removed. */
  readonly pass: string
}

export interface Shrunk {
  readonly recipe: Recipe
  readonly before: Attempt
  readonly after: Attempt
  readonly runs: number
  /** False if it ended at a limit and could be reduced further. */
  readonly whole: boolean
}

/** Number of other event seeds to try together with a reduction. */
const LUCKS = 4
/** Number of other event seeds to try on their own while a run is too long to read. */
const LUCKS_MAX = 60
const EVENTS_FEW = 50
/** In runs with more events than this, single events are only removed if nothing else helps. */
const EVENTS_MANY = 300
/** A reduction that leaves a larger share of the events is not worthwhile. */
const LITTLE = 0.8
/**
 * A shorter recovery timeout, because waiting a full minute is slow and creates many operations. A
 * run that fails with it must also fail with the full timeout.
 */
const HASTY_MS = 10_000
/** Minimum duration of the faults (ms). Shorter runs contain nothing. */
const FOR_MS_MIN = 100
/** Time that remains after the end for pending events (ms). */
const BEHIND_MS = 1
const ROUNDS_MAX = 6
/** Maximum number of consecutive attempts without success. */
const HANDFULS_MAX = 300

/** Returns null if the run does not fail. */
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
  /** Number of random variations tried so far, so that none is repeated. */
  #lucks = 0
  #stopped = false
  /** Number of runs that failed in the same way, whatever their size. */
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

  /** Ten operations must succeed, so fewer are no failure. */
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
    // Another event seed would change what the event numbers refer to.
    if (!this.#isPicked) this.#otherLucks()
    this.#cut()
  }

  /**
   * The run need not continue until enough has happened, but the faults may last until it fails.
   */
  #shorten(): void {
    const forMs = Math.ceil(this.found.report.failure?.atMs ?? 0) + BEHIND_MS
    for (const change of [{}, { progress: 1 }, { forMs }])
      if (this.#try({ brief: true, ...change })) return
  }

  /**
   * Operations before strikes: most strikes remain only because of the operations that they affect.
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
   * Removing an event changes all later ones, which may hide a failure that does not need it. So
   * groups are removed together even if none of their events can be removed alone. Returns true if
   * there are fewer events.
   */
  #handfuls(): boolean {
    this.#pass = 'a few at once'
    const events = eventsOf(this.found)
    for (let vain = 0; vain < HANDFULS_MAX && this.#more; vain++) {
      if (eventsOf(this.found) <= EVENTS_FEW) break
      const { operations, ...rest } = withoutHandful(this.found.happened, this.#random)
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
    for (let ms = this.best.forMs; ms > FOR_MS_MIN; ) {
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

  /**
   * Returns true if the run fails in the same way with no more events. It is then used from now on.
   */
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

  /** Whether a run that fails with less time for the recovery also fails with all of it. */
  #failsInTime(recipe: Recipe): boolean {
    if (recipe.healMs >= this.#healMs) return true
    this.runs++
    return this.#options.run({ ...recipe, healMs: this.#healMs }).kind === this.#kind
  }

  /**
   * Another event seed alone must reduce the number of events. Combined with another reduction, it
   * must not increase it.
   */
  #isSmaller(tried: Attempt, change: Partial<Recipe>): boolean {
    const [now, before] = [eventsOf(tried), eventsOf(this.found)]
    return Object.keys(change).length > 1 ? now <= before : now < before
  }
}
