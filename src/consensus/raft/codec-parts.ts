/** Encodes the parts of messages and records: entries, entry ids and requests. */
import { present } from '../../base/assert.js'
import { writerAround } from '../../base/margins.js'
import { Reader, type Writer } from '../../base/varint.js'
import type { Request } from '../contract.js'
import {
  hasLongCommands,
  LIST_MAX,
  readConfiguration,
  readEnablesMarker,
  readText,
  shareEncodedCommands,
  writeConfiguration,
  writeEnablesMarker,
  writeTexts,
} from '../encoding.js'
import { isClusterCommand } from '../request-validation.js'
import type { EntryId, LogEntry } from './messages.js'

/** Caches the encoding of each entry, which never changes. */
const ENCODED = new WeakMap<LogEntry, Uint8Array>()

/** An applied entry with fewer requests is not worth replacing by its encoded form. */
const PACKED_REQUESTS_MIN = 4
/** An entry up to this size may hold its commands both decoded and encoded until it is applied. */
const TWICE_BYTES_MAX = 64 * 1024

/**
 * An applied entry, kept in encoded form only for slow followers, which need just its bytes.
 * Keeping its request objects would cost more in garbage collection than replicating them did.
 */
class PackedEntry implements LogEntry {
  readonly index: number
  readonly term: number
  readonly time: number
  readonly configuration = null
  readonly sizeBytes: number
  readonly requestCount: number
  readonly bytes: Uint8Array

  constructor({ index, term, time, sizeBytes, requests }: LogEntry, bytes: Uint8Array) {
    this.index = index
    this.term = term
    this.time = time
    this.sizeBytes = sizeBytes
    this.requestCount = requests.length
    this.bytes = bytes
  }

  get requests(): readonly Request[] {
    return present(decodeEntry(this.bytes)).requests
  }
}

/** Returns an entry with the same content, in less memory if that is possible. */
export function packEntry(entry: LogEntry): LogEntry {
  const bytes = ENCODED.get(entry)
  return bytes !== undefined && isPackable(entry) ? new PackedEntry(entry, bytes) : entry
}

function isPackable({ requests, configuration }: LogEntry): boolean {
  return requests.length >= PACKED_REQUESTS_MIN && configuration === null
}

export function requestCount(entry: LogEntry): number {
  return entry instanceof PackedEntry ? entry.requestCount : entry.requests.length
}

/** Whether indices and terms ascend as in a log. Gaps are allowed. */
export function areAscending(ids: readonly EntryId[]): boolean {
  return ids.every((id, i) => {
    const before = ids[i - 1]
    return id.index > (before?.index ?? 0) && id.term >= (before?.term ?? 0)
  })
}

export function writeEntryId(w: Writer, id: EntryId): void {
  w.varint(id.index).varint(id.term)
}

export function readEntryId(r: Reader): EntryId {
  return { index: r.varint(), term: r.varint() }
}

export function writeEntryIds(w: Writer, ids: readonly EntryId[]): void {
  w.varint(ids.length)
  for (const id of ids) writeEntryId(w, id)
}

/** Returns null if the ids do not ascend. */
export function readEntryIds(r: Reader): EntryId[] | null {
  const count = r.varint()
  if (count > LIST_MAX) return null
  const ids: EntryId[] = []
  for (let i = 0; i < count && r.ok; i++) ids.push(readEntryId(r))
  return r.ok && areAscending(ids) ? ids : null
}

export function readReadId(r: Reader): { incarnation: number; number: number } {
  return { incarnation: r.varint(), number: r.varint() }
}

export function writeEntries(w: Writer, entries: readonly LogEntry[]): void {
  w.varint(entries.length)
  for (const entry of entries) w.chunk(encodeEntry(entry))
}

export function readEntries(r: Reader): LogEntry[] | null {
  const count = r.varint()
  if (count > LIST_MAX) return null
  const entries: LogEntry[] = []
  for (let i = 0; i < count; i++) {
    const entry = decodeEntry(r.chunk())
    if (entry === null || !r.ok) return null
    entries.push(entry)
  }
  return entries
}

export function totalSize(entries: readonly LogEntry[]): number {
  return entries.reduce((sum, entry) => sum + entry.sizeBytes, 0)
}

export function encodeEntry(entry: LogEntry): Uint8Array {
  const known = entry instanceof PackedEntry ? entry.bytes : ENCODED.get(entry)
  if (known !== undefined) return known
  const w = writerAround(entry.sizeBytes + 64, entry.requests[0]?.command)
  w.varint(entry.index).varint(entry.term).varint(entry.time)
  w.byte(entry.configuration === null ? 0 : 1)
  if (entry.configuration !== null) writeConfiguration(w, entry.configuration)
  const at = w.length
  writeRequests(w, entry.requests)
  const bytes = w.finish()
  const mayBeTwice = isPackable(entry) && bytes.length <= TWICE_BYTES_MAX
  if (!mayBeTwice && hasLongCommands(entry.requests, bytes.length))
    shareEncodedCommands(entry.requests, readRequests(new Reader(bytes, at)))
  ENCODED.set(entry, bytes)
  return bytes
}

export function decodeEntry(bytes: Uint8Array): LogEntry | null {
  const r = new Reader(bytes)
  const [index, term, time] = [r.varint(), r.varint(), r.varint()]
  const configuration = r.byte() === 1 ? readConfiguration(r) : null
  const requests = readRequests(r)
  if (requests === null || !r.ok || r.left !== 0 || index === 0) return null
  const entry = { index, term, time, requests, configuration, sizeBytes: bytes.length }
  ENCODED.set(entry, bytes)
  return entry
}

/** Requests must come last in a message or entry, because they end in optional fields. */
export function writeRequests(w: Writer, requests: readonly Request[]): void {
  w.varint(requests.length)
  for (const request of requests) {
    w.varint(request.session).varint(request.seq).varint(request.ackedThrough)
    w.chunk(request.command)
  }
  if (requests.some(({ user }) => user !== undefined)) writeSenders(w, requests)
  writeEnablesMarker(w, requests)
}

export function readRequests(r: Reader): Request[] | null {
  const count = r.varint()
  if (count > LIST_MAX) return null
  const requests: Request[] = []
  for (let i = 0; i < count && r.ok; i++) {
    const [session, seq, ackedThrough] = [r.varint(), r.varint(), r.varint()]
    requests.push({ session, seq, ackedThrough, command: r.chunk() })
  }
  const isSent = r.left > 0 && r.bytes[r.at] === SENDERS
  const marked = readEnablesMarker(r, isSent ? readSenders(r, requests) : requests)
  return marked?.some(isOfLaterRelease) === true ? null : marked
}

/** Members trust each other, so only a later release can have written an unknown cluster command. */
function isOfLaterRelease({ enables, command }: Request): boolean {
  return enables === true && !isClusterCommand(command)
}

/**
 * Tags the user names that follow a request list, if any request has a `user`. Releases without the
 * feature `senders` cannot read this.
 */
const SENDERS = 2

/** Writes each user name once, then each request's 1-based position in that list, or 0. */
function writeSenders(w: Writer, requests: readonly Request[]): void {
  const places = new Map<string, number>()
  for (const { user } of requests)
    if (user !== undefined && !places.has(user)) places.set(user, places.size + 1)
  writeTexts(w.byte(SENDERS), [...places.keys()])
  for (const { user } of requests) w.varint(user === undefined ? 0 : (places.get(user) ?? 0))
}

function readSenders(r: Reader, requests: readonly Request[]): Request[] {
  r.byte()
  const count = r.varint()
  const users: string[] = []
  for (let i = 0; i < count && r.ok; i++) users.push(readText(r))
  return requests.map((request): Request => {
    const place = r.varint()
    const user = users[place - 1]
    if (place > 0 && user === undefined) r.fail()
    if (user === undefined) return request
    // List the fields explicitly, which is much faster than a spread.
    const { session, seq, ackedThrough, command } = request
    return { session, seq, ackedThrough, command, user }
  })
}
