/**
 * A node's problems: the single source of its warnings, of `quorate_problem`, and of what `status`
 * and the dashboard report. Most are recomputed each time, so none outlasts its cause.
 */

import {
  bySeverity,
  type Finding,
  keyOf,
  type ProblemKind,
  problem,
  warningOf,
} from '../../diagnostics/problems.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import type { Node } from '../node.js'
import { clientListProblems } from './client-list-problems.js'
import { clockProblems } from './clock-problems.js'
import { dataProblems } from './data-problems.js'
import { LoneViewChangeDetector } from './lone-view.js'
import { LaggingFollowers, memberProblems, NewMemberTracker } from './member-problems.js'
import { overloadProblems } from './overload-problems.js'
import { securityProblems } from './security-problems.js'
import { SlowPrimaryDetector } from './slow-primary.js'
import { bootstrapFlagProblems, SecondClusterDetector } from './start-problems.js'

const POLL_INTERVAL_MS = 2_000

/** The kinds of problems that other parts of the node report through `note`. */
type Noted = Extract<
  ProblemKind,
  'not-joined' | 'other-cluster' | 'other-machine' | 'archive-behind' | 'archive-gap'
>

export class Problems {
  readonly secondCluster: SecondClusterDetector
  readonly #node: Node
  readonly #noted = new Map<Noted, Problem>()
  readonly #laggards = new LaggingFollowers()
  readonly #loneView = new LoneViewChangeDetector()
  readonly #slowPrimary: SlowPrimaryDetector
  readonly #newcomers = new NewMemberTracker()
  /** The problems at the last check, by key. */
  #logged = new Map<string, Problem>()
  #onBegin: (warning: string) => void = () => {}
  #lookAt = 0

  constructor(node: Node) {
    this.#node = node
    this.secondCluster = new SecondClusterDetector(node)
    this.#slowPrimary = new SlowPrimaryDetector(node)
  }

  /** Returns the current problems, the critical ones first. A public list names no client's address. */
  list({ isPublic = false }: { readonly isPublic?: boolean } = {}): Problem[] {
    const node = this.#node
    return [
      ...memberProblems(node, this.#newcomers),
      ...this.#laggards.problems(node),
      ...this.#loneView.problems(node),
      ...this.#slowPrimary.problems(),
      ...clockProblems(node),
      ...clientListProblems(node),
      ...dataProblems(node),
      ...(node.data.archiver?.problems() ?? []),
      ...overloadProblems(node, isPublic),
      ...securityProblems(node),
      ...bootstrapFlagProblems(node),
      ...this.secondCluster.problems(),
      ...this.#noted.values(),
    ].sort(bySeverity)
  }

  /** Sets a problem, or clears it with null. */
  note(kind: Noted, finding: Finding | null): void {
    const isNews = this.#noted.has(kind) !== (finding !== null)
    if (finding === null) this.#noted.delete(kind)
    else this.#noted.set(kind, problem(kind, finding))
    if (isNews) this.log()
  }

  /** Calls `onBegin` with a warning for each current problem, and for each later one. */
  follow(onBegin: (warning: string) => void): void {
    this.#onBegin = onBegin
    for (const one of this.#logged.values()) onBegin(warningOf(one))
  }

  /** Sends a one-off warning to an application that has no logger. */
  warn(warning: string): void {
    this.#onBegin(warning)
  }

  tick(now: number): void {
    if (now < this.#lookAt) return
    this.#lookAt = now + POLL_INTERVAL_MS
    this.#newcomers.note(this.#node, now)
    this.#laggards.note(this.#node, now)
    this.#loneView.note(this.#node, now)
    this.log()
  }

  /** Logs the problems that have begun or ended since the last call. */
  log(): void {
    const { log } = this.#node
    const before = this.#logged
    this.#logged = new Map(this.list().map((one) => [keyOf(one), one]))
    for (const [key, { kind, what }] of before)
      if (!this.#logged.has(key)) log.info({ problem: kind, what }, 'a problem has ended')
    for (const [key, one] of this.#logged) {
      if (before.has(key)) continue
      log.warn({ problem: one.kind }, warningOf(one))
      this.#onBegin(warningOf(one))
    }
  }
}
