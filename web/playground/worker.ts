/** The web worker that runs the simulation, so that the page stays responsive. */
import { newPlayer, type Player } from '../../src/sim/play/player.js'
import { LinkError, type PlaygroundRun, parseLink, printLink } from '../../src/sim/play/story.js'
import { StoppedNodeLogs } from './down-logs.js'
import { LessonRun, openLesson } from './lesson-run.js'
import { LESSONS, type Lesson } from './lessons.js'
import { linkAt, parseLessonStep, parsePosition, playerAt, positionOf } from './link.js'
import type { WorkerCommand, WorkerReply } from './messages.js'

/** The number of recent events that are sent to the page. */
const HAPPENINGS_SHOWN = 250

/** The content hash in this file's name, which identifies the build. */
const BUILD = /worker-([\w-]+)\.js$/.exec(self.location.pathname)?.[1] ?? 'development'

let player: Player | null = null
let lesson: LessonRun | null = null
let shown: { readonly player: Player | null; readonly count: number } = { player, count: -1 }
const downLogs = new StoppedNodeLogs()

self.addEventListener('message', ({ data }: MessageEvent<WorkerCommand>) => {
  self.postMessage(answered(data))
})

function answered(order: WorkerCommand): WorkerReply {
  try {
    obey(order)
  } catch (error) {
    if (error instanceof LinkError) return { type: 'refused', why: error.message }
    throw error
  }
  return player === null ? { type: 'refused', why: 'nothing runs yet' } : view(player)
}

function obey(order: WorkerCommand): void {
  switch (order.type) {
    case 'open':
      return open(order.link)
    case 'lesson':
      return follow(openLesson(lessonNamed(order.id), BUILD).next())
    case 'continue':
      return lesson === null ? undefined : follow(lesson.next())
    case 'previous':
      return lesson === null ? undefined : follow(lesson.previous())
    case 'advance':
      return lesson === null ? player?.advanceTo(order.toMs) : lesson.advanceTo(order.toMs)
    case 'step':
      return player?.step()
    case 'back':
      return player?.stepBack()
    case 'seek':
      return player?.seek(order.event)
    case 'act':
      return player?.act(order.name, order.on)
  }
}

function open(link: string): void {
  lesson = null
  const [story, moment, step] = [storyOf(link), parsePosition(link), parseLessonStep(link)]
  player = moment === null ? newPlayer(story) : playerAt(story, moment)
  if (step === null) return
  const chosen = lessonNamed(step.id)
  if (chosen.parts[step.part - 1] === undefined)
    throw new LinkError(`step: expected 1 to ${chosen.parts.length}`)
  lesson = new LessonRun(chosen, player, step)
}

function follow(run: LessonRun): void {
  lesson = run
  player = run.player
}

function lessonNamed(name: string): Lesson {
  const chosen = LESSONS.find(({ id }) => id === name)
  if (chosen === undefined) throw new LinkError(`there is no lesson ${name}`)
  return chosen
}

function storyOf(link: string): PlaygroundRun {
  const story = parseLink(link)
  if (story.build !== '' && story.build !== BUILD)
    throw new LinkError(
      `it was made by another build of Quorate (${story.build}; this is ${BUILD}), in which the same seed gives a different run. Open it with that build`,
    )
  return { ...story, build: BUILD }
}

function view(player: Player): WorkerReply {
  const { story, scene, happenings: count } = player
  const isSame = shown.player === player && shown.count === count
  shown = { player, count }
  const { protocol, seed, setting, actions } = story
  const link = printLink(story)
  return {
    type: 'view',
    scene,
    downLogs: downLogs.of(player, scene),
    happenings: isSame ? null : player.happeningsFrom(count - HAPPENINGS_SHOWN),
    link,
    linkToMoment: linkAt(link, positionOf(player), lesson?.view ?? null),
    ...{ protocol, seed },
    nodes: setting.type === 'calm' ? setting.nodes : null,
    hasEnd: setting.type !== 'calm' && actions.length === 0,
    lesson: lesson?.view ?? null,
  }
}
