/** Detects the model of a history from the names of its operations. */
import type { HistoryEvent } from './history.js'
import { hasOnlyAppends } from './models/append-transactions.js'
import { hasOnlyTransactions } from './models/transactions.js'
import { isList } from './value.js'

export type ModelName = 'register' | 'cas-register' | 'kv' | 'mvcc' | 'lock'

/** Returns null if no model fits. */
export function detectModel(events: readonly HistoryEvent[]): ModelName | null {
  const asked = new Set(events.map((event) => event.f))
  const only = (...words: string[]) => [...asked].every((f) => words.includes(f))
  const revised = events.some((event) => event.type === 'ok' && event.more?.revision !== undefined)
  if (only('acquire', 'release')) return 'lock'
  if (revised && only('get', 'put', 'delete', 'range', 'txn')) return 'mvcc'
  if (only('read', 'write')) return 'register'
  if (only('read', 'write', 'cas')) return 'cas-register'
  if (only('get', 'read', 'put', 'write', 'append', 'cas', 'delete')) return 'kv'
  return null
}

/** Every model, with the operations that it supports. */
export const MODEL_OPERATIONS = {
  register: 'read, write',
  'cas-register': 'read, write, cas',
  'multi-register': 'txn of r and w',
  'list-append': 'txn of r and append',
  kv: 'get, put, append, cas, delete',
  set: 'add, read',
  queue: 'enqueue, dequeue, drain',
  'fifo-queue': 'enqueue, dequeue, drain',
  lock: 'acquire, release',
  mvcc: 'get, put, delete, range, txn with revisions',
} as const

export type AnyModelName = keyof typeof MODEL_OPERATIONS

/** Like `detectModel`, but also considers transactions, queues and sets. */
export function detectAnyModel(events: readonly HistoryEvent[]): AnyModelName | null {
  if (hasOnlyAppends(events)) return 'list-append'
  if (hasOnlyTransactions(events)) return 'multi-register'
  const asked = new Set(events.map(({ f }) => f))
  const only = (words: ReadonlySet<string>) => [...asked].every((f) => words.has(f))
  if (asked.has('enqueue') && only(QUEUE_WORDS)) return 'queue'
  if (asked.has('add') && only(SET_WORDS) && events.every(showsSet)) return 'set'
  return detectModel(events)
}

const QUEUE_WORDS = new Set(['enqueue', 'dequeue', 'drain'])
const SET_WORDS = new Set(['add', 'read'])

/** Whether the event fits a set. A counter also has `add` and `read`, but reads return numbers. */
function showsSet({ f, type, value = null }: HistoryEvent): boolean {
  return f !== 'read' || type !== 'ok' || value === null || isList(value)
}
