/**
 * Checks what watchers of a multi-version store received against the guarantees of a watch:
 *
 * ordered      revisions never decrease on one watch
 * unique       no event arrives twice on one watch
 * atomic       all events of one revision arrive in one response
 * filtered     only keys of the watched range, and no revision before the start
 * reliable     no event between the first and the last one is missing
 * resumable    the first event from the start revision on is not missing
 * bookmarkable after a progress report of revision r nothing up to r arrives or is missing
 * consistent   all watchers and writers see the same event for a revision and key
 * versioned    version and create revision of a key continue from event to event
 */
import { isInRange } from './key-order.js'
import type { WatchEvent, WatchLine } from './watch-lines.js'

/** The guarantees of a watch. docs/library/checker.md explains each. */
export type WatchRule =
  | 'ordered'
  | 'unique'
  | 'atomic'
  | 'filtered'
  | 'reliable'
  | 'resumable'
  | 'bookmarkable'
  | 'consistent'
  | 'versioned'

/** A violation of a watch's guarantee. */
export interface WatchViolation {
  /** The guarantee that was violated. */
  readonly rule: WatchRule
  /** The name of the watch, as the history gives it. */
  readonly watch: string
  /** The line that shows the violation, starting at 1, or null if something is missing. */
  readonly line: number | null
  /** A human-readable description. */
  readonly message: string
}

/** The result of `checkWatches`. */
export interface WatchResult {
  /** `violation` if any rule is broken. */
  readonly verdict: 'ok' | 'violation'
  /** The number of watches in the history. */
  readonly watches: number
  /** The total number of events that the watches received. */
  readonly events: number
  /** The broken rules, each with its watch. */
  readonly violations: readonly WatchViolation[]
}

interface Delivered extends WatchEvent {
  readonly line: number
}

interface Watch {
  readonly name: string
  readonly start: number | null
  readonly key: string
  readonly end: string | null
  readonly delivered: Delivered[]
  readonly responses: {
    readonly line: number
    readonly events: readonly WatchEvent[]
    readonly fragment: boolean
  }[]
  readonly notices: { readonly line: number; readonly revision: number; readonly after: number }[]
  /** The highest revision of any event or progress notification that the watch received. */
  covered: number
}

/**
 * Checks that watchers received each event of their ranges once, in order and in whole revisions.
 */
export function checkWatches(lines: readonly WatchLine[]): WatchResult {
  const watches = gather(lines)
  const violations: WatchViolation[] = []
  const known = knownEvents(lines, watches, violations)
  for (const watch of watches) {
    inOrder(watch, violations)
    inOneResponse(watch, violations)
    inRange(watch, violations)
    bookmarks(watch, violations)
    complete(watch, known, violations)
    versions(watch, violations)
  }
  const events = watches.reduce((sum, watch) => sum + watch.delivered.length, 0)
  const verdict = violations.length === 0 ? 'ok' : 'violation'
  return { verdict, watches: watches.length, events, violations }
}

function gather(lines: readonly WatchLine[]): Watch[] {
  const byName = new Map<string, Watch>()
  for (const line of lines) {
    if (line.type === 'write') continue
    if (line.type === 'start') {
      byName.set(line.watch, {
        name: line.watch,
        start: line.revision,
        key: line.key,
        end: line.end,
        delivered: [],
        responses: [],
        notices: [],
        covered: 0,
      })
      continue
    }
    const watch = byName.get(line.watch)
    if (watch === undefined) continue
    if (line.type === 'progress') {
      watch.notices.push({
        line: line.line,
        revision: line.revision,
        after: watch.delivered.length,
      })
      watch.covered = Math.max(watch.covered, line.revision)
      continue
    }
    watch.responses.push({ line: line.line, events: line.events, fragment: line.fragment })
    for (const event of line.events) {
      watch.delivered.push({ ...event, line: line.line })
      watch.covered = Math.max(watch.covered, event.revision)
    }
  }
  return [...byName.values()]
}

/** Returns all events that writers or watchers have seen, sorted by revision. */
function knownEvents(
  lines: readonly WatchLine[],
  watches: readonly Watch[],
  violations: WatchViolation[],
): WatchEvent[] {
  const known = new Map<string, WatchEvent>()
  const learn = (event: WatchEvent, watch: string, line: number) => {
    const name = nameOf(event)
    const other = known.get(name)
    if (other === undefined) known.set(name, event)
    else if (other.type !== event.type || other.value !== event.value)
      violations.push({
        rule: 'consistent',
        watch,
        line,
        message: `${show(event)}, but elsewhere it was ${show(other)}`,
      })
  }
  for (const line of lines)
    if (line.type === 'write') for (const event of line.events) learn(event, 'a write', line.line)
  for (const watch of watches)
    for (const event of watch.delivered) learn(event, watch.name, event.line)
  return [...known.values()].sort((a, b) => a.revision - b.revision)
}

function inOrder(watch: Watch, violations: WatchViolation[]): void {
  const seen = new Set<string>()
  let latest = 0
  for (const event of watch.delivered) {
    const say = (rule: WatchRule, message: string) =>
      violations.push({ rule, watch: watch.name, line: event.line, message })
    if (event.revision < latest) say('ordered', `${show(event)} came after revision ${latest}`)
    if (seen.has(nameOf(event))) say('unique', `${show(event)} came twice`)
    seen.add(nameOf(event))
    latest = Math.max(latest, event.revision)
  }
}

/** Treats the fragments of a response as one response. */
function inOneResponse(watch: Watch, violations: WatchViolation[]): void {
  const last = new Map<number, number>()
  let group = 0
  for (const response of watch.responses) {
    for (const { revision } of response.events) {
      const before = last.get(revision)
      if (before !== undefined && before !== group)
        violations.push({
          rule: 'atomic',
          watch: watch.name,
          line: response.line,
          message: `events of revision ${revision} came in more than one response`,
        })
      last.set(revision, group)
    }
    if (!response.fragment) group++
  }
}

function inRange(watch: Watch, violations: WatchViolation[]): void {
  for (const event of watch.delivered) {
    const say = (message: string) =>
      violations.push({ rule: 'filtered', watch: watch.name, line: event.line, message })
    if (!covers(watch, event.key)) say(`${show(event)} is for a key that is not watched`)
    if (watch.start !== null && event.revision < watch.start)
      say(`${show(event)} is before the start at revision ${watch.start}`)
  }
}

function bookmarks(watch: Watch, violations: WatchViolation[]): void {
  for (const notice of watch.notices) {
    const late = watch.delivered.find(
      (event, i) => i >= notice.after && event.revision <= notice.revision,
    )
    if (late !== undefined)
      violations.push({
        rule: 'bookmarkable',
        watch: watch.name,
        line: late.line,
        message: `${show(late)} came after a progress notice of revision ${notice.revision} in line ${notice.line}`,
      })
  }
}

/** Checks for missing events. A watch without a start revision is checked from its first event. */
function complete(watch: Watch, known: readonly WatchEvent[], violations: WatchViolation[]): void {
  const told = new Set(watch.delivered.map(nameOf))
  const firstTold = watch.delivered[0]?.revision
  const lastTold = watch.delivered.reduce((last, { revision }) => Math.max(last, revision), 0)
  const from = watch.start ?? firstTold ?? Number.POSITIVE_INFINITY
  for (const event of known) {
    if (event.revision < from || event.revision > watch.covered) continue
    if (!covers(watch, event.key) || told.has(nameOf(event))) continue
    const rule =
      event.revision > lastTold
        ? 'bookmarkable'
        : firstTold !== undefined && event.revision < firstTold
          ? 'resumable'
          : 'reliable'
    violations.push({ rule, watch: watch.name, line: null, message: `${show(event)} never came` })
  }
}

/**
 * A put that creates a key has version 1. Each further put adds one to the version and keeps the
 * create revision.
 */
function versions(watch: Watch, violations: WatchViolation[]): void {
  const before = new Map<string, WatchEvent>()
  for (const event of watch.delivered) {
    const old = before.get(event.key)
    before.set(event.key, event)
    if (event.type !== 'put' || event.version === null) continue
    const say = (message: string) =>
      violations.push({ rule: 'versioned', watch: watch.name, line: event.line, message })
    if (event.version === 1 && event.create !== null && event.create !== event.revision)
      say(`${show(event)} has version 1, but create revision ${event.create}`)
    if (old === undefined || (old.type === 'put' && old.version === null)) continue
    const expected = old.type === 'delete' ? 1 : (old.version ?? 0) + 1
    if (event.version !== expected)
      say(`${show(event)} has version ${event.version}, expected ${expected}`)
    if (
      old.type === 'put' &&
      old.create !== null &&
      event.create !== null &&
      event.create !== old.create
    )
      say(`${show(event)} has create revision ${event.create}, before it was ${old.create}`)
  }
}

function covers({ key, end }: Watch, candidate: string): boolean {
  if (end === null) return candidate === key
  return isInRange(candidate, key, end)
}

function nameOf({ revision, key }: WatchEvent): string {
  return `${revision} ${key}`
}

function show({ type, key, value, revision }: WatchEvent): string {
  return `${type} ${key}${value === null ? '' : ` ${value}`} at revision ${revision}`
}
