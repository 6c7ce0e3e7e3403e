/** Collects and prints the problems at the top of `status`. */
import colors from 'picocolors'
import { voteResult } from '../../consensus/quorum.js'
import {
  combineAlike,
  mergeProblems,
  problem,
  problemsIn,
  type SharedProblem,
  STATES_DIFFER,
} from '../../diagnostics/problems.js'
import type { Problem } from '../../gen/quorate/v1/quorate.js'
import {
  type EndpointStatus,
  leaderOf,
  MemberNames,
  type StatusResult,
  successfulStatuses,
} from '../cluster-view.js'
import { escapedFor } from '../output.js'
import { columnsOf, wrapText } from './narrow.js'

const PAGE = 'docs/something-is-wrong.md'
/** The kinds of problem that no node can report, and that `status` finds by comparing the nodes. */
const [NO_ANSWER, TWO_CLUSTERS, OTHER_HISTORY] = ['no-answer', 'two-clusters', 'other-history']
const OF_THE_COMMAND = { severity: 'critical', member: '', seenBy: [] }

export function problemsOf(one: StatusResult): readonly Problem[] {
  return 'status' in one ? problemsIn(one.status) : (one.diagnosed?.problems ?? [])
}

/** Returns the problems of this node that `status` found by comparing it with the other nodes. */
export function crossNodeProblemsOf(
  one: StatusResult,
  seen: readonly StatusResult[],
  all: readonly SharedProblem[],
): Problem[] {
  if (!('status' in one)) return []
  const name = new MemberNames(seen).of(one.status.name)
  return all
    .filter(({ member }) => member === '' || member === name)
    .filter(({ seenBy }) => seenBy.length === 0)
    .map(({ seenBy: _, ...problem }) => problem)
}

export function collectProblems(seen: readonly StatusResult[]): SharedProblem[] {
  const names = new MemberNames(seen)
  const reported = mergeProblems(
    seen.map((one) => ({
      name: 'status' in one ? names.of(one.status.name) : (one.diagnosed?.name ?? one.endpoint),
      problems: problemsOf(one),
    })),
  )
  const isReported = reported.some(({ kind }) => kind === 'corrupt')
  return [...twoClusters(seen), ...(isReported ? [] : differentStates(seen)), ...reported]
}

/** Detects different hashes at one index, which the nodes find only at their next comparison. */
function differentStates(seen: readonly StatusResult[]): SharedProblem[] {
  const all = successfulStatuses(seen).filter(
    ({ status }) => status.formed && status.stateHash !== '',
  )
  const names = new MemberNames(seen)
  for (const one of all) {
    const { appliedIndex, version, stateHash } = one.status
    // Another release may hash the same state differently.
    const comparable = all.filter(
      (other) =>
        other.status.appliedIndex === appliedIndex &&
        other.status.version === version &&
        isSameCluster(one, other),
    )
    if (comparable.every(({ status }) => status.stateHash === stateHash)) continue
    const groups = new Map<string, string[]>()
    for (const { status } of comparable)
      groups.set(status.stateHash, [...(groups.get(status.stateHash) ?? []), names.of(status.name)])
    const sides = [...groups.values()].map((group) => group.join(' and '))
    const found = problem('corrupt', {
      what: STATES_DIFFER,
      cause: `at index ${appliedIndex}, the state hash of ${sides.join(' differs from that of ')}`,
      next: 'keep all data directories, and save a backup from each member. With a custom state machine, first suspect its code and the last deploy',
    })
    return [{ ...found, seenBy: [] }]
  }
  return []
}

/** Detects endpoints of different clusters. Each may be healthy, and cannot notice the other. */
function twoClusters(seen: readonly StatusResult[]): SharedProblem[] {
  const clusters: EndpointStatus[][] = []
  for (const one of successfulStatuses(seen).filter(({ status }) => status.formed)) {
    const own = clusters.find((all) => all.every((other) => isSameCluster(one, other)))
    if (own === undefined) clusters.push([one])
    else own.push(one)
  }
  if (clusters.length < 2) return []
  const groups = clusters.map((all) => all.map(({ endpoint }) => endpoint).join(', '))
  return [
    {
      ...OF_THE_COMMAND,
      kind: TWO_CLUSTERS,
      what: `the endpoints belong to ${clusters.length} clusters, so their clients see different data`,
      cause: `one cluster has ${groups.join('; another has ')}`,
      next: 'correct --endpoints, or stop the node that has bootstrapped its own cluster and compare its settings and data directory',
    },
  ]
}

/**
 * Finds Raft members that have committed beyond the end of their leader's log. It polls twice,
 * since the leader may have responded first, or have been replaced without knowing it.
 */
export async function findDivergedMembers(
  seen: readonly StatusResult[],
  lookAgain: (endpoints: readonly string[]) => Promise<readonly StatusResult[]>,
): Promise<SharedProblem[]> {
  const all = successfulStatuses(seen).filter(({ status }) => status.protocol === 'raft')
  const aheadOf = (leader: EndpointStatus): EndpointStatus[] =>
    all.filter(
      (one) => one.status.commitIndex > leader.status.lastIndex && isSameCluster(one, leader),
    )
  const presumed = leaderOf(all)
  if (presumed === null || aheadOf(presumed).length === 0) return []
  const later = successfulStatuses(await lookAgain(all.map(({ endpoint }) => endpoint)))
  const leader = leaderOf(later)
  if (leader === null || !hasQuorum(leader, later)) return []
  const names = new MemberNames(seen)
  return aheadOf(leader).map(({ status }) => {
    const member = names.of(status.name)
    return {
      ...OF_THE_COMMAND,
      kind: OTHER_HISTORY,
      member,
      what: `${member} has writes that its cluster lacks`,
      cause: `it has committed entry ${status.commitIndex}, and the leader's log ends at ${leader.status.lastIndex}: volumes were rolled back, or copied at different times`,
      next: `stop ${member} and keep its data directory, then choose which writes to keep (docs/recovery.md#volumes-of-different-times)`,
    }
  })
}

/** True if a quorum is in the leader's term, so no later leader was elected before the poll. */
function hasQuorum(leader: EndpointStatus, all: readonly EndpointStatus[]): boolean {
  const { configuration, term } = leader.status
  if (configuration === undefined) return false
  const inTerm = all.filter((one) => one.status.term === term && isSameCluster(one, leader))
  const isInTerm = (id: string): boolean => inTerm.some(({ status }) => status.name === id)
  return voteResult({ ...configuration, members: [] }, isInTerm) === 'won'
}

/**
 * Whether two nodes are in one cluster. Clusters with equal settings have equal ids, so with Raft
 * this also compares the uids of the members' directories.
 */
function isSameCluster({ status: a }: EndpointStatus, { status: b }: EndpointStatus): boolean {
  const hasOtherDirectory = (one: { readonly name: string; readonly uid: string }) =>
    b.configuration?.members.some(
      ({ name, uid }) => name === one.name && ![uid, one.uid].includes('') && uid !== one.uid,
    )
  const differs = a.protocol === 'raft' && a.configuration?.members.some(hasOtherDirectory) === true
  return a.clusterId === b.clusterId && !differs
}

/** Prints each problem, followed by an empty line. */
export function printProblems(problems: readonly SharedProblem[]): void {
  const { stdout, env } = process
  const { bold, red, yellow } = colors.createColors(stdout.isTTY === true && !env.NO_COLOR)
  const fitted = (text: string, indent: number): string =>
    wrapText(escapedFor(stdout, text), columnsOf(stdout), ' '.repeat(indent))
  for (const { kind, severity, what, cause, next, seenBy } of combineAlike(problems)) {
    const [label, color] = severity === 'critical' ? ['CRITICAL', red] : ['WARNING', yellow]
    const details = [
      ['cause', cause],
      ['next', next],
      ['seen by', seenBy.join(', ')],
      ['more', kind !== '' ? `${PAGE}#${kind}` : ''],
    ].filter(([, text]) => text !== '')
    stdout.write(`${bold(fitted(`${label}: ${what}`, 2).replace(label, color(label)))}\n`)
    for (const [name, text = ''] of details)
      stdout.write(`${fitted(`  ${name}:`.padEnd(11) + text, 11)}\n`)
    stdout.write('\n')
  }
}

export function noAnswer(cause: string, next: string): SharedProblem {
  const what = 'no node reports its status'
  return { ...OF_THE_COMMAND, kind: NO_ANSWER, what, cause, next }
}
