/** Combines the recordings of a cluster's nodes: replays, aligns and explains them. */
import type { Index, NodeId } from '../../consensus/ids.js'
import { BUILD } from './build.js'
import type { Cause, Cluster } from './causes.js'
import { align } from './clocks.js'
import { episodesIn, formatTerm } from './episodes.js'
import type { Header } from './format.js'
import { type AlignedRecording, NodeHistory } from './history.js'
import { leaderTermsIn } from './leader-changes.js'
import { replayablePbft } from './pbft.js'
import { replayableRaft } from './raft.js'
import type { Episode } from './ranking.js'
import type { Replayable } from './recordable.js'
import { openRecording, type Recording } from './recording.js'
import type { Span } from './spans.js'
import { RecordingScan, usualGapMs } from './survey.js'
import { counted, duration, listed, timeOfDay } from './words.js'

export interface IncidentFile {
  readonly name: string
  readonly bytes: Uint8Array
}

export interface OpenOptions {
  /** Also replays recordings of other builds. The replayed states may then differ. */
  readonly replaysAll?: boolean
}

/** Thrown if no file has any readable record. */
export class UnreadableError extends Error {}

export type AnyAlignedRecording = AlignedRecording<{ readonly type: string }, unknown>

/** The analysis of a cluster's recordings. Times are on the first recording's wall clock. */
export interface Incident extends Cluster, Span {
  readonly tracks: readonly AnyAlignedRecording[]
  /** The faults and leader changes, grouped by cause, worst first. */
  readonly episodes: readonly Episode[]
  /** The individual faults behind the episodes, one for each node and occurrence. */
  readonly faults: readonly Cause[]
  /** The summary to show if the recordings contain no fault or leader change. */
  readonly calm: string
  /** Sentences that say what the recordings lack or leave uncertain. */
  readonly caveats: readonly string[]
  /** Descriptions of safety violations between nodes, or null. */
  readonly twoLeaders: string | null
  readonly twoEntries: string | null
}

/** Replays, aligns and explains recordings. Throws UnreadableError if none is readable. */
export function openIncident(files: readonly IncidentFile[], options: OpenOptions = {}): Incident {
  const caveats: string[] = []
  const applied = new Map<Index, string>()
  let twoEntries: string | null = null
  const apply = (index: Index, content: string) => {
    if ((applied.get(index) ?? content) !== content)
      twoEntries ??= `Two nodes applied different entries at index ${index}.`
    applied.set(index, content)
  }
  const surveys = ofOneCluster(files, caveats).flatMap((recording) => {
    const { protocol, build } = recording.header
    const replays = build === BUILD || options.replaysAll === true
    const survey = new RecordingScan(recording, replayableOf(protocol), replays, apply)
    if (survey.covered.length > 0) return [survey]
    caveats.push(`${recording.file} ${recording.damage ?? 'is empty'}. No record is left of it.`)
    return []
  })
  const first = surveys[0]?.recording.header
  if (first === undefined) throw new UnreadableError(caveats.join(' ') || 'There is no file.')
  const tracks = aligned(surveys, caveats)
  const { protocol, electionTimeoutMs } = first
  const cluster = { protocol, electionTimeoutMs, nodes: historiesOf(tracks) }
  const covered = cluster.nodes.flatMap((node) => node.covered)
  const fromMs = Math.min(...covered.map((span) => span.fromMs))
  const toMs = Math.max(...covered.map((span) => span.toMs))
  const episodes = episodesIn(cluster)
  const faults = episodes.flatMap(({ causes }) => causes.flatMap((one) => one.parts ?? one))
  caveats.push(...tracks.flatMap(caveatsOf), ...unrecorded(cluster, faults))
  return {
    ...{ ...cluster, fromMs, toMs, tracks, episodes, faults, caveats, twoEntries },
    calm: calmWords(cluster, toMs - fromMs),
    twoLeaders: twoLeadersIn(cluster),
  }
}

export function replayableOf(protocol: Header['protocol']): Replayable<{ type: string }, unknown> {
  return protocol === 'raft' ? replayableRaft : replayablePbft
}

/** Describes the result of a recording's replay, in a sentence without a subject. */
export function describeReplay({ survey, offsetMs }: AnyAlignedRecording): string {
  const { comparisons, isReplayed, inputs, replayedInputs } = survey
  if (!isReplayed) return 'not replayed'
  const steps = `${replayedInputs < inputs ? `${replayedInputs} of ` : ''}${counted(inputs, 'step')}`
  const wrong = comparisons.find(({ recorded, replayed }) => recorded !== replayed)
  if (wrong !== undefined)
    return `${steps} replayed, but to another state than the recorded one at ${timeOfDay(wrong.atMs + offsetMs)}`
  const last = comparisons.at(-1)
  if (last === undefined) return `${steps} replayed, with no later state to compare`
  const states = comparisons.length === 1 ? 'state' : `${comparisons.length} states`
  return `${steps} replayed to the recorded ${states}, hash ${last.recorded.slice(0, 12)}`
}

/** Returns the readable recordings that are from the same cluster as the first readable one. */
function ofOneCluster(files: readonly IncidentFile[], caveats: string[]): Recording[] {
  const recordings: Recording[] = []
  for (const { name, bytes } of files) {
    const opened = openRecording(name, bytes)
    const [first] = recordings
    if (typeof opened === 'string') caveats.push(`${name} ${opened}.`)
    else if (first === undefined || isSameCluster(first.header, opened.header))
      recordings.push(opened)
    else caveats.push(`${name} is from a different cluster than ${first.file}, and is left out.`)
  }
  return recordings
}

function isSameCluster(a: Header, b: Header): boolean {
  // Accept an empty member list, because a member that has just been added knows no others yet.
  const isNew = a.members.length === 0 || b.members.length === 0
  const shares = a.members.some(({ uid }) => uid !== '' && b.members.some((one) => one.uid === uid))
  return a.protocol === b.protocol && (isNew || shares)
}

function aligned(
  surveys: readonly AnyAlignedRecording['survey'][],
  caveats: string[],
): AnyAlignedRecording[] {
  const alignments = align(
    surveys.map(({ recording: { header, blocks }, exchange, covered }) => ({
      ...{ node: header.node, incarnation: header.incarnation, exchange },
      trustedFromMs: (covered[0]?.fromMs ?? 0) + (blocks[0]?.number === 0 ? 0 : usualGapMs(header)),
      wallOffsetMs: header.endWallMs - header.endMs,
    })),
  )
  const byWall = surveys.filter((_, i) => i > 0 && alignments[i]?.by === 'wall')
  if (byWall.length > 0)
    caveats.push(
      `No messages line up the clock of ${listed(byWall.map(({ recording }) => recording.file))}, so the wall clock is used. Times may be off by as much as the nodes' wall clocks differ.`,
    )
  return surveys.map((survey, i) => ({ survey, offsetMs: alignments[i]?.offsetMs ?? 0 }))
}

function historiesOf(tracks: readonly AnyAlignedRecording[]): NodeHistory[] {
  const names = new Map<NodeId, string>()
  for (const { survey } of tracks) {
    const { node, members } = survey.recording.header
    for (const id of [node, ...survey.heard.keys()]) if (!names.has(id)) names.set(id, id)
    for (const { id, name } of members) names.set(id, name)
  }
  const isShared = (name: string) => [...names.values()].filter((one) => one === name).length > 1
  return [...names]
    .map(([id, name]) => {
      const own = tracks.filter(({ survey }) => survey.recording.header.node === id)
      return new NodeHistory(id, id !== name && isShared(name) ? `${name} (${id})` : name, own)
    })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

function caveatsOf({ survey, offsetMs }: AnyAlignedRecording): string[] {
  const { recording, covered, thrown } = survey
  const { file, header, damage } = recording
  const time = (atMs: number) => timeOfDay(atMs + offsetMs, 1)
  const said: string[] = []
  if (header.build !== BUILD)
    said.push(
      `${file} was recorded by another build (Quorate ${header.release}, build ${header.build}; this is build ${BUILD}). ` +
        (survey.isReplayed
          ? 'It is replayed anyway.'
          : 'It is shown as recorded and not run again, so without timers, logs and single steps.'),
    )
  if (damage !== null || survey.hasInvalid) {
    const parts = listed(covered.map(({ fromMs, toMs }) => `from ${time(fromMs)} to ${time(toMs)}`))
    const rest = covered.length > 1 ? ' After a gap, the replay continues at the next state.' : ''
    said.push(`${file} ${damage ?? 'has invalid records'}. It has records ${parts}.${rest}`)
  }
  if (survey.hasTooLargeState)
    said.push(
      `${file} lacks a state that was too large for --recorder-bytes. What followed it is not replayed.`,
    )
  if (thrown !== null)
    said.push(`In the replay of ${file} the core stops at ${time(thrown.atMs)}: ${thrown.message}.`)
  return said
}

function unrecorded({ nodes }: Cluster, faults: readonly Span[]): string[] {
  return nodes.flatMap(({ name, covered, starts }) => {
    const [first] = covered
    if (first === undefined) return [`There is no recording of ${name}.`]
    if (faults.every(({ fromMs }) => fromMs >= first.fromMs)) return []
    const why = starts.includes(first.fromMs) ? ', when it started' : ''
    return [`The recording of ${name} begins only at ${timeOfDay(first.fromMs, 1)}${why}.`]
  })
}

function calmWords(c: Cluster, ms: number): string {
  const last = leaderTermsIn(c).at(-1)
  return last === undefined
    ? `No recorded node knew a leader in these ${duration(ms)}.`
    : `The recordings show no fault in these ${duration(ms)}. ${last.leader.name} led in ${formatTerm(c, last.term)}.`
}

function twoLeadersIn(c: Cluster): string | null {
  const leaders = new Map<number, NodeId>()
  for (const { term, leader } of c.nodes.flatMap((node) => node.all('standing'))) {
    if (leader === null) continue
    const known = leaders.get(term) ?? leader
    if (known !== leader) return `Both ${known} and ${leader} led in ${formatTerm(c, term)}.`
    leaders.set(term, leader)
  }
  return null
}
