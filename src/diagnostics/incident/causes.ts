/** Explains from an incident's recordings why a node was silent, claiming only what they show. */
import type { NodeId } from '../../consensus/ids.js'
import type { NodeHistory } from './history.js'
import {
  type ApplySpan,
  coveredMs,
  cpuShareIn,
  type DelayBurst,
  type SyncSpan,
} from './slowness.js'
import { includes, lengthOf, overlapOf, type Span } from './spans.js'
import { duration, listed } from './words.js'

export interface Cluster {
  readonly protocol: 'raft' | 'pbft'
  readonly electionTimeoutMs: number
  readonly nodes: readonly NodeHistory[]
}

export interface Cause extends Span {
  readonly kind: 'disk' | 'link' | 'ended' | 'stall' | 'apply' | 'transfer' | 'state' | 'unknown'
  /** The node at fault. For a link: the sender, followed by the nodes that it did not reach. */
  readonly nodes: readonly NodeHistory[]
  /** The cause in a few words, for a heading. */
  readonly title: string
  /**
   * A clause that describes the cause. It follows "because", or follows a semicolon if `kind` is
   * `unknown`.
   */
  readonly clause: string
  /** If several nodes were at fault together, the separate cause at each of those nodes. */
  readonly parts?: readonly Cause[]
}

export function slowDiskCause(node: NodeHistory, sync: SyncSpan): Cause {
  const time = duration(lengthOf(sync))
  const clause = sync.isOver
    ? `${node.name}'s disk took ${time} to sync`
    : `${node.name}'s disk had not finished a sync after ${time}`
  return { ...sync, kind: 'disk', nodes: [node], title: `slow disk of ${node.name}`, clause }
}

function longApply(node: NodeHistory, { index, ...span }: ApplySpan): Cause {
  const clause = `${node.name} took ${duration(lengthOf(span))} to apply entry ${index}`
  return { ...span, kind: 'apply', nodes: [node], title: `long apply at ${node.name}`, clause }
}

/** Returns the cause of an event loop stall: a slow apply, if one covers most of the stall. */
function stalled(node: NodeHistory, stall: Span | DelayBurst): Cause {
  const apply = bestOverlap(node.longApplies, stall)
  if (apply !== undefined) return longApply(node, apply)
  const { name } = node
  const { fromMs, toMs } = stall
  const share = cpuShareIn(stall, node.delays)
  const isBusy = share !== null && share >= 1 / 2
  const how = isBusy ? 'it was computing' : 'it was suspended, blocked or short of CPU'
  const evidence = share === null ? '' : ` (at ${Math.round(100 * share)} % of a core, so ${how})`
  const isStill = !isBusy && !('delayedMs' in stall)
  const what = isStill ? 'process stalled' : 'event loop was delayed'
  const title = isStill ? `${name} stalled` : `delayed event loop of ${name}`
  const clause = `${name}'s ${what} for ${timeOf(stall)}${evidence}`
  return { fromMs, toMs, kind: 'stall', nodes: [node], title, clause }
}

function timeOf(stall: Span | DelayBurst): string {
  const whole = duration(lengthOf(stall))
  if (!('delayedMs' in stall) || stall.longestMs + 1 >= stall.delayedMs) return whole
  return `${duration(stall.delayedMs)} within ${whole}, up to ${duration(stall.longestMs)} at a time`
}

/** Returns the node's stalls and long applies. Slow syncs are not included. */
export function slowProcessCauses(node: NodeHistory): Cause[] {
  const stalls = [...node.stalls, ...node.bursts].map((one) => stalled(node, one))
  const applies = node.longApplies.map((one) => longApply(node, one))
  return [...applies, ...stalls.filter(({ kind }) => kind !== 'apply')]
}

/** Combines the causes at several nodes. The result has the time span of the latest to begin. */
export function combineCauses(causes: readonly [Cause, ...Cause[]]): Cause {
  const parts = [...new Map(causes.map((one) => [one.title, one])).values()]
  const [last = causes[0]] = [...parts].sort((a, b) => b.fromMs - a.fromMs)
  if (parts.length === 1) return last
  const known = parts.filter(({ kind }) => kind !== 'unknown')
  const silent = parts.flatMap(({ kind, nodes }) => (kind === 'unknown' ? nodes : []))
  const rest = silent.length === 0 ? [] : [unknown(silent, last)]
  const clauses = [known.map(({ clause }) => clause).join(', and '), rest[0]?.clause ?? '']
  return {
    ...{ fromMs: last.fromMs, toMs: last.toMs, kind: known[0]?.kind ?? 'unknown', parts },
    nodes: parts.flatMap(({ nodes }) => nodes),
    title: [...known, ...rest].map(({ title }) => title).join(', '),
    clause: clauses.filter((one) => one !== '').join('; '),
  }
}

/** Returns the element of `spans` that overlaps `span` most, if it covers at least half of it. */
export function bestOverlap<S extends Span>(spans: readonly S[], span: Span): S | undefined {
  const [best] = [...spans].sort((a, b) => overlapOf(b, span) - overlapOf(a, span))
  return best !== undefined && 2 * overlapOf(best, span) >= lengthOf(span) ? best : undefined
}

/** Returns why `receiver` heard nothing from `sender` during the silence. */
export function whySilent(
  c: Cluster,
  sender: NodeHistory,
  receiver: NodeHistory,
  silence: Span,
): Cause {
  // Consider only the start of the silence. A long one may have other causes later.
  const early = { ...silence, toMs: Math.min(silence.toMs, silence.fromMs + c.electionTimeoutMs) }
  const middleMs = (early.fromMs + early.toMs) / 2
  for (const node of [sender, receiver]) {
    // Blame a burst of short delays only if the node ran for less than an election timeout during
    // the silence, and so had little time to send and read.
    const awakeMs = lengthOf(silence) - coveredMs(silence, node.delays)
    const bursts = awakeMs < c.electionTimeoutMs ? node.bursts : []
    const stall = bestOverlap(node.stalls, early) ?? bestOverlap(bursts, early)
    if (stall !== undefined) return stalled(node, stall)
  }
  // Blame the disk only at a Raft follower, since no other role falls silent when its disk hangs.
  const waitsForDisk = sender.standingAt(middleMs)?.role === 'follower'
  const sync = waitsForDisk ? bestOverlap(sender.slowSyncs, early) : undefined
  if (sync !== undefined) return slowDiskCause(sender, sync)
  const others = c.nodes.filter((node) => node !== sender && node.isCovered(middleMs))
  const deaf = others.filter((node) => bestOverlap(node.silencesOf(sender.id), early) !== undefined)
  const hasRestarted = sender.starts.some((atMs) => includes(early, atMs))
  const isRunning = sender.isCovered(middleMs) && !hasRestarted
  if (isRunning || deaf.length < others.length) {
    const isLeader = c.protocol === 'pbft' || sender.standingAt(early.fromMs)?.role === 'leader'
    return cutLink(sender, isLeader && deaf.includes(receiver) ? deaf : [receiver], silence)
  }
  return exitCause(c, sender, silence) ?? notEnded(c, sender, silence)
}

function cutLink(sender: NodeHistory, deaf: readonly NodeHistory[], silence: Span): Cause {
  const names = listed(deaf.map(({ name }) => name))
  const [link, was] = deaf.length === 1 ? ['link', 'was'] : ['links', 'were']
  return {
    ...{ ...silence, kind: 'link', nodes: [sender, ...deaf] },
    title: `cut ${link} from ${sender.name} to ${names}`,
    clause: `the ${link} from ${sender.name} to ${names} ${was} cut: ${sender.name} kept running, but its messages did not arrive`,
  }
}

/** Returns the node's exit as the cause of its silence, or null if there is no sign of an exit. */
export function exitCause(c: Cluster, node: NodeHistory, silence: Span): Cause | null {
  const { fromMs } = silence
  const around = { fromMs: fromMs - c.electionTimeoutMs, toMs: fromMs + c.electionTimeoutMs }
  const closedAt = c.nodes.filter((other) =>
    closings(c, other, node).some((atMs) => includes(around, atMs)),
  )
  const startMs = node.starts.find((atMs) => atMs > fromMs && atMs <= silence.toMs + 1)
  const hasFailed = node
    .all('alarm')
    .some((one) => one.reason === 'error' && includes(around, one.atMs))
  // Only a prompt restart indicates a crash: a hung or partitioned node is often killed later.
  const hasStarted = startMs !== undefined && includes(around, startMs)
  if (closedAt.length === 0 && !hasStarted && !hasFailed) return null
  const signs = [
    ...(closedAt.length === 0
      ? []
      : [`${listed(closedAt.map(({ name }) => name))} saw its connection close`]),
    ...(startMs === undefined ? [] : [`it started again ${duration(startMs - fromMs)} later`]),
  ]
  // Say "probably" if there is only one sign of a crash. A firewall may have reset the connection,
  // or a partitioned node may have been restarted.
  const surely = closedAt.length + (startMs === undefined ? 0 : 1) > 1 ? '' : ' probably'
  // If the node was the leader, it did not stop cleanly: a clean stop transfers leadership first.
  const wasLeader = c.nodes.some((other) => other.standingAt(fromMs - 1)?.leader === node.id)
  const how = hasFailed
    ? 'exited with an error'
    : `was${surely} ${wasLeader ? 'killed or crashed' : 'stopped or killed'}`
  return {
    ...{ fromMs, toMs: startMs ?? silence.toMs, kind: 'ended', nodes: [node] },
    title: `${node.name} ${how}`,
    clause: `${node.name} ${how}${signs.length === 0 ? '' : ` (${signs.join(', and ')})`}`,
  }
}

/**
 * Returns the leader's silence if a failed probe made `node` abandon that leader at `atMs`. A
 * closed connection is recorded as the same event, but no long silence precedes it.
 */
export function probedSilence(
  c: Cluster,
  node: NodeHistory,
  leader: NodeId,
  atMs: number,
): Span | undefined {
  if (!node.noted('leader-disconnected', { fromMs: atMs - 1, toMs: atMs + 1 })) return undefined
  const isLong = ({ fromMs }: Span) => atMs - fromMs > c.electionTimeoutMs / 4
  return node.silencesOf(leader).find((one) => includes(one, atMs) && isLong(one))
}

/** Returns the times at which `node` saw its connection with the given peer close. */
function closings(c: Cluster, node: NodeHistory, { id }: NodeHistory): number[] {
  const alarms = node
    .all('note')
    .filter(({ event, peer }) => event === 'leader-disconnected' && peer === id)
  const changes = node.all('connection').filter(({ peer }) => peer === id)
  return [
    ...changes.filter(({ isOpen }, i) => !isOpen && changes[i - 1]?.isOpen),
    ...alarms.filter(({ atMs }) => probedSilence(c, node, id, atMs) === undefined),
  ].map(({ atMs }) => atMs)
}

/** Returns an unknown cause for a silence, and mentions signs of an exit that came too late. */
function notEnded(c: Cluster, node: NodeHistory, silence: Span): Cause {
  const cause = unknown([node], silence)
  const first = (times: readonly number[], what: string): string[] => {
    const [atMs] = times.filter((one) => includes(silence, one)).sort((a, b) => a - b)
    return atMs === undefined ? [] : [`${what} after ${duration(atMs - silence.fromMs)}`]
  }
  const closed = c.nodes.flatMap((other) => closings(c, other, node))
  const later = [
    ...first(closed, 'its connections closed only'),
    ...first(node.starts, 'it started again'),
  ]
  return later.length === 0
    ? cause
    : { ...cause, clause: `${cause.clause} (${later.join(', and ')})` }
}

function unknown(nodes: readonly NodeHistory[], { fromMs, toMs }: Span): Cause {
  const names = listed(nodes.map(({ name }) => name))
  const [was, it, recording] =
    nodes.length === 1 ? ['was', 'it', 'a recording'] : ['were', 'they', 'recordings']
  return {
    ...{ fromMs, toMs, kind: 'unknown', nodes, title: `${names} ${was} silent, cause unknown` },
    clause: `why ${names} ${was} silent is unknown: only ${recording} of ${names} from that time can tell whether ${it} ${was} cut off, stalled or had another reason`,
  }
}
