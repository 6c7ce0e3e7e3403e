/** A position in one recording. It goes back by replaying from an earlier state. */
import { Reader } from '../../../base/varint.js'
import type { Effect, Input } from '../../../consensus/contract.js'
import { FRAME, UNITS_PER_MS } from '../../../diagnostics/incident/format.js'
import { type AnyAlignedRecording, replayableOf } from '../../../diagnostics/incident/incident.js'
import { Playback } from '../../../diagnostics/incident/playback.js'
import type { AnyCore, AnyMessage } from './views.js'

/** How much history before the position is replayed for the list of recent steps. */
const LOOK_BACK_MS = 2_000
const STEPS_KEPT = 200
/** Smaller than the resolution of recorded times, but larger than rounding errors. */
export const EPSILON_MS = 0.02

export interface Step {
  /** The step's time, on the clock to which all recordings are aligned. */
  readonly atMs: number
  readonly input: Input<AnyMessage>
  readonly effects: readonly Effect<AnyMessage, unknown>[]
}

export class Cursor {
  readonly track: AnyAlignedRecording
  /** The last steps that were replayed, without ticks that did nothing. */
  steps: Step[] = []
  readonly #states: readonly { readonly block: number; readonly atMs: number }[]
  #playback: Playback<AnyMessage, unknown> | null = null
  #atMs = Number.NEGATIVE_INFINITY

  constructor(track: AnyAlignedRecording) {
    this.track = track
    this.#states = track.survey.recording.blocks.flatMap(({ kind, payload }, block) => {
      const atMs = new Reader(payload).varint() / UNITS_PER_MS + track.offsetMs
      return kind === FRAME.state ? [{ block, atMs }] : []
    })
  }

  /** The replayed core at the current position, or null if the recording is not replayed there. */
  get core(): AnyCore | null {
    return (this.#playback?.core?.core as AnyCore | undefined) ?? null
  }

  get nextMs(): number {
    return (this.#playback?.nextMs ?? Number.POSITIVE_INFINITY) + this.track.offsetMs
  }

  seek(atMs: number): void {
    const { recording, isReplayed } = this.track.survey
    if (!isReplayed) return
    const from = this.#states.findLast((state) => state.atMs <= atMs - LOOK_BACK_MS)
    const isFar = from !== undefined && from.atMs > this.#atMs
    if (this.#playback === null || atMs < this.#atMs || isFar) {
      const protocol = replayableOf(recording.header.protocol)
      this.#playback = new Playback(recording, protocol, true, from?.block)
      this.steps = []
    }
    this.#atMs = atMs
    while (this.nextMs <= atMs + EPSILON_MS) {
      const played = this.#playback.next()
      if (played?.type !== 'input' || played.effects === null) continue
      const { input, effects } = played
      if (input.type === 'Tick' && effects.length === 0) continue
      this.steps.push({ atMs: played.atMs + this.track.offsetMs, input, effects })
      if (this.steps.length > 2 * STEPS_KEPT) this.steps = this.steps.slice(STEPS_KEPT)
    }
  }
}
