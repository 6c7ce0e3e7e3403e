/** Plays a lesson part by part. Each part acts, and then runs until its end condition holds. */
import { newPlayer, type Player } from '../../src/sim/play/player.js'
import { LinkError, type PlaygroundRun } from '../../src/sim/play/story.js'
import type { Lesson, LessonStep } from './lessons.js'
import type { LessonView } from './messages.js'

/** A lesson step that takes more simulated time than this has diverged from its text. */
const PART_MS_MAX = 5_000
/** The number of seeds to try in search of a simulation that matches a lesson's text. */
const SEEDS_MAX = 200

/**
 * The seed determines message delays and timers, and some seeds contradict the lesson's text. This
 * function therefore plays the lesson off-screen with successive seeds until one matches.
 */
export function openLesson(lesson: Lesson, build: string): LessonRun {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const start = () => new LessonRun(lesson, playerOf(lesson, { build, seed }))
    if (start().playToEnd()) return start()
  }
  throw new Error(`the lesson ${lesson.id} reaches its end with none of ${SEEDS_MAX} seeds`)
}

function playerOf(
  { story }: Lesson,
  { build, seed }: Pick<PlaygroundRun, 'build' | 'seed'>,
): Player {
  return newPlayer({ ...story, build, seed, actions: [] })
}

export class LessonRun {
  readonly player: Player
  readonly #lesson: Lesson
  #part: number
  #isOver: boolean
  /** The event at which `advanceTo` last stopped within the current part. */
  #leftAtEvent: number | null = null

  /** When opened from a link, the player is already inside the lesson, at the given part. */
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
   * Returns a simulation in which the lesson's next step has begun. It replays the earlier steps,
   * because the user may have moved in time or injected faults, which could make the next text
   * false.
   */
  next(): LessonRun {
    const part = this.#lesson.parts[this.#part]
    if (part === undefined || !this.#isOver) return this
    const run = this.#replay(this.#part)
    run.#begin(part)
    return run
  }

  /** Returns a run that is paused at the end of the previous part. */
  previous(): LessonRun {
    return this.#part > 1 ? this.#replay(this.#part - 1) : this
  }

  #replay(parts: number): LessonRun {
    const run = new LessonRun(this.#lesson, playerOf(this.#lesson, this.player.story))
    if (!run.playToEnd(parts)) throw new LinkError('the lesson does not work with its seed')
    return run
  }

  #begin(part: LessonStep): void {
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
    // Test the end condition now if the lesson step just began or the user has moved in time. An
    // idle cluster may have no further event that would trigger the test.
    if (this.player.scene.event !== this.#leftAtEvent && check()) return
    // End a lesson step only at an event, not at `ms`, or the frame rate would change the outcome.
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
