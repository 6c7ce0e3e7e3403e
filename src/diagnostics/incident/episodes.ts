/** Describes each leader change and each fault of an incident in plain sentences. */
import { type Cause, type Cluster, slowDiskCause, slowProcessCauses, whySilent } from './causes.js'
import type { NodeHistory } from './history.js'
import {
  becauseClause,
  explainLeaderLoss,
  type LeaderTerm,
  leaderTermsIn,
  stepDownTimeOf,
} from './leader-changes.js'
import { type Episode, type Occurrence, rankEpisodes } from './ranking.js'
import { lengthOf, mergeSpans, overlapOf, type Span } from './spans.js'
import { duration } from './words.js'

/** After a restart, silence for this many election timeouts is normal while the peers connect. */
const CONNECT_TIMEOUTS = 5

/** Returns one episode for each cause, worst first. */
export function episodesIn(c: Cluster): Episode[] {
  const leaderships = leaderTermsIn(c)
  const episodes = leaderChanges(c, leaderships)
  const add = (cause: Cause, span: Span, sentence: string) => {
    if (episodes.some((one) => explains(c, one.cause, cause, span))) return
    const leadership = leaderships.findLast(({ atMs }) => atMs <= span.toMs) ?? null
    const isLed = !episodes.some((one) => one.isLeaderChange && overlapOf(one, span) > 0)
    const stayed =
      isLed && cause.kind !== 'state' && leadership !== null && leadership.atMs <= span.fromMs
    const text = stayed ? `${sentence} ${leadership.leader.name} remained ${titleOf(c)}.` : sentence
    const { fromMs, toMs } = span
    episodes.push({ fromMs, toMs, cause, leadership, isLeaderChange: false, text })
  }
  for (const [cause, span, sentence] of faultsIn(c, leaderships)) add(cause, span, sentence)
  return rankEpisodes(c, episodes, leaderships)
}

/** True if `fault` is part of the cause `known`, which is already described. */
function explains(c: Cluster, known: Cause, fault: Cause, span: Span): boolean {
  if (known.parts?.some((part) => explains(c, part, fault, span))) return true
  if (fault.kind === 'state')
    return known.title === fault.title && overlapOf(known, span) >= -c.electionTimeoutMs
  // A slowdown that a node measured is a separate fault, whatever else happened to the node.
  if (['disk', 'stall', 'apply'].includes(fault.kind))
    return known.title === fault.title && overlapOf(known, fault) > 0
  if (known.kind === 'stall' || known.kind === 'apply') return false
  return overlapOf(known, span) > 0 && fault.nodes.every((node) => known.nodes.includes(node))
}

function titleOf({ protocol }: Cluster): string {
  return protocol === 'raft' ? 'leader' : 'primary'
}

export function formatTerm({ protocol }: Pick<Cluster, 'protocol'>, term: number): string {
  return `${protocol === 'raft' ? 'term' : 'view'} ${term}`
}

function leaderChanges(c: Cluster, leaderships: readonly LeaderTerm[]): Occurrence[] {
  const endMs = Math.max(...c.nodes.flatMap(({ covered }) => covered.at(-1)?.toMs ?? []))
  const atEnd = c.nodes.filter((node) => node.isCovered(endMs - c.electionTimeoutMs))
  const endsLed = atEnd.some((node) => node.standingAt(endMs)?.leader != null)
  return leaderships.flatMap(({ leader, atMs }, i): Occurrence[] => {
    const next = leaderships[i + 1] ?? null
    if (next === null && endsLed) return []
    const toMs = next?.atMs ?? endMs
    const { cause, fromMs, sentence } = explainLeaderLoss(
      c,
      leader,
      { fromMs: atMs, toMs },
      next?.leader ?? null,
    )
    const after = duration(toMs - fromMs)
    const outcome =
      next === null
        ? `No recorded node knew a ${titleOf(c)} when the recordings end, ${after} after the fault began.`
        : `${next.leader.name} became ${titleOf(c)} in ${formatTerm(c, next.term)}${toMs > fromMs ? `, ${after} after the ${cause.kind === 'transfer' ? 'handover' : 'fault'} began` : ''}.`
    const text = `${sentence} ${outcome}`
    return [{ fromMs, toMs, cause, leadership: next, isLeaderChange: true, text }]
  })
}

/** Yields all faults, with or without a leader change. A fault precedes those that it explains. */
function* faultsIn(
  c: Cluster,
  leaderships: readonly LeaderTerm[],
): Generator<[cause: Cause, span: Span, sentence: string]> {
  for (const node of c.nodes) {
    for (const cause of slowProcessCauses(node)) yield [cause, cause, `${cause.clause}.`]
    // Describe a repeatedly slow disk once, with its longest sync.
    for (const span of mergeSpans(node.slowSyncs, 5 * c.electionTimeoutMs)) {
      const syncs = node.slowSyncs.filter((sync) => overlapOf(sync, span) > 0)
      const [longest] = syncs.sort((a, b) => lengthOf(b) - lengthOf(a))
      if (longest === undefined) continue
      const cause = { ...slowDiskCause(node, longest), ...span }
      const more = syncs.length > 1 ? `, the longest of ${syncs.length} slow syncs` : ''
      yield [cause, span, `${cause.clause}${more}.`]
    }
  }
  for (const [i, { leader, atMs }] of leaderships.entries()) {
    const toMs = leaderships[i + 1]?.atMs ?? Number.POSITIVE_INFINITY
    const tenure = { fromMs: atMs, toMs: stepDownTimeOf(leader, { fromMs: atMs, toMs }) }
    const followers = c.nodes.filter((node) => node !== leader)
    for (const node of followers) yield* silences(c, leader, node, tenure)
    for (const node of followers) yield* silences(c, node, leader, tenure)
  }
  for (const node of c.nodes) yield* alarms(node)
}

function* silences(
  c: Cluster,
  sender: NodeHistory,
  receiver: NodeHistory,
  tenure: Span,
): Generator<[Cause, Span, string]> {
  for (const whole of receiver.silencesOf(sender.id)) {
    const fromMs = Math.max(whole.fromMs, tenure.fromMs)
    const silence = { fromMs, toMs: whole.toMs }
    const timeouts = receiver.starts.includes(whole.fromMs) ? CONNECT_TIMEOUTS : 1
    if (overlapOf(silence, tenure) < timeouts * c.electionTimeoutMs) continue
    if (isNoMember(c, receiver, whole)) continue
    const cause = whySilent(c, sender, receiver, silence)
    const time = duration(lengthOf(silence))
    const heard = `${receiver.name} heard nothing from ${sender.name} for ${time}`
    yield [cause, silence, `${heard}${becauseClause(cause)}.`]
  }
}

/** True if a membership change explains a silence: the member was not added yet, or removed. */
function isNoMember(c: Cluster, receiver: NodeHistory, silence: Span): boolean {
  const wasNeverHeard = receiver.covered.some(({ fromMs }) => fromMs === silence.fromMs)
  const fromMs = silence.fromMs - c.electionTimeoutMs
  const toMs = wasNeverHeard ? silence.toMs : silence.fromMs + c.electionTimeoutMs
  return c.nodes.some((node) => node.noted('configuration-appended', { fromMs, toMs }))
}

function* alarms(node: NodeHistory): Generator<[Cause, Span, string]> {
  const diverged = node.all('note').filter(({ event }) => event === 'state-diverged')
  for (const one of [...node.all('alarm'), ...diverged.slice(0, 1)]) {
    const [title, clause] =
      one.type === 'note'
        ? [`divergent state at ${node.name}`, `${node.name}'s state differs from that of a quorum.`]
        : one.reason === 'corrupt'
          ? ['alarm CORRUPT', `${node.name} saw the alarm CORRUPT: the states of members differ.`]
          : [`${node.name} exited with an error`, `${node.name} exited with an error; see its log.`]
    const span = { fromMs: one.atMs, toMs: one.atMs }
    yield [{ ...span, kind: 'state', nodes: [node], title, clause }, span, clause]
  }
}
