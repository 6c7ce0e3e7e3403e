/** Typed tables and queues that the instances of a service share. See docs/tables/README.md. */
export { type ErrorKind, isQuorateError, type QuorateError } from '../base/error-kind.js'
export type * from './api/api.js'
export { DuplicateError, TablesError, type TablesErrorKind } from './api/errors.js'
export type * from './api/index-api.js'
export type * from './api/job-api.js'
export type * from './api/rewrite-api.js'
export type * from './api/trace-api.js'
export { PermanentError } from './jobs/failures.js'
export { indexed, queue, table } from './layout.js'
export {
  type DirectoryOptions,
  type OpenedCloseOptions,
  type OpenedTables,
  openTables,
} from './open.js'
export type * from './simulation/api.js'
export { simulateTables, testTables } from './testing.js'
