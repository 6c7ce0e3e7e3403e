/** What the page and the worker that runs the cluster say to each other. */
import type { ActionName } from '../../src/sim/play/actions.js'
import type { Happening, Scene } from '../../src/sim/play/scene.js'
import type { LogsById } from './down-logs.js'

export type Order =
  /** What follows the # of an address. */
  | { readonly type: 'open'; readonly link: string }
  /** Begins the first part of a lesson. */
  | { readonly type: 'lesson'; readonly id: string }
  /** The next part of the lesson. */
  | { readonly type: 'continue' }
  /** The end of the part before. */
  | { readonly type: 'previous' }
  | { readonly type: 'advance'; readonly toMs: number }
  | { readonly type: 'step' }
  | { readonly type: 'back' }
  | { readonly type: 'seek'; readonly event: number }
  | { readonly type: 'act'; readonly name: ActionName; readonly on: readonly string[] }

export type Report =
  | View
  /** The link cannot be opened here. */
  | { readonly type: 'refused'; readonly why: string }

export interface View {
  readonly type: 'view'
  readonly scene: Scene
  /** The last things that happened, oldest first; null: the same as before. */
  readonly happenings: readonly Happening[] | null
  /** Of this run, with all that was done in it. */
  readonly link: string
  /** The same, with the moment that is shown and the step of the lesson. */
  readonly linkToMoment: string
  readonly downLogs: LogsById
  readonly protocol: 'raft' | 'pbft'
  readonly seed: number
  /** Null: the faults are the seed's own, as `quorate sim` draws them. */
  readonly nodes: number | null
  /** It ends by itself, as a seed does as long as nobody interferes. */
  readonly hasEnd: boolean
  readonly lesson: LessonView | null
}

export interface LessonView {
  readonly id: string
  /** Parts that were begun. */
  readonly part: number
  /** The part has come to its end, and time stands still. */
  readonly isOver: boolean
}
