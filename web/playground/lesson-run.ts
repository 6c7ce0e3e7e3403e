/** Plays a lesson part by part: each does something, then time passes until there is something to see. */
import { newPlayer, type Player } from '../../src/sim/play/player.js'
import type { Lesson } from './lessons.js'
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
    const start = () =>
      new LessonRun(lesson, newPlayer({ ...lesson.story, build, seed, actions: [] }))
    if (start().playToEnd()) return start()
  }
  throw new Error(`the lesson ${lesson.id} reaches its end with none of ${SEEDS_MAX} seeds`)
}

export class LessonRun {
  readonly player: Player
  readonly #lesson: Lesson
  #part = 0
  #isOver = true
  /** The event at which `advanceTo` has left the current part. */
  #leftAtEvent: number | null = null

  constructor(lesson: Lesson, player: Player) {
    this.#lesson = lesson
    this.player = player
  }

  get view(): LessonView {
    return { id: this.#lesson.id, part: this.#part, isOver: this.#isOver }
  }

  /** The next part; none is left: nothing. */
  begin(): void {
    const part = this.#lesson.parts[this.#part]
    if (part === undefined || !this.#isOver) return
    this.#part++
    this.#isOver = false
    this.#leftAtEvent = null
    part.act?.(this.player)
  }

  advanceTo(ms: number): void {
    const part = this.#lesson.parts[this.#part - 1]
    if (part === undefined || this.#isOver) return this.player.advanceTo(ms)
    const check = () => {
      this.#isOver = part.until(this.player.scene)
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

  /** Returns false if a part does not end in time. */
  playToEnd(): boolean {
    while (this.#isOver && this.#part < this.#lesson.parts.length) {
      this.begin()
      this.advanceTo(this.player.scene.atMs + PART_MS_MAX)
    }
    return this.#isOver
  }
}
