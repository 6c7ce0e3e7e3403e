/** Finds which node led when, and why each leadership ended. */
import type { NodeId } from '../../consensus/ids.js'
import { faultsMax } from '../../consensus/pbft/quorum.js'
import {
  bestOverlap,
  type Cause,
  type Cluster,
  combineCauses,
  exitCause,
  probedSilence,
  slowDiskCause,
  slowProcessCauses,
  whySilent,
} from './causes.js'
import type { NodeHistory } from './history.js'
import { includes, lengthOf, overlapOf, type Span } from './spans.js'
import { duration, listed } from './words.js'

/** A leader's own record that is later than this belongs to a recording that began later. */
const ALIGNMENT_ERROR_MS_MAX = 250

export interface LeaderTerm {
  readonly term: number
  readonly leader: NodeHistory
  /** When the leader took office, or else when the first recorded node learned of it. */
  readonly atMs: number
}

export interface LeaderLoss {
  readonly cause: Cause
  /** When the leader stopped being able to do its work. */
  readonly fromMs: number
  readonly sentence: string
}

/** Returns the leader of each term or view that the recordings show, sorted by term. */
export function leaderTermsIn({ nodes }: Cluster): LeaderTerm[] {
  const byTerm = new Map<number, LeaderTerm>()
  for (const { term, leader: id, atMs } of nodes.flatMap((node) => node.all('standing'))) {
    const leader = nodes.find((node) => node.id === id)
    if (leader !== undefined && atMs < (byTerm.get(term)?.atMs ?? Number.POSITIVE_INFINITY))
      byTerm.set(term, { term, leader, atMs })
  }
  const all = [...byTerm.values()].map(byOwnRecord).sort((a, b) => a.term - b.term)
  // Drop views that were first seen after a later view. A restarted replica reports its old view.
  return all.filter((one, i) => all.slice(i + 1).every((later) => one.atMs <= later.atMs))
}

/**
 * Prefers the time that the leader itself recorded. Clocks are aligned only to a few milliseconds,
 * so a follower may seem to know it while it is still a candidate.
 */
function byOwnRecord(first: LeaderTerm): LeaderTerm {
  const { term, leader, atMs } = first
  const own = leader.all('standing').find((one) => one.term === term && one.leader === leader.id)
  const isClose = own !== undefined && own.atMs - atMs <= ALIGNMENT_ERROR_MS_MAX
  return isClose ? { ...first, atMs: own.atMs } : first
}

/** Returns the last time within the span at which `node` stopped following `leader`, if it did. */
function leftAt(node: NodeHistory, leader: NodeId, span: Span): number | undefined {
  const standings = node.all('standing')
  return standings.findLast(
    (one, i) =>
      standings[i - 1]?.leader === leader && one.leader !== leader && includes(span, one.atMs),
  )?.atMs
}

/** Returns when the leader saw itself step down, or else the end of `tenure`. */
export function stepDownTimeOf(leader: NodeHistory, tenure: Span): number {
  return leftAt(leader, leader.id, tenure) ?? tenure.toMs
}

export function becauseClause({ kind, clause }: Cause): string {
  return kind === 'unknown' ? `; ${clause}` : `, because ${clause}`
}

/** Explains why a leader lost leadership. `tenure` ends with the next election or the records. */
export function explainLeaderLoss(
  c: Cluster,
  leader: NodeHistory,
  tenure: Span,
  next: NodeHistory | null,
): LeaderLoss {
  return (
    bySlowDisk(c, leader, tenure) ??
    byPlan(c, leader, tenure) ??
    bySilence(c, leader, tenure, next) ??
    byDisconnection(c, leader, tenure) ??
    byLostQuorum(c, leader, tenure) ??
    bySlowPrimary(c, leader, tenure) ??
    unexplained(
      leader,
      tenure.toMs,
      `The recordings do not show why ${leader.name} stopped leading.`,
    )
  )
}

function bySlowDisk(c: Cluster, leader: NodeHistory, tenure: Span): LeaderLoss | null {
  const note = leader.noted('stepped-down-slow-disk', tenure)
  if (note === undefined) return null
  const seen = leader.slowSyncs.find((sync) => includes(sync, note.atMs))
  const cause =
    seen === undefined
      ? lastBefore(slowProcessCauses(leader), note.atMs, c.electionTimeoutMs)
      : slowDiskCause(leader, seen)
  const stepped = `${leader.name} stepped down`
  if (cause !== undefined)
    return { cause, fromMs: cause.fromMs, sentence: `${stepped}${becauseClause(cause)}.` }
  const sentence = `${stepped}, as it had not seen a sync end. The recordings do not show why.`
  return unexplained(leader, note.atMs, sentence)
}

/** Returns the latest cause that had begun by `atMs`, and had ended at most `withinMs` earlier. */
function lastBefore(causes: readonly Cause[], atMs: number, withinMs: number): Cause | undefined {
  const recent = causes.filter(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs + withinMs)
  return recent.sort((a, b) => b.fromMs - a.fromMs)[0]
}

/** Explains a leadership transfer that the leader started because it was repeatedly slow. */
function bySlowness(c: Cluster, leader: NodeHistory, atMs: number, isDisk: boolean): LeaderLoss {
  const { name } = leader
  const causes = isDisk
    ? leader.slowSyncs.map((one) => slowDiskCause(leader, one))
    : slowProcessCauses(leader)
  const last = lastBefore(causes, atMs, 2 * c.electionTimeoutMs)
  const clause = `its ${isDisk ? 'disk was slow' : 'event loop was delayed'} repeatedly`
  const cause = last ?? {
    ...{ fromMs: atMs, toMs: atMs, nodes: [leader], clause },
    kind: isDisk ? 'disk' : 'stall',
    title: `${isDisk ? 'slow disk' : 'delayed event loop'} of ${name}`,
  }
  const sentence = `${name} handed its leadership over, because ${clause}${last === undefined ? '' : `: ${last.clause}`}.`
  return { cause, fromMs: cause.fromMs, sentence }
}

function byPlan(c: Cluster, leader: NodeHistory, tenure: Span): LeaderLoss | null {
  const end = { ...tenure, fromMs: Math.max(tenure.fromMs, tenure.toMs - 2 * c.electionTimeoutMs) }
  const first = (event: string, peer?: NodeId) =>
    c.nodes.flatMap((node) => node.noted(event, end) ?? []).find((note) => note.peer === peer)
  const planned = (atMs: number, title: string, sentence: string): LeaderLoss => {
    const cause = { fromMs: atMs, toMs: tenure.toMs, nodes: [leader], title, clause: sentence }
    return { cause: { ...cause, kind: 'transfer' }, fromMs: atMs, sentence }
  }
  const { name } = leader
  const over = first('tenure-over')
  if (over !== undefined && first('request-starved', leader.id) !== undefined)
    return planned(
      over.atMs,
      `${name} delayed requests`,
      `The replicas ended the tenure of ${name}, because it let requests wait while it ordered others.`,
    )
  if (over !== undefined)
    return planned(over.atMs, 'end of a tenure', `The tenure of ${name} was over, as planned.`)
  const removed = leader.noted('stepped-down-removed', tenure)
  if (removed !== undefined)
    return planned(removed.atMs, `${name} was removed`, `${name} was removed from the cluster.`)
  const own = leader.noted('transfer-started', end)
  if (own?.detail === 'slow-disk' || own?.detail === 'slow-event-loop')
    return bySlowness(c, leader, own.atMs, own.detail === 'slow-disk')
  if (own?.detail === 'priority')
    return planned(
      own.atMs,
      `${name} handed over`,
      `${name} handed its leadership over to a member with a higher priority.`,
    )
  if (own?.detail === 'full-disk')
    return planned(
      own.atMs,
      `full disk of ${name}`,
      `${name} handed its leadership over, because its disk was full.`,
    )
  if (own !== undefined)
    return planned(
      own.atMs,
      `${name} handed over`,
      `${name} handed its leadership over, as it does on request and at a stop.`,
    )
  const asked = first('timeout-now', leader.id)
  if (asked !== undefined) {
    const sentence = `${name} handed its leadership over. Only its own recording can tell whether it was asked to, was stopping, was slow, had a full disk or had a lower priority.`
    return planned(asked.atMs, `${name} handed over`, sentence)
  }
  const left = first('view-change-joined', leader.id)
  if (left === undefined || first('request-timed-out') !== undefined) return null
  return planned(left.atMs, `${name} left its view`, `${name} left its view voluntarily.`)
}

function bySilence(
  c: Cluster,
  leader: NodeHistory,
  tenure: Span,
  next: NodeHistory | null,
): LeaderLoss | null {
  const lateTenure = { ...tenure, toMs: tenure.toMs + c.electionTimeoutMs }
  const ownEndMs = stepDownTimeOf(leader, tenure)
  const witnesses = [...c.nodes]
    .sort((a, b) => Number(b === next) - Number(a === next))
    .flatMap((node) => {
      const atMs = node === leader ? undefined : leftAt(node, leader.id, lateTenure)
      if (atMs === undefined) return []
      const probed = probedSilence(c, node, leader.id, atMs)
      const silence = probed ?? silenceAt(c, node, leader, atMs)
      // Count only a silence that began while the leader still led. After stepping down it sends
      // nothing anyway.
      const ledMsMin = c.electionTimeoutMs / (probed === undefined ? 2 : 4)
      const isLeading = silence !== undefined && silence.fromMs + ledMsMin < ownEndMs
      return isLeading ? [{ node, silence }] : []
    })
  const [first, ...others] = witnesses
  if (first === undefined) return null
  const why = ({ node, silence }: typeof first): Cause => whySilent(c, leader, node, silence)
  const own = why(first)
  const isAtLeader = own.nodes[0] === leader
  // If the leader is not at fault, prefer its own record of which followers have failed.
  const lostQuorum = isAtLeader ? null : byLostQuorum(c, leader, tenure)
  if (lostQuorum !== null) return lostQuorum
  const cause = isAtLeader ? own : combineCauses([own, ...others.map(why)])
  const names = listed(witnesses.map(({ node }) => node.name).sort())
  const { fromMs, toMs } = first.silence
  const time = duration(Math.min(toMs, tenure.toMs) - fromMs)
  const sentence = `${names} heard nothing from ${leader.name} for ${time}${becauseClause(cause)}.`
  return { cause, fromMs, sentence }
}

/** Explains a leader change by closed connections, after which followers await no timeout. */
function byDisconnection(c: Cluster, leader: NodeHistory, tenure: Span): LeaderLoss | null {
  const lateTenure = { ...tenure, toMs: tenure.toMs + c.electionTimeoutMs }
  const witnesses = c.nodes.flatMap((node) => {
    const atMs = leftAt(node, leader.id, lateTenure)
    const isNoted =
      atMs !== undefined &&
      ['leader-disconnected', 'primary-lost'].some((event) =>
        node.noted(event, { fromMs: atMs - 1, toMs: atMs + 1 }),
      )
    return isNoted ? [{ node, atMs }] : []
  })
  const [first] = [...witnesses].sort((a, b) => a.atMs - b.atMs)
  if (first === undefined || first.atMs > stepDownTimeOf(leader, tenure)) return null
  const fromMs = first.atMs
  const silence = first.node.silencesOf(leader.id).find((one) => includes(one, fromMs))
  const span = { fromMs, toMs: silence?.toMs ?? fromMs + c.electionTimeoutMs / 2 }
  const keptRunning = leader.covered.some(
    (one) => includes(one, fromMs) && includes(one, tenure.toMs),
  )
  const hasFailed = leader
    .all('alarm')
    .some((one) => one.reason === 'error' && includes(lateTenure, one.atMs))
  const nodes = witnesses.map(({ node }) => node)
  const cause = (keptRunning && !hasFailed ? null : exitCause(c, leader, span)) ?? {
    ...{ ...span, kind: 'link', nodes: [leader, ...nodes] },
    title: `closed connections of ${leader.name}`,
    clause: `its connections closed while ${leader.name} kept running`,
  }
  const sentence = `${listed(nodes.map(({ name }) => name))} stopped following ${leader.name}${becauseClause(cause)}.`
  return { cause, fromMs, sentence }
}

function byLostQuorum(c: Cluster, leader: NodeHistory, tenure: Span): LeaderLoss | null {
  const note = leader.noted('stepped-down-without-quorum', tenure)
  if (note === undefined) return null
  const [first, ...others] = c.nodes.flatMap((peer) => {
    const silence = peer === leader ? undefined : silenceAt(c, leader, peer, note.atMs)
    return silence === undefined ? [] : [whySilent(c, peer, leader, silence)]
  })
  const stepped = `${leader.name} heard from no majority and stepped down`
  if (first === undefined) return unexplained(leader, note.atMs, `${stepped}.`)
  const cause = combineCauses([first, ...others])
  return { cause, fromMs: cause.fromMs, sentence: `${stepped}${becauseClause(cause)}.` }
}

/** Explains a PBFT view change in which the primary was reachable, but a request timed out. */
function bySlowPrimary(c: Cluster, leader: NodeHistory, tenure: Span): LeaderLoss | null {
  const notes = c.nodes.flatMap((node) => node.noted('request-timed-out', tenure) ?? [])
  const atMs = notes.map((note) => note.atMs).sort((a, b) => b - a)[0]
  if (atMs === undefined) return null
  const waited = { fromMs: atMs - c.electionTimeoutMs, toMs: atMs }
  const slow = `A request was not executed in time under ${leader.name}`
  const slownessOf = (node: NodeHistory): Cause[] => {
    const syncs = node.slowSyncs.map((one) => slowDiskCause(node, one))
    const cause = bestOverlap([...syncs, ...slowProcessCauses(node)], waited)
    return cause === undefined ? [] : [cause]
  }
  // Blame slow backups only if there are more than f, since fewer cannot delay a quorum.
  const backups = c.nodes.filter((node) => node !== leader).flatMap(slownessOf)
  const [first, ...others] = [
    ...slownessOf(leader),
    ...(backups.length > faultsMax(c.nodes.length) ? backups : []),
  ]
  if (first !== undefined) {
    const cause = combineCauses([first, ...others])
    return { cause, fromMs: cause.fromMs, sentence: `${slow}${becauseClause(cause)}.` }
  }
  return unexplained(leader, waited.fromMs, `${slow}. The recordings do not show why.`)
}

/** Returns the peer's last silence that covers half of the election timeout before `atMs`. */
function silenceAt(
  c: Cluster,
  node: NodeHistory,
  peer: NodeHistory,
  atMs: number,
): Span | undefined {
  const before = { fromMs: atMs - c.electionTimeoutMs, toMs: atMs }
  return node.silencesOf(peer.id).findLast((one) => 2 * overlapOf(one, before) >= lengthOf(before))
}

function unexplained(leader: NodeHistory, atMs: number, sentence: string): LeaderLoss {
  const cause = { fromMs: atMs, toMs: atMs, nodes: [leader], title: 'unknown', clause: '' }
  return { cause: { ...cause, kind: 'unknown' }, fromMs: atMs, sentence }
}
