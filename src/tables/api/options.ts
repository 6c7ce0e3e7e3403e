/** The valid option names of each call. */
import { type OptionCheck, unknownOptions } from '../../base/unknown-options.js'
import { TablesError } from './errors.js'

const ATTEMPTS = ['attempts', 'claimMs', 'timeoutMs', 'backoffMs', 'jitter', 'deadTtlMs']
const RANGE = ['equals', 'prefix', 'gt', 'gte', 'lt', 'lte']
const KNOWN = {
  openTables: ['prefix', 'onError'],
  write: ['signal', 'timeoutMs', 'once', 'onceTtlMs'],
  read: ['signal', 'timeoutMs', 'consistency'],
  watch: ['signal', 'share'],
  work: ['concurrency', ...ATTEMPTS],
  cron: ['timezone', ...ATTEMPTS],
  close: ['graceMs'],
  set: ['ttlMs'],
  update: ['ttlMs'],
  list: [...RANGE, 'after', 'limit', 'reverse'],
  count: RANGE,
  'list of an index': [...RANGE, 'after', 'limit', 'reverse', 'allowIncomplete'],
  'count of an index': [...RANGE, 'allowIncomplete'],
  'get of an index': ['allowIncomplete'],
  each: [...RANGE, 'reverse', 'raw', 'signal', 'timeoutMs'],
  'list of a queue': ['state', 'after', 'limit'],
  verifyIndex: ['repair', 'signal', 'timeoutMs'],
  add: ['id', 'at'],
  indexes: ['signal', 'timeoutMs'],
  dropIndex: ['signal', 'timeoutMs'],
  crons: ['signal', 'timeoutMs', 'consistency'],
  removeCron: ['signal', 'timeoutMs'],
  metrics: ['signal', 'timeoutMs'],
  // These calls have no options, but other libraries' do, so untyped callers may pass some.
  ...{ queue: [], indexed: [], open: [], finish: [], get: [], delete: [] },
  ...{ cancel: [], has: [], counts: [], retry: [] },
}

export type CheckOptions = OptionCheck<keyof typeof KNOWN>

/** Returns a check that rejects unknown options. `hint` is appended to its error. */
export function optionCheck(hint = ''): CheckOptions {
  return unknownOptions(KNOWN, (text) => new TablesError('Invalid', text + hint))
}
