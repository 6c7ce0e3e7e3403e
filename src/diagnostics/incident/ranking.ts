/** Attributes delayed requests to faults, groups the faults by cause, and ranks them. */
import type { Cause, Cluster } from './causes.js'
import type { NodeHistory } from './history.js'
import type { LeaderTerm } from './leader-changes.js'
import { coveredMs } from './slowness.js'
import { lengthOf, mergeSpans, overlapOf, type Span } from './spans.js'
import { counted, duration, listed, timeOfDay } from './words.js'

/** A leader change, or a fault that did not change the leader. */
export interface Occurrence extends Span {
  readonly cause: Cause
  /** The leader after the fault or leader change, or null if the recordings show none. */
  readonly leadership: LeaderTerm | null
  readonly isLeaderChange: boolean
  readonly text: string
}

/** The worst of the faults that share a cause. Its text also summarizes the other faults. */
export interface Episode extends Occurrence {
  /** The causes of all the faults that this episode summarizes. */
  readonly causes: readonly Cause[]
}

interface Wait extends Span {
  readonly count: number
  readonly node: NodeHistory
}

type Weighed = Occurrence & { readonly waits: Wait[] }

export function rankEpisodes(
  c: Cluster,
  occurrences: readonly Occurrence[],
  leaderships: readonly LeaderTerm[],
): Episode[] {
  const groups = new Map<string, [Weighed, ...Weighed[]]>()
  const worstFirst = (a: Weighed, b: Weighed): number =>
    harmOf(c, b) - harmOf(c, a) || lengthOf(b) - lengthOf(a) || a.fromMs - b.fromMs
  for (const one of withWaits(c, occurrences, leaderships).sort(worstFirst)) {
    const group = groups.get(keyOf(one.cause))
    if (group === undefined) groups.set(keyOf(one.cause), [one])
    else group.push(one)
  }
  return [...groups.values()].map((group) => {
    const { waits, ...worst } = group[0]
    const sentences = [worst.text, waitWords(c, waits), ...repeatWords(c, group)]
    if (worst.text === '') sentences.splice(2, 0, 'The recordings do not show why.')
    const text = sentences.filter((one) => one !== '').join(' ')
    return { ...worst, text, causes: group.map(({ cause }) => cause) }
  })
}

/**
 * Returns the key by which causes are grouped. Long applies form one group, because all nodes run
 * the same entries. The stalls of one node form a group too.
 */
function keyOf({ kind, nodes, title, parts }: Cause): string {
  if (parts !== undefined) return title
  if (kind === 'apply') return kind
  return kind === 'stall' ? `${kind} ${nodes[0]?.id}` : title
}

/** Estimates how long clients were delayed (ms). Divergence and fatal errors rank highest. */
function harmOf(c: Cluster, one: Weighed): number {
  if (one.cause.kind === 'state') return Number.MAX_SAFE_INTEGER
  const isFailover = one.isLeaderChange && one.cause.kind !== 'transfer'
  return Math.max(longestOf(one.waits), isFailover ? c.electionTimeoutMs + lengthOf(one) : 0)
}

/** Attributes delayed requests to faults. Unexplained delays are added as faults without a text. */
function withWaits(
  c: Cluster,
  occurrences: readonly Occurrence[],
  leaderships: readonly LeaderTerm[],
): Weighed[] {
  const all = occurrences.map((one): Weighed => ({ ...one, waits: [] }))
  const left: Wait[] = []
  for (const node of c.nodes)
    for (const { atMs, ms, count } of node.all('waits')) {
      const wait = { fromMs: atMs - ms, toMs: atMs, count, node }
      const waits = holdingUp(wait, all)?.waits ?? left
      waits.push(wait)
    }
  const others = mergeSpans(left, c.electionTimeoutMs).map(({ fromMs, toMs }): Weighed => {
    const span = { fromMs, toMs }
    const title = 'long waits, cause unknown'
    const cause = { ...span, kind: 'unknown', nodes: [], title, clause: '' } as const
    const leadership = leaderships.findLast(({ atMs }) => atMs <= toMs) ?? null
    const waits = left.filter((wait) => overlapOf(wait, span) > 0)
    return { ...span, cause, leadership, isLeaderChange: false, text: '', waits }
  })
  return [...all, ...others]
}

/** Returns the fault that best explains a delayed request, if faults cover half of the delay. */
function holdingUp(wait: Wait, all: readonly Weighed[]): Weighed | undefined {
  // On the faulty node itself, a fault may outlast the election that it caused.
  const spanOf = ({ fromMs, toMs, cause }: Weighed): Span => ({
    fromMs,
    toMs: cause.nodes[0] === wait.node ? Math.max(toMs, cause.toMs) : toMs,
  })
  const sharedMs = (one: Weighed): number => overlapOf(spanOf(one), wait)
  const during = all.filter((one) => sharedMs(one) > 0)
  // A single faulty follower delays only its own requests.
  const isSingle = new Set(during.map(({ cause }) => cause.nodes[0])).size === 1
  const possible = during.filter(
    ({ cause, isLeaderChange, leadership }) =>
      !isSingle ||
      isLeaderChange ||
      cause.nodes.some((node) => node === wait.node || node === leadership?.leader),
  )
  if (2 * coveredMs(wait, mergeSpans(possible.map(spanOf))) < lengthOf(wait)) return undefined
  return possible.sort((a, b) => sharedMs(b) - sharedMs(a))[0]
}

function longestOf(waits: readonly Wait[]): number {
  return waits.reduce((ms, wait) => Math.max(ms, lengthOf(wait)), 0)
}

function waitWords({ protocol }: Cluster, waits: readonly Wait[]): string {
  const count = waits.reduce((sum, wait) => sum + wait.count, 0)
  const what = counted(count, protocol === 'raft' ? 'write' : 'request')
  const longest = duration(longestOf(waits))
  return count === 0 ? '' : `${what} waited for ${count === 1 ? '' : 'up to '}${longest}.`
}

function repeatWords(c: Cluster, group: readonly [Weighed, ...Weighed[]]): string[] {
  if (group.length === 1) return []
  const spans = mergeSpans(group)
  const [from, to] = [timeOfDay(spans[0]?.fromMs ?? 0), timeOfDay(spans.at(-1)?.toMs ?? 0)]
  const names = [...new Set(group.flatMap(({ cause }) => cause.nodes[0]?.name ?? []))].sort()
  const where = group[0].cause.kind === 'apply' && names.length > 1 ? ` on ${listed(names)}` : ''
  const changes = group.filter((one) => one.isLeaderChange).length
  const led = c.protocol === 'raft' ? 'leader' : 'primary'
  const changed = changes === 0 ? '' : `, with ${counted(changes, 'change')} of the ${led}`
  const waits = group.flatMap((one) => one.waits)
  return [
    `This was the worst of ${group.length} such cases${where} from ${from} to ${to}${changed}.`,
    waits.length > group[0].waits.length ? `In all, ${waitWords(c, waits)}` : '',
  ]
}
