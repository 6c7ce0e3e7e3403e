/** Reads transactions on registers, as in Knossos's `multi-register`. */
import { HistoryError, type HistoryEvent, type Operation } from '../history.js'
import { encodeValue, isList, showValue, type Value } from '../value.js'

export interface Access {
  readonly writes: boolean
  readonly register: Value
  readonly value: Value
}

/** What a transaction found in a register before its own writes, and what it left there. */
export interface Effect {
  readonly register: Value
  /** The value that the transaction read. Undefined without a read or a known outcome. */
  readonly found: Value | undefined
  /** The value that the transaction wrote last. Undefined if it did not write. */
  readonly left: Value | undefined
}

/**
 * Returns the reads and writes of a list such as `[["r", "x", null], ["w", "y", 1]]`, or null for
 * any other value. The names are r, w, read or write, also as keywords.
 */
function accessesOf(value: Value | undefined): readonly Access[] | null {
  if (!isList(value) || value.length === 0) return null
  const accesses: Access[] = []
  for (const part of value) {
    const [word, register = null, argument = null] = isList(part) ? part : []
    const name = typeof word === 'string' ? word.replace(/^:/, '') : ''
    if (!['r', 'read', 'w', 'write'].includes(name)) return null
    accesses.push({ writes: name.startsWith('w'), register, value: argument })
  }
  return accesses
}

/** Whether all requests are transactions, which only `multiRegister` can check. */
export function hasOnlyTransactions(events: readonly HistoryEvent[]): boolean {
  const requests = events.filter(({ type }) => type === 'invoke')
  return requests.length > 0 && requests.every(({ value }) => accessesOf(value) !== null)
}

/**
 * Returns the effect on each register, or null if the result contradicts itself: the transaction
 * did not read what it had read or written before.
 */
export function effectsOf({ process, f, input, outcome, output }: Operation): Effect[] | null {
  const asked = accessesOf(input)
  if (asked === null)
    throw new HistoryError(
      `multi-register supports lists of [read, register] and [write, register, value], not ${f} ${showValue(input)} (process ${process})`,
    )
  const answered = accessesOf(output) ?? []
  const effects = new Map<string, Effect>()
  for (const [i, { writes, register, value }] of asked.entries()) {
    const name = encodeValue(register)
    const before = effects.get(name) ?? { register, found: undefined, left: undefined }
    if (writes) {
      effects.set(name, { ...before, left: value })
      continue
    }
    if (outcome !== 'ok') continue
    const read = answered[i]
    if (read === undefined || read.writes || encodeValue(read.register) !== name)
      throw new HistoryError(
        `process ${process}: ${showValue(output)} is not a valid result of ${showValue(input)}`,
      )
    const known = before.left === undefined ? before.found : before.left
    if (known === undefined) effects.set(name, { ...before, found: read.value })
    else if (encodeValue(known) !== encodeValue(read.value)) return null
  }
  return [...effects.values()]
}
