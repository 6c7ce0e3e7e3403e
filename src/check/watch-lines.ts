/** Reads watch histories: one JSON object for each thing that a watcher or writer saw. */
import type { Fields } from './formats/event.js'
import { recordsOf } from './formats/records.js'
import { HistoryError } from './history.js'
import { encodeValue, isList, isRecord, showValue, type Value } from './value.js'

/** One change of one key, as a watcher or a writer has seen it. */
export interface WatchEvent {
  /** Whether the key was set or removed. */
  readonly type: 'put' | 'delete'
  /** The key that has changed. */
  readonly key: string
  /** The encoded value, or null for a delete. */
  readonly value: string | null
  /** The revision that the event created. */
  readonly revision: number
  /** The number of puts since the key was created, or null if the history leaves it out. */
  readonly version: number | null
  /** The revision that created the key, or null if the history leaves it out. */
  readonly create: number | null
}

/** The fields that all lines of a watch share. */
interface OfWatch {
  /** The watch's unique name. */
  readonly watch: string
  /** The line of the input, counted from 1. */
  readonly line: number
}

/** One line of a watch history: a start, a response, a progress notification, or a write. */
export type WatchLine =
  /**
   * The start of a watch. `revision`: the first requested revision, or null for changes from now
   * on. `end`: null for a single key, empty for all keys from `key` on.
   */
  | (OfWatch & {
      readonly type: 'start'
      readonly key: string
      readonly end: string | null
      readonly revision: number | null
    })
  | (OfWatch & {
      readonly type: 'events'
      readonly events: readonly WatchEvent[]
      /** Whether the response continues in another message. */
      readonly fragment: boolean
    })
  | (OfWatch & { readonly type: 'progress'; readonly revision: number })
  /** Events that are known to have happened, from the responses to writers. */
  | { readonly type: 'write'; readonly line: number; readonly events: readonly WatchEvent[] }

/** Reads the events for `checkWatches`. Throws a HistoryError that names the line. */
export function readWatchHistory(text: string): WatchLine[] {
  const started = new Set<string>()
  return recordsOf(text.replace(/^\uFEFF/gm, ''), 'json').map(({ fields, line }) => {
    const read = lineOf(fields, line)
    if (read.type === 'start') {
      if (started.has(read.watch))
        throw new HistoryError(
          `watch ${read.watch} starts twice: give a resumed watch a new name`,
          line,
        )
      started.add(read.watch)
    } else if (read.type !== 'write' && !started.has(read.watch))
      throw new HistoryError(`watch ${read.watch} has not started`, line)
    return read
  })
}

function lineOf(fields: Fields, line: number): WatchLine {
  const { type } = fields
  if (type === 'write') return { type, line, events: eventsOf(fields, line) }
  const { watch } = fields
  if (typeof watch !== 'string' && typeof watch !== 'number')
    throw expected('watch to name the watch', watch, line)
  const head = { watch: String(watch), line }
  switch (type) {
    case 'start': {
      const { key, end, revision } = fields
      if (typeof key !== 'string') throw expected('key to be a string', key, line)
      if (end !== undefined && typeof end !== 'string')
        throw expected('end to be a string', end, line)
      const from =
        revision === undefined || revision === 0 ? null : wholeOf('revision', fields, line)
      return { ...head, type, key, end: end ?? null, revision: from }
    }
    case 'events':
      return { ...head, type, events: eventsOf(fields, line), fragment: fields.fragment === true }
    case 'progress':
      return { ...head, type, revision: wholeOf('revision', fields, line) }
    default:
      throw expected('type to be start, events, progress or write', type, line)
  }
}

function eventsOf(fields: Fields, line: number): WatchEvent[] {
  const { events } = fields
  if (!isList(events)) throw expected('events to be a list', events, line)
  return events.map((event) => {
    if (!isRecord(event)) throw expected('an event to be an object', event, line)
    const { type, key, value } = event
    if (type !== 'put' && type !== 'delete')
      throw expected('the type of an event to be put or delete', type, line)
    if (typeof key !== 'string') throw expected('the key of an event to be a string', key, line)
    return {
      type,
      key,
      value: type === 'delete' ? null : encodeValue(value ?? null),
      revision: wholeOf('mod', event, line),
      version: event.version === undefined ? null : wholeOf('version', event, line),
      create: event.create === undefined ? null : wholeOf('create', event, line),
    }
  })
}

function wholeOf(name: string, fields: Fields, line: number): number {
  const value = fields[name]
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0)
    throw expected(`${name} to be a whole number`, value, line)
  return value
}

function expected(what: string, found: Value | undefined, line: number): HistoryError {
  return new HistoryError(
    `expected ${what}, found ${found === undefined ? 'none' : showValue(found)}`,
    line,
  )
}
