/**
 * Finds contradictions between revisions without a search. Revisions only increase, each is created
 * by one request, and a read shows the newest revision of its key. If none is found, the search
 * decides.
 */
import type { Operation } from '../history.js'
import type { Contradiction } from '../model.js'
import { encodeValue, isList, isRecord, showValue } from '../value.js'
import { keyText } from './versioned-requests.js'

export function contradictionOfRevisions(operations: readonly Operation[]): Contradiction | null {
  const answered = operations.filter((operation) => revisionOf(operation) !== null)
  return goesBack(answered) ?? disagrees(answered)
}

/** Whether the response shows that this request created its revision. */
export function madeRevision({ f, input, output, answer, outcome }: Operation): boolean {
  if (outcome !== 'ok' || typeof answer.revision !== 'number') return false
  if (f === 'put' || f === 'write') return true
  if (f === 'txn') {
    if (!isRecord(input) || !isRecord(output) || typeof output.succeeded !== 'boolean') return false
    const done = input[output.succeeded ? 'success' : 'failure']
    return isList(done) && done.some((request) => isList(request) && request[0] === 'put')
  }
  return f === 'delete' && typeof answer.deleted === 'number' && answer.deleted > 0
}

/**
 * Checks the order in time: a request that was invoked after a response sees at least its revision,
 * or creates a later one.
 */
function goesBack(answered: readonly Operation[]): Contradiction | null {
  const byEnd = [...answered].sort((a, b) => a.completedAt - b.completedAt)
  const byCall = [...answered].sort((a, b) => a.invokedAt - b.invokedAt)
  let next = 0
  let highest: Operation | null = null
  for (const operation of byCall) {
    for (; next < byEnd.length; next++) {
      const before = byEnd[next] as Operation
      if (before.completedAt >= operation.invokedAt) break
      if (highest === null || Number(revisionOf(before)) > Number(revisionOf(highest)))
        highest = before
    }
    if (highest === null) continue
    const seen = Number(revisionOf(highest))
    const now = Number(revisionOf(operation))
    const least = madeRevision(operation) ? seen + 1 : seen
    if (now < least)
      return {
        operations: [highest, operation],
        why: `it returned revision ${now}, but revision ${seen} had been returned before it was invoked`,
      }
  }
  return null
}

/**
 * Finds a revision that two requests created, or a read that shows another value than the newest
 * one of its key.
 */
function disagrees(answered: readonly Operation[]): Contradiction | null {
  const makers = new Map<number, Operation>()
  const makersOfKey = new Map<string, Operation[]>()
  for (const operation of answered) {
    if (!madeRevision(operation)) continue
    const revision = Number(revisionOf(operation))
    const other = makers.get(revision)
    if (other !== undefined)
      return { operations: [other, operation], why: `revision ${revision} was made by another` }
    makers.set(revision, operation)
    // Leave transactions to the search, which determines the keys that they changed.
    if (operation.f === 'txn') continue
    const key = keyText(operation.key)
    makersOfKey.set(key, [...(makersOfKey.get(key) ?? []), operation])
  }
  for (const list of makersOfKey.values())
    list.sort((a, b) => Number(revisionOf(a)) - Number(revisionOf(b)))
  for (const read of answered) {
    if (read.f !== 'get' && read.f !== 'read') continue
    const at = typeof read.asked.at === 'number' && read.asked.at > 0 ? read.asked.at : null
    const newest = lastUpTo(
      makersOfKey.get(keyText(read.key)) ?? [],
      at ?? Number(revisionOf(read)),
    )
    const why = newest === null ? null : differs(read, newest)
    if (newest !== null && why !== null) return { operations: [newest, read], why }
  }
  return null
}

/** Returns why a read contradicts its key's newest known write, or null if it may be correct. */
function differs(read: Operation, newest: Operation): string | null {
  const revision = Number(revisionOf(newest))
  const { mod } = read.answer
  // 0 means that the key did not exist. If another request deleted it, the search finds out.
  if (typeof mod !== 'number' || mod === 0 || mod > revision) return null
  const brought = newest.f === 'delete' ? 'nil' : showValue(newest.input)
  if (mod < revision)
    return `it read the value of revision ${mod}, but revision ${revision} wrote ${brought}`
  if (encodeValue(read.output) === encodeValue(newest.input) && newest.f !== 'delete') return null
  return `it read ${showValue(read.output)}, but revision ${revision} wrote ${brought}`
}

function lastUpTo(makers: readonly Operation[], revision: number): Operation | null {
  let low = 0
  let high = makers.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (Number(revisionOf(makers[middle] as Operation)) <= revision) low = middle + 1
    else high = middle
  }
  return makers[low - 1] ?? null
}

function revisionOf({ outcome, answer }: Operation): number | null {
  return outcome === 'ok' && typeof answer.revision === 'number' ? answer.revision : null
}
