/** The API of a job queue inside a transaction. */
import crypto from 'node:crypto'
import { types } from 'node:util'
import type { Schema, WritableJobs } from '../api/api.js'
import { TablesError } from '../api/errors.js'
import type { Transaction } from '../engine/transaction.js'
import { encodeJobData, parseJob, payloadOf } from '../format/jobs.js'
import { deadFolderOf, deadPathOf, pathOf } from '../format/paths.js'
import { dateOf } from '../format/timers.js'
import { rejectJobFilters } from '../rows/query.js'
import { type TransactionScope, warnOfUnstoredDefaults } from '../rows/rows.js'
import { rejectStrippedFields } from '../rows/stripped.js'
import { countJobs, listDead, listJobs } from './states.js'

export function jobsOf(
  scope: TransactionScope,
  queue: string,
  schema?: Schema<unknown>,
): WritableJobs<unknown> {
  const { transaction, now, checkOptions } = scope
  return {
    add(data, options = {}) {
      checkOptions('add', options)
      const { id, at = new Date(now()) } = options
      const key = id ?? crypto.randomUUID()
      if (typeof key !== 'string')
        throw new TablesError('Invalid', 'the id of a job must be a string', { table: queue })
      const place = { table: queue, key: id }
      if (!types.isDate(at) || Number.isNaN(at.getTime()))
        throw new TablesError('Invalid', '`at` must be a valid Date', place)
      const { members, stored } = encodeJobData(data, schema, place)
      if (schema !== undefined && stored.isInput) rejectStrippedFields(stored, data, schema, place)
      warnOfUnstoredDefaults(scope, queue, stored.unstored)
      const text = `{"due":"${dateOf(at.getTime())}",${members}}`
      transaction.add(pathOf(queue, key), text, key !== id)
      return key
    },
    cancel(id, options?: unknown) {
      checkOptions('cancel', options)
      transaction.set(pathOf(queue, id), undefined)
      transaction.set(pathOf(deadFolderOf(queue), id), undefined)
    },
    async has(id, options?: unknown) {
      checkOptions('has', options)
      return (await transaction.get(pathOf(queue, id))) !== undefined
    },
    counts(options?: unknown) {
      checkOptions('counts', options)
      return countJobs(scope, queue)
    },
    async list(options) {
      rejectJobFilters(queue, options)
      return listJobs(scope, queue, options)
    },
    dead: (options) => listDead(scope, queue, options),
    async retry(id, options?: unknown) {
      checkOptions('retry', options)
      return retryJob(transaction, pathOf(queue, id), now())
    },
  }
}

/** Requeues a dead job. Returns false if there is none, or a newer job has the same id. */
export async function retryJob(transaction: Transaction, path: string, now: number) {
  const dead = deadPathOf(path)
  const [text, newer] = await Promise.all([transaction.get(dead), transaction.get(path)])
  if (text === undefined || newer !== undefined) return false
  transaction.set(dead, undefined)
  transaction.add(path, JSON.stringify({ due: dateOf(now), ...payloadOf(parseJob(text)) }), false)
  return true
}
