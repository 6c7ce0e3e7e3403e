/** Plays a lesson part by part: each does something, then time passes until there is something to see. */
import { newPlayer, type Player } from '../../src/sim/play/player.js'
import { LinkError, type Story } from '../../src/sim/play/story.js'
import type { Lesson, Part } from './lessons.js'
import type { LessonView } from './messages.js'

/** A part that takes longer does not go as its text says (ms of simulated time). */
const PART_MS_MAX = 5_000
/** The search for a lesson's run throws after this many seeds. */
const SEEDS_MAX = 200

/**
 * A seed decides how long messages and timers take, and with some a lesson does not go as its text says. So the
 * lesson is first played unseen, with one seed after another, until it does.
 */
export function openLesson(lesson: Lesson, build: string): LessonRun {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const start = () => new LessonRun(lesson, playerOf(lesson, { build, seed }))
    if (start().playToEnd()) return start()
  }
  throw new Error(`the lesson ${lesson.id} reaches its end with none of ${SEEDS_MAX} seeds`)
}

function playerOf({ story }: Lesson, { build, seed }: Pick<Story, 'build' | 'seed'>): Player {
  return newPlayer({ ...story, build, seed, actions: [] })
}

export class LessonRun {
  readonly player: Player
  readonly #lesson: Lesson
  #part: number
  #isOver: boolean
  /** The event at which `advanceTo` has left the current part. */
  #leftAtEvent: number | null = null

  /** A link gives a player that is within the lesson, and how far it has come. */
  constructor(lesson: Lesson, player: Player, { part, isOver } = { part: 0, isOver: true }) {
    this.#lesson = lesson
    this.player = player
    this.#part = part
    this.#isOver = isOver
  }

  get view(): LessonView {
    return { id: this.#lesson.id, part: this.#part, isOver: this.#isOver }
  }

  /**
   * Returns a run in which the next part has begun. The user may have moved in time or interfered, and the next text
   * would then be false. So the earlier parts are played again.
   */
  next(): LessonRun {
    const part = this.#lesson.parts[this.#part]
    if (part === undefined || !this.#isOver) return this
    const run = this.#replay(this.#part)
    run.#begin(part)
    return run
  }

  /** Returns a run that stands at the end of the part before this one. */
  previous(): LessonRun {
    return this.#part > 1 ? this.#replay(this.#part - 1) : this
  }

  #replay(parts: number): LessonRun {
    const run = new LessonRun(this.#lesson, playerOf(this.#lesson, this.player.story))
    if (!run.playToEnd(parts)) throw new LinkError('the lesson does not work with its seed')
    return run
  }

  #begin(part: Part): void {
    this.#part++
    this.#isOver = false
    this.#leftAtEvent = null
    part.act?.(this.player)
  }

  advanceTo(ms: number): void {
    const part = this.#lesson.parts[this.#part - 1]
    if (part === undefined || this.#isOver) return this.player.advanceTo(ms)
    const check = () => {
      this.#isOver = part.until(this.player.scene, this.player)
      return this.#isOver
    }
    // The part has just begun, or the user has stepped. In a quiet cluster no happening may follow.
    if (this.player.scene.event !== this.#leftAtEvent && check()) return
    // A part ends at a happening, never at `ms`. Otherwise the page's frame rate would change the run.
    this.player.advanceTo(ms, check)
    const { event, hasEnded } = this.player.scene
    this.#leftAtEvent = event
    if (hasEnded) check()
  }

  /** Returns false if a part does not end in time, or not as its text says. */
  playToEnd(parts = this.#lesson.parts.length): boolean {
    const { player } = this
    for (const part of this.#lesson.parts.slice(this.#part, parts)) {
      this.#begin(part)
      this.advanceTo(player.scene.atMs + PART_MS_MAX)
      if (!this.#isOver || part.claim?.(player.scene, player) === false) return false
    }
    return true
  }
}
