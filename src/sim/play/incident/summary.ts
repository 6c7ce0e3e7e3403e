/** The summary of a whole incident, as plain data for the playground. Times are wall clock ms. */
import { BUILD } from '../../../diagnostics/incident/build.js'
import { formatTerm } from '../../../diagnostics/incident/episodes.js'
import type { Observation } from '../../../diagnostics/incident/format.js'
import type { NodeHistory } from '../../../diagnostics/incident/history.js'
import { describeReplay, type Incident } from '../../../diagnostics/incident/incident.js'
import type { Episode } from '../../../diagnostics/incident/ranking.js'
import { lengthOf, overlapOf, type Span } from '../../../diagnostics/incident/spans.js'
import { counted, duration } from '../../../diagnostics/incident/words.js'
import type { LoggedEvent } from '../scene.js'
import { noteWords } from './views.js'

export interface Summary extends Span {
  readonly protocol: 'raft' | 'pbft'
  /** The periods in which the cluster had a problem, worst first. */
  readonly episodes: readonly EpisodeSummary[]
  /** The text to show if the recordings contain no problem. */
  readonly calm: string
  readonly caveats: readonly string[]
  readonly recordings: readonly { readonly file: string; readonly replay: string }[]
  /** Whether some recording was not replayed, because another build wrote it. */
  readonly hasUnreplayed: boolean
  readonly checks: readonly Check[]
  readonly lanes: readonly Lane[]
  /** What the nodes recorded, oldest first. */
  readonly happenings: readonly LoggedEvent[]
}

export interface EpisodeSummary extends Span {
  readonly cause: string
  readonly leader: string
  readonly duration: string
  /** How often this problem occurred. The times are those of the worst occurrence. */
  readonly count: number
  readonly isLeaderChange: boolean
  readonly text: string
}

export interface Check {
  readonly name: string
  readonly says: string
  readonly verdict: 'holds' | 'broken' | 'unknown'
}

/** One node's row in the timeline: its roles and faults over time. */
export interface Lane {
  readonly node: string
  readonly roles: readonly (Span & { readonly role: string; readonly label: string })[]
  readonly faults: readonly (Span & { readonly label: string })[]
}

export function summaryOf(incident: Incident): Summary {
  const { protocol, fromMs, toMs, calm, caveats, tracks, nodes } = incident
  return {
    ...{ protocol, fromMs, toMs, calm, caveats },
    episodes: incident.episodes.map((one) => episodeSummary(incident, one)),
    recordings: tracks.map((one) => ({
      file: one.survey.recording.file,
      replay: describeReplay(one),
    })),
    hasUnreplayed: tracks.some(({ survey }) => !survey.isReplayed),
    checks: checksOf(incident),
    lanes: nodes.map((node) => laneOf(incident, node)),
    happenings: nodes
      .flatMap((node) => happeningsOf(incident, node))
      .sort((a, b) => a.atMs - b.atMs),
  }
}

function episodeSummary(incident: Incident, episode: Episode): EpisodeSummary {
  const { fromMs, toMs, cause, leadership, isLeaderChange, text } = episode
  const leader =
    leadership === null
      ? 'none'
      : `${leadership.leader.name}, ${formatTerm(incident, leadership.term)}`
  const time = duration(lengthOf(episode))
  const count = episode.causes.length
  return { fromMs, toMs, cause: cause.title, leader, duration: time, count, isLeaderChange, text }
}

function checksOf({ protocol, tracks, twoLeaders, twoEntries }: Incident): Check[] {
  const surveys = tracks.map(({ survey }) => survey)
  const replayed = surveys.filter(({ replayedInputs }) => replayedInputs > 0)
  const comparisons = surveys.flatMap((survey) => survey.comparisons)
  const hasDiverged = comparisons.some(({ recorded, replayed }) => recorded !== replayed)
  const isOfThisBuild = replayed.every(({ recording }) => recording.header.build === BUILD)
  const check = (name: string, says: string, isKnown: boolean, broken: string | null): Check => ({
    ...{ name, says: broken ?? says },
    verdict: broken !== null ? 'broken' : isKnown ? 'holds' : 'unknown',
  })
  const nodesOf = (some: typeof surveys) =>
    new Set(some.map((one) => one.recording.header.node)).size
  return [
    check(
      protocol === 'raft' ? 'Election safety' : 'One primary',
      `No two nodes name different leaders for one ${protocol === 'raft' ? 'term' : 'view'}.`,
      nodesOf(surveys) > 1,
      twoLeaders,
    ),
    check(
      protocol === 'raft' ? 'State machine safety' : 'Agreement',
      'No two nodes apply different entries at one index, as far as they are recorded.',
      nodesOf(replayed) > 1,
      twoEntries,
    ),
    check(
      'Sound states',
      'Each recorded state keeps the invariants of its core.',
      replayed.length > 0,
      surveys.find(({ violation }) => violation !== null)?.violation ?? null,
    ),
    check(
      'Exact replay',
      `The replay reaches each recorded state, hash by hash (${comparisons.length} compared).`,
      comparisons.length > 0,
      hasDiverged
        ? `The replay leads to another state than the recorded one${isOfThisBuild ? '' : ', with another build'}.`
        : null,
    ),
  ]
}

function laneOf(incident: Incident, node: NodeHistory): Lane {
  const changes = node.all('standing').filter(({ role, term }, i, all) => {
    return role !== all[i - 1]?.role || term !== all[i - 1]?.term
  })
  const roles = changes.flatMap(({ atMs, role, term }, i) => {
    const span = { fromMs: atMs, toMs: changes[i + 1]?.atMs ?? Number.POSITIVE_INFINITY }
    return node.covered
      .filter((one) => overlapOf(one, span) > 0)
      .map((one) => ({
        ...{ fromMs: Math.max(one.fromMs, span.fromMs), toMs: Math.min(one.toMs, span.toMs) },
        ...{ role, label: `${role}, ${formatTerm(incident, term)}` },
      }))
  })
  const causes = incident.faults.filter(({ nodes }) => nodes[0] === node)
  const faults = causes.map(({ fromMs, toMs, title }) => ({ fromMs, toMs, label: title }))
  return { node: node.name, roles, faults }
}

function happeningsOf(incident: Incident, node: NodeHistory): LoggedEvent[] {
  const nameOf = (id: string) => incident.nodes.find((one) => one.id === id)?.name ?? id
  const isOpen = new Map<string, boolean>()
  const words = (seen: Observation): Pick<LoggedEvent, 'kind' | 'text' | 'rule'> | null => {
    switch (seen.type) {
      case 'note':
        return { kind: 'rule', ...noteWords(incident, seen) }
      case 'waits': {
        const text = `ends ${counted(seen.count, 'request')} after up to ${duration(seen.ms)}`
        return { kind: 'client', text, rule: null }
      }
      case 'connection': {
        const was = isOpen.get(seen.peer)
        isOpen.set(seen.peer, seen.isOpen)
        if (was === undefined || was === seen.isOpen) return null
        const text = `${seen.isOpen ? 'connects to' : 'loses its connection to'} ${nameOf(seen.peer)}`
        return { kind: 'fault', text, rule: null }
      }
      case 'alarm': {
        const text = seen.reason === 'error' ? 'ends with an error' : 'sees the alarm CORRUPT'
        return { kind: 'fault', text, rule: null }
      }
      // Syncs, delays and applies are shown only if the history classifies them as faults.
      default:
        return null
    }
  }
  const at = (atMs: number) => ({ event: atMs, atMs, node: node.name })
  const life = (atMs: number, text: string): LoggedEvent => {
    return { ...at(atMs), kind: 'life', text, rule: null, isDetail: false }
  }
  const fault = (span: Span, words: (time: string) => string): LoggedEvent => {
    return { ...life(span.toMs, words(duration(lengthOf(span)))), kind: 'fault' }
  }
  return [
    ...node.slowSyncs.map((one) =>
      fault(
        one,
        (time) => `${one.isOver ? 'has waited' : 'is still waiting after'} ${time} for its disk`,
      ),
    ),
    ...node.bursts.map((one) => fault(one, (time) => `has had a delayed event loop for ${time}`)),
    ...node.longApplies.map((one) =>
      fault(one, (time) => `has taken ${time} to apply entry ${one.index}`),
    ),
    ...node.starts.map((atMs) => life(atMs, 'starts')),
    ...node.stalls.map((one) => life(one.toMs, `runs again after ${duration(lengthOf(one))}`)),
    ...node.observed.flatMap(({ atMs, seen }) => {
      const said = words(seen)
      return said === null ? [] : [{ ...at(atMs), ...said, isDetail: false }]
    }),
  ]
}
