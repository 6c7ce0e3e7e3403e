/** Encodes the page's URL: a run, and optionally a position in it and a lesson step. */
import { newPlayer, type Player } from '../../src/sim/play/player.js'
import { LinkError, type PlaygroundRun } from '../../src/sim/play/story.js'
import type { LessonView } from './messages.js'

interface Moment {
  /** Number of events so far. */
  readonly event: number
  /** The simulated time, which may be between two events. */
  readonly ms: number
  /** Whether the user's actions at this event were already applied. No later actions exist then. */
  readonly hasActed: boolean
}

/** A link to a later event is rejected, because replaying it would take hours. */
const EVENTS_MAX = 10_000_000
/** A link's time may be at most this far after its event. Nodes tick much more often. */
const GAP_MS_MAX = 1_000

export function positionOf(player: Player): Moment {
  const { event, atMs, hasEnded } = player.scene
  const hasActed = player
    .happeningsFrom(player.happenings - 100)
    .some((one) => one.kind === 'action' && one.event === event)
  // A run detects its end only when it tries to execute the next event.
  return { event: hasEnded ? event + 1 : event, ms: atMs, hasActed: hasActed && !hasEnded }
}

/** Appends the position and lesson fields to a run's link. `parseLink` ignores them. */
export function linkAt(link: string, moment: Moment, lesson: LessonView | null): string {
  const fields = [link, `at=${moment.event}`, `ms=${Math.floor(moment.ms * 100) / 100}`]
  if (moment.hasActed) fields.push('acted=yes')
  if (lesson !== null) fields.push(`lesson=${lesson.id}`, `step=${lesson.part}`)
  if (lesson?.isOver === true) fields.push('done=yes')
  return fields.join('&')
}

/** Returns the position that a link specifies, or null if it has none. Throws LinkError. */
export function parsePosition(link: string): Moment | null {
  const fields = new URLSearchParams(link)
  if (!fields.has('at')) return null
  const [event, ms] = [Number(fields.get('at')), Number(fields.get('ms'))]
  if (!Number.isInteger(event) || event < 0 || event > EVENTS_MAX || !Number.isFinite(ms))
    throw new LinkError(`at: expected an event from 0 to ${EVENTS_MAX}, and its time in ms`)
  return { event, ms, hasActed: fields.has('acted') }
}

export function parseLessonStep(link: string): LessonView | null {
  const fields = new URLSearchParams(link)
  const id = fields.get('lesson')
  return id === null ? null : { id, part: Number(fields.get('step')), isOver: fields.has('done') }
}

export function playerAt(story: PlaygroundRun, { event, ms, hasActed }: Moment): Player {
  // The player would apply an action only with the next event, so apply the last ones explicitly.
  const last = story.actions.filter((action) => hasActed && action.event === event)
  const player = newPlayer({
    ...story,
    actions: story.actions.filter((one) => !last.includes(one)),
  })
  player.seek(event)
  const { atMs } = player.scene
  if (ms > atMs) player.advanceTo(Math.min(ms, atMs + GAP_MS_MAX))
  if (player.scene.event > event) player.seek(event)
  for (const { name, on } of last) player.act(name, on)
  return player
}
