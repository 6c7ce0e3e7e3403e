/**
 * The kinds of problem that a cluster can have. Each node detects its own problems
 * (node/status/problems.ts). The log, the metrics, `status` and the dashboard only display them,
 * and diagnose nothing more.
 */
import type { Problem, StatusResponse } from '../gen/quorate/v1/quorate.js'

export type Severity = 'critical' | 'warning'

/**
 * Each kind of problem with its severity and its title in the dashboard. A kind is also a label of
 * `quorate_problem`, and a section of docs/something-is-wrong.md.
 */
export const PROBLEM_KINDS = {
  corrupt: { severity: 'critical', title: 'Corrupt' },
  'no-quorum': { severity: 'critical', title: 'No quorum' },
  'store-full': { severity: 'critical', title: 'Store full' },
  'disk-full': { severity: 'critical', title: 'Disk full' },
  'store-open': { severity: 'critical', title: 'Store open' },
  'faulty-replica': { severity: 'critical', title: 'Faulty replica' },
  'file-damaged': { severity: 'critical', title: 'Damaged file' },
  'second-cluster': { severity: 'critical', title: 'Second cluster' },
  'machine-failing': { severity: 'critical', title: 'State machine failing' },
  'not-joined': { severity: 'warning', title: 'Not joined' },
  'peer-unreachable': { severity: 'warning', title: 'Peer unreachable' },
  'member-behind': { severity: 'warning', title: 'Member behind' },
  'replica-not-voting': { severity: 'warning', title: 'Replica not voting' },
  'slow-primary': { severity: 'warning', title: 'Slow primary' },
  'wrong-clock': { severity: 'warning', title: 'Wrong clock' },
  'time-ahead': { severity: 'warning', title: 'Time ahead' },
  'client-lists-differ': { severity: 'warning', title: 'Client lists differ' },
  'cluster-file-ignored': { severity: 'warning', title: 'Cluster file ignored' },
  'store-almost-full': { severity: 'warning', title: 'Store almost full' },
  overloaded: { severity: 'warning', title: 'Overloaded' },
  'backup-failed': { severity: 'warning', title: 'Backup failed' },
  'backup-overdue': { severity: 'warning', title: 'Backup overdue' },
  'archive-behind': { severity: 'warning', title: 'Archive behind' },
  'archive-forked': { severity: 'warning', title: 'Archive forked' },
  'archive-gap': { severity: 'warning', title: 'Archive gap' },
  'certificate-ends': { severity: 'warning', title: 'Certificate expires' },
  'foreign-crl': { severity: 'warning', title: 'Foreign revocation list' },
  'other-cluster': { severity: 'warning', title: 'Other cluster' },
  'other-machine': { severity: 'warning', title: 'Other state machine' },
  'upgrade-unfinished': { severity: 'warning', title: 'Upgrade unfinished' },
  'bootstrap-set': { severity: 'warning', title: 'Bootstrap set' },
  'open-to-reads': { severity: 'warning', title: 'Open to reads' },
  'proof-optional': { severity: 'warning', title: 'Proof optional' },
} as const satisfies Record<string, { readonly severity: Severity; readonly title: string }>

export type ProblemKind = keyof typeof PROBLEM_KINDS

export const UNKNOWN = 'unknown'

/** A problem's texts, in lower case without a full stop. `what` has no numbers that change. */
export interface Finding {
  readonly what: string
  readonly cause?: string | undefined
  readonly next: string
  readonly member?: string
}

export function problem(kind: ProblemKind, finding: Finding): Problem {
  const { what, cause = UNKNOWN, next, member = '' } = finding
  return { kind, severity: PROBLEM_KINDS[kind].severity, what, cause, next, member }
}

export function isProblemKind(kind: string): kind is ProblemKind {
  return Object.hasOwn(PROBLEM_KINDS, kind)
}

/** The `what` of a `corrupt` without an alarm. */
export const STATES_DIFFER = 'the members hold different data'

/** How a `store-almost-full` about a defined machine begins. */
export const LARGE_STATE = 'the state machine takes over a third of the heap'

/**
 * True for problems that must not fail a health check, because a healthy cluster can have them. A
 * check would block the rolling restart that fixes them, such as one that enlarges the heap.
 */
export function isAdvisory({ kind, what }: Problem): boolean {
  if (kind === 'store-almost-full') return what.startsWith(LARGE_STATE)
  return kind === 'upgrade-unfinished' || kind === 'open-to-reads' || kind === 'foreign-crl'
}

/** Formats a problem as one line, for `warnings` and the log. */
export function warningOf({ what, cause, next }: Problem): string {
  return `${what}. Cause: ${cause}. Next: ${next}`
}

/** Compares problems by severity, then by PROBLEM_KINDS. Unknown kinds sort after known ones. */
export function bySeverity(a: Problem, b: Problem): number {
  const kinds = Object.keys(PROBLEM_KINDS)
  const rank = ({ kind, severity }: Problem) =>
    (severity === 'critical' ? 0 : 2 * kinds.length) +
    (isProblemKind(kind) ? kinds.indexOf(kind) : kinds.length)
  return rank(a) - rank(b)
}

export function problemsIn(status: Pick<StatusResponse, 'diagnosis' | 'advisories'>): Problem[] {
  return [...(status.diagnosis?.problems ?? []), ...(status.advisories?.problems ?? [])]
}

export interface SharedProblem extends Problem {
  readonly seenBy: readonly string[]
}

/** Merges duplicate problems from several nodes, keeping the first known cause. */
export function mergeProblems(
  reports: readonly { readonly name: string; readonly problems: readonly Problem[] }[],
): SharedProblem[] {
  const merged = new Map<string, SharedProblem>()
  for (const { name, problems } of reports)
    for (const one of problems) {
      const key = keyOf(one)
      const before = merged.get(key)
      const best = before === undefined || before.cause === UNKNOWN ? one : before
      merged.set(key, { ...best, seenBy: [...new Set([...(before?.seenBy ?? []), name])] })
    }
  return [...merged.values()].sort(bySeverity)
}

/**
 * Combines the problems that several members report about themselves, if the texts differ only in
 * the member's name. The result is for people: programs get one problem for each member.
 */
export function combineAlike(problems: readonly SharedProblem[]): SharedProblem[] {
  const groups = new Map<string | SharedProblem, [SharedProblem, ...SharedProblem[]]>()
  for (const one of problems) {
    const { member, what, seenBy } = one
    const isOwn = seenBy.join() === member && what.startsWith(`${member} `)
    const words = comparedText(one).split(/([\s,;]|\.(?:\s|$))/)
    const key = isOwn ? words.map((word) => (word === member ? '\0' : word)).join('') : one
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [one])
    else group.push(one)
  }
  return [...groups.values()].map(([first, ...rest]) => {
    if (rest.length === 0) return first
    const others = rest.map(({ member }) => member)
    const what = `${first.what} (also ${others.join(', ')})`
    return { ...first, what, seenBy: [first.member, ...others] }
  })
}

/** A lost quorum is compared by the missing voters, since each node sees them fail differently. */
function comparedText({ kind, what, cause, next }: Problem): string {
  const details = kind === 'no-quorum' ? [cause.replace(/: [^;]*/g, '')] : [cause, next]
  return [kind, what, ...details].join('\n')
}

/** Identifies a problem. The key is the same on every node for as long as the problem lasts. */
export function keyOf({ kind, what }: Problem): string {
  return `${kind} ${what}`
}
