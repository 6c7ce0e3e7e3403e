/** The messages between the page and the worker that runs the cluster. */
import type { ActionName } from '../../src/sim/play/actions.js'
import type { LoggedEvent, Scene } from '../../src/sim/play/scene.js'
import type { LogsById } from './down-logs.js'

export type WorkerCommand =
  /** Opens a run. `link` is the URL's fragment, without the `#`. */
  | { readonly type: 'open'; readonly link: string }
  /** Begins the first part of a lesson. */
  | { readonly type: 'lesson'; readonly id: string }
  /** Begins the next part of the lesson. */
  | { readonly type: 'continue' }
  /** Returns to the end of the lesson's previous part. */
  | { readonly type: 'previous' }
  | { readonly type: 'advance'; readonly toMs: number }
  | { readonly type: 'step' }
  | { readonly type: 'back' }
  | { readonly type: 'seek'; readonly event: number }
  | { readonly type: 'act'; readonly name: ActionName; readonly on: readonly string[] }

export type WorkerReply =
  | View
  /** The link cannot be opened here. */
  | { readonly type: 'refused'; readonly why: string }

export interface View {
  readonly type: 'view'
  readonly scene: Scene
  /** The latest events, oldest first. Null if they have not changed since the last view. */
  readonly happenings: readonly LoggedEvent[] | null
  /** The link to this run, including all of the user's actions. */
  readonly link: string
  /** Like `link`, but with the current position and lesson step. */
  readonly linkToMoment: string
  readonly downLogs: LogsById
  readonly protocol: 'raft' | 'pbft'
  readonly seed: number
  /** The cluster's size. Null for a `quorate sim` run, whose seed also chooses the faults. */
  readonly nodes: number | null
  /** Whether the run will end, as a `quorate sim` run does unless the user interferes. */
  readonly hasEnd: boolean
  readonly lesson: LessonView | null
}

export interface LessonView {
  readonly id: string
  /** The number of parts that have begun. */
  readonly part: number
  /** The current part has ended, and playback is paused. */
  readonly isOver: boolean
}
