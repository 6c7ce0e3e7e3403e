/**
 * Checks client responses against the store's changes. Every response contains a revision, so only
 * one order is possible. It remains to check that each read returned the state of its revision,
 * that each write happened exactly once at its revision, and that revisions agree with real time.
 */
import { check } from '../checkers/violation.js'
import { expectedResults } from './move.js'
import type { KvOperation, KvResult } from './requests.js'
import type { Change } from './truth.js'

export interface KvCall {
  readonly operation: KvOperation
  /** Position in the global order of requests and responses. */
  readonly invokedAt: number
  completedAt: number
  readonly invokedMs: number
  outcome: 'pending' | 'ok' | 'failed' | 'unknown'
  /** The decoded response, or null if the request was rejected or got no response. */
  answer: KvResult | null
}

/**
 * Checks all responses against the store's changes, and throws a Violation. The `stale` reads may
 * return any earlier state.
 */
export function checkResponses(
  records: readonly KvCall[],
  changes: readonly Change[],
  stale: readonly KvCall[],
): void {
  checkWrites(records, changes)
  checkRevisionOrder(records)
  checkReads([...records, ...stale], changes)
}

/** Checks that each value was written at most once, and as its response reported. */
function checkWrites(records: readonly KvCall[], changes: readonly Change[]): void {
  const made = new Map<string, Change>()
  for (const change of changes) {
    if (change.value === null) continue
    const { value } = change
    check(!made.has(value), 'exactly-once', () => `${value} was put twice`)
    made.set(value, change)
  }
  for (const { operation, outcome, answer } of records) {
    if (operation.f !== 'put' && operation.f !== 'swap' && operation.f !== 'move') continue
    const key = operation.f === 'move' ? operation.to : operation.key
    const change = made.get(operation.value)
    if (outcome === 'failed' || (outcome === 'ok' && answer?.wrote !== true))
      check(change === undefined, 'exactly-once', () => `${operation.value} was refused, and put`)
    if (outcome === 'ok' && answer?.wrote === true)
      check(
        change?.revision === answer.revision && change.key === key,
        'exactly-once',
        () =>
          `${operation.value} was put at ${change?.revision}, its answer said ${answer.revision}`,
      )
  }
}

/** Checks that a request sent after a response reads at least that revision, or writes above it. */
function checkRevisionOrder(records: readonly KvCall[]): void {
  const ends = records.filter(({ answer }) => answer !== null)
  const steps = [
    ...ends.map((record) => ({ at: record.invokedAt, record, begins: true })),
    ...ends.map((record) => ({ at: record.completedAt, record, begins: false })),
  ].sort((a, b) => a.at - b.at)
  const least = new Map<KvCall, number>()
  let latest = 0
  for (const { record, begins } of steps) {
    const revision = record.answer?.revision ?? 0
    if (begins) {
      least.set(record, latest)
      continue
    }
    const before = least.get(record) ?? 0
    check(
      record.answer?.wrote === true ? revision > before : revision >= before,
      'linearizable',
      () =>
        `${record.operation.f} was answered at revision ${revision}, after ${before} had been told`,
    )
    latest = Math.max(latest, revision)
  }
}

/** The revision by which reads are sorted. A `move` transaction reads just before its own. */
function readRevision({ operation, answer }: KvCall): number {
  return (answer?.revision ?? 0) - (operation.f === 'move' ? 0.5 : 0)
}

function checkReads(records: readonly KvCall[], changes: readonly Change[]): void {
  const reads = records
    .filter(({ answer }) => answer !== null)
    .sort((a, b) => readRevision(a) - readRevision(b))
  const state = new Map<string, Change>()
  let next = 0
  const goTo = (revision: number): void => {
    for (let change = changes[next]; change !== undefined; change = changes[++next]) {
      if (change.revision > revision) return
      if (change.value === null) state.delete(change.key)
      else state.set(change.key, change)
    }
  }
  for (const { operation, answer } of reads) {
    if (answer === null) continue
    if (operation.f === 'move') {
      goTo(answer.revision - 1)
      const wanted = expectedResults(operation, { revision: answer.revision, before: state })
      check(
        answer.read?.join('; ') === wanted.join('; '),
        'transaction',
        () => `at ${answer.revision}: ${answer.read?.join('; ')}, and not ${wanted.join('; ')}`,
      )
      continue
    }
    goTo(answer.revision)
    if (operation.f === 'delete')
      check(
        !state.has(operation.key),
        'linearizable',
        () => `${operation.key} is there at ${answer.revision}, when it was deleted`,
      )
    if (answer.read === null) continue
    const keys =
      operation.f === 'list' ? [...state.keys()].sort() : 'key' in operation ? [operation.key] : []
    const wanted = keys.flatMap((key) => {
      const change = state.get(key)
      return change === undefined ? [] : [`${key}=${change.value}@${change.revision}`]
    })
    check(
      answer.read.join() === wanted.join(),
      'linearizable',
      () => `at ${answer.revision}: read ${answer.read?.join()}, and there was ${wanted.join()}`,
    )
    if (operation.f === 'swap')
      check(
        state.get(operation.key)?.revision !== operation.mod,
        'linearizable',
        () => `${operation.key} was changed last at ${operation.mod}, and the swap failed`,
      )
  }
}
