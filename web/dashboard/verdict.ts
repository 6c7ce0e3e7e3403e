/** Derives the cluster's health from the nodes' reports: participants, quorum and problems. */
import { quorum } from '../../src/consensus/pbft/quorum.js'
import type {
  ClusterAnswer,
  NodeReport,
  NodeStatus,
} from '../../src/diagnostics/dashboard-answers.js'
import {
  combineAlike,
  isProblemKind,
  mergeProblems,
  PROBLEM_KINDS,
  problemsIn,
  type SharedProblem,
} from '../../src/diagnostics/problems.js'

/** A report that is older than this is ignored. */
export const STALE_MS = 2_000
const DAY_MS = 86_400_000

export type LinkState = 'up' | 'slow' | 'cut' | 'down' | 'unknown'

export interface Problem {
  readonly tone: 'warn' | 'bad'
  readonly text: string
  /** Absent if `text` already includes the cause. */
  readonly cause?: string
  /** What to do about it. */
  readonly advice: string
  /** A shell command that helps, if there is one. */
  readonly command?: string
}

export interface ClusterHealth {
  readonly tone: 'good' | 'warn' | 'bad'
  readonly title: string
  readonly text: string
  readonly problems: readonly Problem[]
}

export function hasRecentReport({ status, ageMs, problem }: NodeReport): boolean {
  return status !== null && ageMs <= STALE_MS && problem === ''
}

/** A node that does not report still counts as alive if a peer is connected to it. */
export function isAlive(node: NodeReport, { nodes }: ClusterAnswer): boolean {
  if (hasRecentReport(node)) return true
  if (node.isLate) return false
  const isConnected = (one: NodeReport) =>
    one.status?.peers.some(({ name, connected }) => name === node.id && connected) === true
  return nodes.some((one) => hasRecentReport(one) && isConnected(one))
}

/** Returns the state of the link from one node to another. */
export function linkState(from: NodeReport, to: string): LinkState {
  const { status } = from
  if (status === null || !hasRecentReport(from)) return 'unknown'
  if (status.blocked.includes(to)) return 'cut'
  if (status.peers.find(({ name }) => name === to)?.connected !== true) return 'down'
  const isTarget = status.faults.some(({ nodeId }) => nodeId === to || nodeId === '')
  return isTarget ? 'slow' : 'up'
}

/**
 * Returns the leader of the highest reported term, or null. For PBFT it uses the view that most
 * replicas report, since a single replica may be ahead or faulty.
 */
export function leaderOf(cluster: ClusterAnswer): { id: string; term: number } | null {
  const terms = cluster.nodes.flatMap((node) =>
    node.status !== null && hasRecentReport(node) && node.status.leader !== '' ? [node.status] : [],
  )
  const inViews = isPbft(cluster) ? terms.filter(({ pbft }) => pbft?.active !== false) : []
  const support = ({ term, leader }: NodeStatus) =>
    inViews.filter((other) => other.term === term && other.leader === leader).length
  const newest = terms.toSorted((a, b) => support(b) - support(a) || b.term - a.term)[0]
  const leader = cluster.nodes.find(({ id }) => id === newest?.leader)
  if (newest === undefined || leader === undefined || !isAlive(leader, cluster)) return null
  return { id: newest.leader, term: newest.term }
}

/**
 * Returns the cluster's health. It combines the problems that nodes report with those that the page
 * sees sooner, or that no single node can see.
 */
export function assessHealth(cluster: ClusterAnswer): ClusterHealth {
  const reported = reportedIn(cluster)
  const isExplained = ({ name }: NodeReport) =>
    reported.some(({ kind, member }) => kind === 'peer-unreachable' && member === name)
  const unexplained = cluster.nodes.filter((node) => !isExplained(node))
  const ofNodes = [
    ...combineAlike(reported).map(shown),
    ...unexplained.flatMap((node) => silenceOf(node, cluster)),
  ]
  const own = cluster.nodes.find(({ id }) => id === cluster.self)?.status
  if (own === undefined || own === null || !own.formed)
    return {
      tone: 'warn',
      title: 'Starting',
      text: 'The cluster forms as soon as all of its initial members have connected.',
      problems: ofNodes,
    }
  const leader = leaderOf(cluster)
  const voters = cluster.nodes.filter(({ id }) => own.configuration?.voters.includes(id))
  const present = voters.filter((node) => takesPart(node, voters, { cluster, leader }))
  const needed = quorumOf(voters, cluster)
  const suspects = suspectsOf(cluster)
  const gaps = gapsOf(cluster)
  const problems = [
    ...ofNodes,
    ...disconnections(gapsOf({ ...cluster, nodes: unexplained })),
    ...(reported.some(({ kind }) => kind === 'corrupt') ? [] : divergence(cluster)),
  ].toSorted((a, b) => Number(b.tone === 'bad') - Number(a.tone === 'bad'))
  const part = `${present.length} of ${count(voters.length, isPbft(cluster) ? 'replica' : 'node')} ${be(present.length)} participating`
  if (present.length < needed) {
    const running = voters.filter((node) => isAlive(node, cluster)).length
    const few = running < needed ? `${running} of ${voters.length} ${be(running)} running` : part
    const changing = voters.filter(isChangingView).map(({ name }) => name)
    const why = changing.length === 0 ? '' : ` In a view change: ${changing.join(', ')}.`
    return {
      tone: 'bad',
      title: 'No quorum',
      text: `${few}, and ${needed} ${be(needed)} needed: writes wait until then.${why}`,
      problems,
    }
  }
  const name = nameOf(cluster, leader?.id ?? '')
  if (leader === null)
    return {
      tone: 'bad',
      title: 'No leader',
      text: `${part}; an election is in progress.`,
      problems,
    }
  // Ignore a node's lack of a quorum, since the others have one. A faulty replica is no outage
  // either.
  const worst = reported.find(({ kind }) => kind !== 'no-quorum' && kind !== 'faulty-replica')
  if (worst?.severity === 'critical') {
    const title = isProblemKind(worst.kind) ? PROBLEM_KINDS[worst.kind].title : 'Problem'
    return { tone: 'bad', title, text: `${sentence(worst)} ${part}.`, problems }
  }
  const faulty = present.filter((node) => suspects.includes(node.id) || isByzantine(node)).length
  const hasLinkFaults = cluster.nodes.some(
    ({ status }) => status?.faults.length || status?.blocked.length,
  )
  const spare = present.length - needed - faulty
  // With broken links, the nodes that remain after a failure may be unable to reach each other.
  const more =
    spare <= 0
      ? 'No more may fail'
      : gaps.length > 0 || hasLinkFaults
        ? 'The next failure may interrupt it'
        : `${spare} more may fail without an interruption`
  const leads = isPbft(cluster) ? `${name} is primary in view` : `${name} is leader in term`
  const isWhole =
    present.length === voters.length && problems.length + faulty === 0 && !hasLinkFaults
  return {
    tone: isWhole ? 'good' : 'warn',
    title: isWhole ? 'Healthy' : 'Degraded',
    text: `${leads} ${leader.term}. ${part}. ${voters.length === 1 ? 'A single node tolerates no failure' : more}.`,
    problems,
  }
}

function reportedIn({ nodes }: ClusterAnswer): SharedProblem[] {
  return mergeProblems(
    nodes.flatMap((node) =>
      node.status !== null && hasRecentReport(node)
        ? { name: node.name, problems: problemsIn(node.status) }
        : [],
    ),
  )
}

function shown(problem: SharedProblem): Problem {
  const { severity, cause, next, seenBy } = problem
  const seen = `Seen by ${seenBy.join(', ')}.`
  return {
    tone: severity === 'critical' ? 'bad' : 'warn',
    text: sentence(problem),
    ...(cause === '' ? {} : { cause: `Cause: ${cause}.` }),
    advice: next === '' ? seen : `Next: ${next}. ${seen}`,
  }
}

/** Capitalizes the problem's text, unless it starts with a member's name. */
function sentence({ what, member }: SharedProblem): string {
  const isName = member !== '' && what.startsWith(`${member} `)
  return `${isName ? what : what.charAt(0).toUpperCase() + what.slice(1)}.`
}

interface Gap {
  /** The names of the two nodes. */
  readonly pair: string
  readonly isInjected: boolean
}

/** Returns the pairs of running nodes with a broken link in at least one direction. */
function gapsOf({ nodes }: ClusterAnswer): Gap[] {
  const running = nodes.filter(hasRecentReport)
  return running.flatMap((one, i) =>
    running.slice(i + 1).flatMap((other) => {
      const states = [linkState(one, other.id), linkState(other, one.id)]
      const pair = `${one.name} and ${other.name}`
      return states.every(isOpen) ? [] : { pair, isInjected: states.includes('cut') }
    }),
  )
}

function disconnections(gaps: readonly Gap[]): Problem[] {
  const ofKind = (isInjected: boolean, remedy: Omit<Problem, 'tone' | 'text'>): Problem[] => {
    const pairs = gaps.filter((gap) => gap.isInjected === isInjected).map(({ pair }) => pair)
    const text = `No connection between ${pairs.join(', ')}.`
    return pairs.length === 0 ? [] : [{ tone: 'warn', text, ...remedy }]
  }
  return [
    ...ofKind(true, {
      cause: 'Cause: an injected partition.',
      advice: 'To end it:',
      command: 'quorate heal',
    }),
    ...ofKind(false, {
      advice:
        'Check the network between them and their firewalls. The Links tab shows each direction.',
    }),
  ]
}

/** Returns the PBFT replicas that have provably equivocated. */
function suspectsOf({ nodes }: ClusterAnswer): string[] {
  const all = nodes.flatMap(({ status }) => status?.pbft?.suspicions ?? [])
  return [...new Set(all.map(({ replica }) => replica))]
}

function takesPart(
  node: NodeReport,
  voters: readonly NodeReport[],
  {
    cluster,
    leader,
  }: { readonly cluster: ClusterAnswer; readonly leader: { readonly id: string } | null },
): boolean {
  if (!isAlive(node, cluster)) return false
  const { status } = node
  if (status !== null && hasRecentReport(node)) {
    // These are the states that `quorate status` shows in place of a role, or as a problem.
    if (isChangingView(node) || status.pbft?.mute || status.pbft?.diverged) return false
    if (lacksQuorum(status)) return false
  }
  return reachesQuorum(node, voters, cluster, leader)
}

function isChangingView(node: NodeReport): boolean {
  return hasRecentReport(node) && node.status?.pbft?.active === false
}

/** Whether fault injection makes the replica break the protocol. */
function isByzantine({ status }: NodeReport): boolean {
  return status !== null && status.lies.length > 0
}

function lacksQuorum(status: NodeStatus): boolean {
  return problemsIn(status).some(({ kind }) => kind === 'no-quorum')
}

function quorumOf({ length }: readonly NodeReport[], cluster: ClusterAnswer): number {
  return isPbft(cluster) ? quorum(length) : Math.floor(length / 2) + 1
}

/** Whether the page's own node may miss writes. The page shows the data of that node. */
export function isCutOff(cluster: ClusterAnswer): boolean {
  const own = cluster.nodes.find(({ id }) => id === cluster.self)
  if (own?.status?.formed !== true) return false
  const { status } = own
  if (lacksQuorum(status)) return true
  // Check the links too, because a node reports a lost quorum only after some seconds.
  const voters = cluster.nodes.filter(({ id }) => status.configuration?.voters.includes(id))
  return voters.length > 0 && !reachesQuorum(own, voters, cluster, leaderOf(cluster))
}

function reachesQuorum(
  node: NodeReport,
  voters: readonly NodeReport[],
  cluster: ClusterAnswer,
  leader: { readonly id: string } | null,
): boolean {
  const reaches = (other: NodeReport) =>
    other.id === node.id ||
    (isOpen(linkState(node, other.id)) &&
      isOpen(linkState(other, node.id)) &&
      isAlive(other, cluster))
  // In Raft, only the link to the leader matters.
  const main = isPbft(cluster) ? undefined : voters.find(({ id }) => id === leader?.id)
  if (main !== undefined && main.id !== node.id) return reaches(main)
  return voters.filter(reaches).length >= quorumOf(voters, cluster)
}

function isPbft({ nodes }: ClusterAnswer): boolean {
  return nodes.some(({ status }) => status?.protocol === 'pbft')
}

function isOpen(state: LinkState): boolean {
  return state !== 'cut' && state !== 'down'
}

/** Returns a problem if the node does not report. */
function silenceOf(node: NodeReport, cluster: ClusterAnswer): Problem[] {
  const { name, status, endpoint, problem } = node
  const detail = problem === '' ? '' : `: ${problem}`
  if (!isAlive(node, cluster)) {
    if (node.isLate) {
      const advice = 'Check whether its process is frozen, and whether its machine can be reached.'
      return [{ tone: 'bad', text: `${name} does not respond${detail}.`, advice }]
    }
    return [
      {
        tone: 'bad',
        text: `${name} is down${detail}.`,
        ...(isPbft(cluster)
          ? { advice: 'Check its log for why it exited before you restart it.' }
          : {
              advice:
                'Check its log for why it exited before you restart it. If its machine is lost:',
              command: `quorate member replace ${name} --peer-urls http://NEW-HOST:2380`,
            }),
      },
    ]
  }
  if (status === null || !hasRecentReport(node))
    return [
      {
        tone: 'warn',
        text: `${name} is running, but does not report its status${detail}.`,
        advice: 'Query it directly:',
        command: `quorate status --endpoints ${endpoint}`,
      },
    ]
  return []
}

/** Reports two nodes that have the same applied index but different state hashes. */
function divergence({ nodes }: ClusterAnswer): Problem[] {
  const hashes = new Map<number, { readonly name: string; readonly hash: string }>()
  for (const node of nodes) {
    if (node.status === null || !hasRecentReport(node) || !node.status.formed) continue
    const { appliedIndex, stateHash: hash } = node.status
    const other = hashes.get(appliedIndex)
    hashes.set(appliedIndex, { name: node.name, hash })
    if (other === undefined || other.hash === hash) continue
    return [
      {
        tone: 'bad',
        text: `${other.name} and ${node.name} applied the same entries and hold different data.`,
        advice: 'Stop the cluster, keep all data directories, and compare:',
        command: 'quorate status',
      },
    ]
  }
  return []
}

/** Returns how far a node lags behind the highest commit index, or null without a report. */
export function lagOf(node: NodeReport, { nodes }: ClusterAnswer): number | null {
  if (node.status === null || !hasRecentReport(node)) return null
  const newest = Math.max(...nodes.map(({ status }) => status?.commitIndex ?? 0))
  return newest - node.status.appliedIndex
}

/** Returns the days until the node's certificate expires, or null if it has none. */
export function certificateDays({ status }: NodeReport, nowMs: number): number | null {
  const end = status?.certificateEndsAtMs
  return end === undefined ? null : Math.floor((end - nowMs) / DAY_MS)
}

export function nameOf({ nodes }: ClusterAnswer, id: string): string {
  return nodes.find((node) => node.id === id)?.name ?? id
}

function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`
}

function be(number: number): string {
  return number === 1 ? 'is' : 'are'
}
