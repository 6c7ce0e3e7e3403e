/**
 * The history checker: determines whether what clients saw can be explained by an order in which
 * the operations happened one at a time.
 */
export { type CheckOptions, type CheckResult, checkLinearizable } from './check.js'
export type { Counterexample } from './counterexample.js'
export { type Format, formatOf, type ReadOptions, readHistory } from './formats/history-text.js'
export {
  type EventType,
  HistoryError,
  type HistoryEvent,
  type Operation,
  type ProcessId,
  pairEvents,
} from './history.js'
export { type Contradiction, IMPOSSIBLE, type Model, type Precedence, type Space } from './model.js'
export {
  type CellOptions,
  casRegister,
  keyValue,
  lock,
  type RegisterOptions,
  register,
} from './models/cells.js'
export { listAppend } from './models/list-append.js'
export { multiRegister } from './models/multi-register.js'
export { type MvccOptions, multiVersion } from './models/mvcc.js'
export { fifoQueue, queue } from './models/queues.js'
export { growingSet } from './models/sets.js'
export { type Step, type StepModelOptions, stepModel } from './models/steps.js'
export { type PictureOptions, pictureOf } from './picture.js'
export type { Value } from './value.js'
export {
  checkWatches,
  type WatchResult,
  type WatchRule,
  type WatchViolation,
} from './watch.js'
export { readWatchHistory, type WatchEvent, type WatchLine } from './watch-lines.js'
