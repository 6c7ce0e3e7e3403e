/**
 * Records and replays a Raft core. The core reads only the number and size of an entry's requests,
 * so an entry takes a few bytes however many requests it has.
 */
import { EMPTY } from '../../base/bytes.js'
import type { Request } from '../../consensus/contract.js'
import { requestCount } from '../../consensus/raft/codec-parts.js'
import { type Message, Raft, type State } from '../../consensus/raft/index.js'
import { checkState } from '../../consensus/raft/invariants.js'
import type { LogEntry } from '../../consensus/raft/messages.js'
import { configurationOf, leaderOf } from '../../consensus/raft/state.js'
import type { Decoder } from './decoder.js'
import type { Encoder } from './encoder.js'
import type { Recordable, Replayable } from './recordable.js'

/** The tags of recorded Raft messages. Frequent types have a compact encoding. */
const FORM = { plain: 0, append: 1, accepted: 2, forward: 3, read: 4, readReply: 5 } as const
const SOME_REQUEST: Request = { session: 0, seq: 0, ackedThrough: 0, command: EMPTY }
const ENTRY_REQUESTS_MAX = 65_536

export function recordableRaft({ state: s }: Raft): Recordable<Message> {
  return {
    protocol: 'raft',
    writeMessage,
    writeState: (e) => {
      e.plain({ ...s, log: { ...s.log, entries: [], batches: [] } })
      writeEntries(e, s.log.entries)
      for (const batch of s.log.batches) e.w.varint(batch)
    },
    standing: () => {
      const { role, term, commitIndex } = s
      return { role: role.type, term, leader: leaderOf(s), commitIndex }
    },
    configuration: () => configurationOf(s),
  }
}

export const replayableRaft: Replayable<Message, Raft> = {
  readMessage,
  restore: (d) => {
    const s = d.plain<State>()
    s.log.entries = readEntries(d)
    s.log.batches = s.log.entries.map(() => d.r.varint())
    const core = new Raft(s)
    const check = () => checkState(s)
    return { ...recordableRaft(core), core, step: (input) => core.step(input), check }
  },
  numbersOf: (m) => {
    const { type, term } = m
    if (type === 'AppendEntries')
      return [term, m.prev.index, m.entries.length, m.leaderCommit, m.round, m.agreedTime]
    if (type === 'AppendEntriesReply') return [term, m.round, m.accepted ? m.matchIndex : -1]
    if (type === 'Forward') return [term, m.requests[0]?.session ?? 0, m.requests[0]?.seq ?? 0]
    return 'id' in m ? [term, m.id.incarnation, m.id.number] : [term]
  },
  contentOf: (entry) => `${'term' in entry && entry.term} ${entry.time} ${entry.requests.length}`,
}

function writeMessage(e: Encoder, m: Message): void {
  const { w } = e
  if (m.type === 'AppendEntriesReply' && m.accepted)
    w.byte(FORM.accepted).varint(m.term).varint(m.round).varint(m.incarnation).varint(m.matchIndex)
  else if (m.type === 'AppendEntries') {
    w.byte(FORM.append).varint(m.term).varint(m.prev.index).varint(m.prev.term)
    w.varint(m.leaderCommit).varint(m.round).varint(m.agreedTime)
    writeEntries(e, m.entries)
  } else if (m.type === 'Forward') {
    w.byte(FORM.forward).varint(m.term)
    e.requests(m.requests)
  } else if (m.type === 'ReadIndex' || m.type === 'ReadIndexReply') {
    w.byte(m.type === 'ReadIndex' ? FORM.read : FORM.readReply)
    w.varint(m.term).varint(m.id.incarnation).varint(m.id.number)
    if (m.type === 'ReadIndexReply') w.varint(m.index)
  } else {
    w.byte(FORM.plain)
    const hasEntries = m.type === 'FetchEntriesReply'
    e.plain(hasEntries ? { ...m, entries: [] } : m)
    if (hasEntries) writeEntries(e, m.entries)
  }
}

function readMessage(d: Decoder): Message {
  const { r } = d
  const form = r.byte()
  if (form === FORM.plain) {
    const m = d.plain<Message>()
    return m.type === 'FetchEntriesReply' ? { ...m, entries: readEntries(d) } : m
  }
  const term = r.varint()
  if (form === FORM.forward) return { type: 'Forward', term, requests: d.requests() }
  if (form === FORM.accepted) {
    const [round, incarnation, matchIndex] = [r.varint(), r.varint(), r.varint()]
    return { type: 'AppendEntriesReply', term, round, incarnation, accepted: true, matchIndex }
  }
  if (form === FORM.append) {
    const prev = { index: r.varint(), term: r.varint() }
    const [leaderCommit, round, agreedTime] = [r.varint(), r.varint(), r.varint()]
    const entries = readEntries(d)
    return { type: 'AppendEntries', term, prev, entries, leaderCommit, round, agreedTime }
  }
  const id = { incarnation: r.varint(), number: r.varint() }
  if (form === FORM.read) return { type: 'ReadIndex', term, id }
  d.require(form === FORM.readReply)
  return { type: 'ReadIndexReply', term, id, index: r.varint() }
}

/**
 * Writes log entries, with indices and times as deltas. A decreasing time is written in full: the
 * placeholder of a lost entry has no time.
 */
function writeEntries(e: Encoder, entries: readonly LogEntry[]): void {
  const { w } = e
  w.varint(entries.length)
  let index = 0
  let time = 0
  for (const entry of entries) {
    const isEarlier = entry.time < time
    const flags = (entry.configuration === null ? 0 : 1) + (isEarlier ? 2 : 0)
    w.varint(4 * requestCount(entry) + flags)
    w.varint(entry.index - index).varint(entry.term)
    w.varint(isEarlier ? entry.time : entry.time - time).varint(entry.sizeBytes)
    if (entry.configuration !== null) e.plain(entry.configuration)
    index = entry.index
    time = entry.time
  }
}

function readEntries(d: Decoder): LogEntry[] {
  const { r } = d
  let index = 0
  let time = 0
  return d.list(() => {
    const marked = r.varint()
    const count = Math.floor(marked / 4)
    d.require(count <= ENTRY_REQUESTS_MAX)
    index += r.varint()
    const term = r.varint()
    time = r.varint() + ((marked & 2) === 0 ? time : 0)
    const sizeBytes = r.varint()
    const configuration = (marked & 1) === 0 ? null : d.plain<LogEntry['configuration']>()
    const requests = new Array<Request>(count).fill(SOME_REQUEST)
    return { index, term, time, requests, configuration, sizeBytes }
  })
}
