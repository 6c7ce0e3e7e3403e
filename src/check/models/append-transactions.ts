/** Reads transactions that append to lists and read them, such as `[[:append :x 1] [:r :y nil]]`. */
import { HistoryError, type HistoryEvent, type Operation } from '../history.js'
import type { Contradiction } from '../model.js'
import { encodeValue, isList, showValue, type Value } from '../value.js'

interface Part {
  readonly appends: boolean
  readonly list: string
  readonly value: Value
}

/** What a transaction does to a list. Elements are given as encoded values. */
export interface ListAccess {
  readonly list: string
  readonly appended: readonly string[]
  /** The list as read, without the transaction's own appends. Null if there is no read result. */
  readonly found: readonly string[] | null
  /** The list as read, including the transaction's own earlier appends. */
  readonly seen: readonly string[] | null
}

const NAMES: ReadonlySet<unknown> = new Set(['append', 'r', 'read'])

/** Whether all requests are transactions of list appends and reads, with at least one append. */
export function hasOnlyAppends(events: readonly HistoryEvent[]): boolean {
  const requests = events.filter(({ type }) => type === 'invoke').map(({ value }) => partsOf(value))
  return requests.every((parts) => parts !== null) && requests.some((parts) => parts?.some(appends))
}

/**
 * Returns what the transaction does to each list, or a contradiction if its result is inconsistent
 * with its own reads and appends.
 */
export function accessesOf(operation: Operation): ListAccess[] | Contradiction {
  const { process, f, input, outcome, output } = operation
  const asked = partsOf(input)
  if (asked === null)
    throw new HistoryError(
      `list-append supports lists of [append, list, value] and [r, list], not ${f} ${showValue(input)} (process ${process})`,
    )
  const answered = outcome === 'ok' ? partsOf(output) : null
  if (outcome === 'ok' && !answers(answered, asked))
    throw new HistoryError(
      `process ${process}: ${showValue(output)} is not a valid result of ${showValue(input)}`,
    )
  const accesses = new Map<string, ListAccess>()
  for (const [i, part] of asked.entries()) {
    const { list } = part
    const access = accesses.get(list) ?? { list, appended: [], found: null, seen: null }
    if (part.appends) {
      accesses.set(list, { ...access, appended: [...access.appended, encodeValue(part.value)] })
      continue
    }
    if (answered === null) continue
    const value = answered[i]?.value ?? []
    if (!isList(value))
      throw new HistoryError(
        `process ${process}: expected a list in ${list}, found ${showValue(value)}`,
      )
    const now = value.map(encodeValue)
    const own = access.appended
    const before = access.found ?? now.slice(0, Math.max(0, now.length - own.length))
    if (!isEqual(now, [...before, ...own])) {
      const expected =
        access.found === null
          ? `the end is [${own.join()}]`
          : `it is [${[...before, ...own].join()}]`
      return {
        operations: [operation],
        why: `it read ${list} = [${now.join()}], but by what it had done itself ${expected}`,
      }
    }
    accesses.set(list, { ...access, found: before, seen: access.seen ?? now })
  }
  for (const { list, appended, found } of accesses.values()) {
    const early = appended.find((element) => found?.includes(element))
    if (early !== undefined)
      return {
        operations: [operation],
        why: `it read ${early} in ${list}, which it appended only later`,
      }
  }
  return [...accesses.values()]
}

function partsOf(value: Value | undefined): Part[] | null {
  if (!isList(value) || value.length === 0) return null
  const parts: Part[] = []
  for (const one of value) {
    const [word, list = null, argument = null] = isList(one) ? one : []
    const name = typeof word === 'string' ? word.replace(/^:/, '') : null
    if (!NAMES.has(name)) return null
    const shown = typeof list === 'string' ? list : encodeValue(list)
    parts.push({ appends: name === 'append', list: shown, value: argument })
  }
  return parts
}

function appends(part: Part): boolean {
  return part.appends
}

function answers(answered: readonly Part[] | null, asked: readonly Part[]): answered is Part[] {
  return (
    answered?.length === asked.length &&
    asked.every(
      (part, i) => part.list === answered[i]?.list && part.appends === answered[i].appends,
    )
  )
}

function isEqual(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((element, i) => element === b[i])
}
