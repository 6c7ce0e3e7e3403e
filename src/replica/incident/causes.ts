/** Finds in the histories why a node was not heard, and says only what they show. */
import type { History, Sync } from './history.js'
import { includes, lengthOf, overlapOf, type Span } from './spans.js'
import { duration, listed } from './words.js'

/** The nodes of an incident. */
export interface Cluster {
  readonly protocol: 'raft' | 'pbft'
  readonly electionTimeoutMs: number
  readonly nodes: readonly History[]
}

export interface Cause extends Span {
  readonly kind: 'disk' | 'link' | 'ended' | 'stall' | 'transfer' | 'state' | 'unknown'
  /** The node at fault. For a link: the sender, then those that it did not reach. */
  readonly nodes: readonly History[]
  /** A few words, for a heading. */
  readonly title: string
  /** A sentence that can follow "because", or for `unknown` a semicolon. */
  readonly clause: string
}

export function slowDisk(node: History, sync: Sync): Cause {
  const time = duration(lengthOf(sync))
  const clause = sync.isOver
    ? `${node.name}'s disk took ${time} to sync`
    : `${node.name}'s disk had not finished a sync after ${time}`
  return { ...sync, kind: 'disk', nodes: [node], title: `slow disk of ${node.name}`, clause }
}

export function stalled(node: History, stall: Span): Cause {
  const clause = `${node.name}'s process stood still for ${duration(lengthOf(stall))}`
  return { ...stall, kind: 'stall', nodes: [node], title: `${node.name} stood still`, clause }
}

/** Returns the one of `spans` that covers most of `span`, if it covers half of it. */
export function explaining<S extends Span>(spans: readonly S[], span: Span): S | undefined {
  const [best] = [...spans].sort((a, b) => overlapOf(b, span) - overlapOf(a, span))
  return best !== undefined && 2 * overlapOf(best, span) >= lengthOf(span) ? best : undefined
}

/** Returns why `receiver` heard nothing from `sender` during the silence. */
export function whySilent(c: Cluster, sender: History, receiver: History, silence: Span): Cause {
  // What began it counts. A long silence may have other causes later on.
  const early = { ...silence, toMs: Math.min(silence.toMs, silence.fromMs + c.electionTimeoutMs) }
  const middleMs = (early.fromMs + early.toMs) / 2
  for (const node of [sender, receiver]) {
    const stall = explaining(node.stalls, early)
    if (stall !== undefined) return stalled(node, stall)
  }
  // Only the replies of Raft's followers all wait for the disk.
  const waitsForDisk = sender.standingAt(middleMs)?.role === 'follower'
  const sync = waitsForDisk ? explaining(sender.slowSyncs, early) : undefined
  if (sync !== undefined) return slowDisk(sender, sync)
  const others = c.nodes.filter((node) => node !== sender && node.isCovered(middleMs))
  const deaf = others.filter((node) => explaining(node.silencesOf(sender.id), early) !== undefined)
  const hasRestarted = sender.starts.some((atMs) => includes(early, atMs))
  const isRunning = sender.isCovered(middleMs) && !hasRestarted
  if (isRunning || deaf.length < others.length) {
    const isLeader = c.protocol === 'pbft' || sender.standingAt(early.fromMs)?.role === 'leader'
    return cutLink(sender, isLeader && deaf.includes(receiver) ? deaf : [receiver], silence)
  }
  return ended(c, sender, silence) ?? unknown(sender, silence)
}

function cutLink(sender: History, deaf: readonly History[], silence: Span): Cause {
  const names = listed(deaf.map(({ name }) => name))
  const [link, was] = deaf.length === 1 ? ['link', 'was'] : ['links', 'were']
  return {
    ...{ ...silence, kind: 'link', nodes: [sender, ...deaf] },
    title: `cut ${link} from ${sender.name} to ${names}`,
    clause: `the ${link} from ${sender.name} to ${names} ${was} cut: ${sender.name} kept running, but its messages did not arrive`,
  }
}

/** Returns null if nothing shows that the node's process ended when the silence began. */
export function ended(c: Cluster, node: History, silence: Span): Cause | null {
  const { fromMs } = silence
  const around = { fromMs: fromMs - c.electionTimeoutMs, toMs: fromMs + c.electionTimeoutMs }
  const closedAt = c.nodes.filter((other) => {
    const changes = other.all('connection').filter(({ peer }) => peer === node.id)
    return changes.some(
      ({ isOpen, atMs }, i) => !isOpen && changes[i - 1]?.isOpen && includes(around, atMs),
    )
  })
  const startMs = node.starts.find((atMs) => atMs > fromMs && atMs <= silence.toMs + 1)
  const hasFailed = node
    .all('alarm')
    .some((one) => one.reason === 'error' && includes(around, one.atMs))
  if (closedAt.length === 0 && startMs === undefined && !hasFailed) return null
  const signs = [
    ...(closedAt.length === 0
      ? []
      : [`${listed(closedAt.map(({ name }) => name))} saw its connection close`]),
    ...(startMs === undefined ? [] : [`it started again ${duration(startMs - fromMs)} later`]),
  ]
  // One sign alone has other explanations: a firewall resets a connection, or a node that was cut
  // off is restarted.
  const surely = closedAt.length + (startMs === undefined ? 0 : 1) > 1 ? '' : ' probably'
  // A leader that is stopped hands its leadership over first.
  const wasLeader = c.nodes.some((other) => other.standingAt(fromMs)?.leader === node.id)
  const how = hasFailed
    ? 'ended with an error'
    : `was${surely} ${wasLeader ? 'killed or crashed' : 'stopped or killed'}`
  return {
    ...{ fromMs, toMs: startMs ?? silence.toMs, kind: 'ended', nodes: [node] },
    title: `${node.name} ${how}`,
    clause: `${node.name} ${how}${signs.length === 0 ? '' : ` (${signs.join(', and ')})`}`,
  }
}

function unknown(node: History, silence: Span): Cause {
  return {
    ...{ ...silence, kind: 'unknown', nodes: [node], title: `${node.name} was silent` },
    clause: `only a recording of ${node.name} from that time can tell whether it was cut off, stood still or had another reason`,
  }
}
