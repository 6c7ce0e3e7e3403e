/** Raft's messages, records and notes as steps of a trace. */
import type { Index } from '../../consensus/ids.js'
import type { Message, Raft, WalRecord } from '../../consensus/raft/index.js'
import { configurationOf, type State } from '../../consensus/raft/state.js'
import { recordableRaft } from '../incident/raft.js'
import { type Fact, idsOf, type Traceable } from './step-recorder.js'
import { ELECTION_EVENTS } from './trace.js'

export function traceableRaft(core: Raft): Traceable<Message, WalRecord> {
  const s = core.state
  return {
    protocol: 'raft',
    standing: recordableRaft(core).standing,
    ofMessage,
    ofRecord: (record) =>
      record.type !== 'Append'
        ? []
        : record.entries.map((entry) => ({
            kind: 'appended',
            ids: idsOf([entry]),
            term: entry.term,
            detail: s.role.type,
          })),
    ofNote: ({ event, index = 0, term = 0 }) => {
      if (event === 'committed') return committed(s, index)
      if (event === 'log-truncated') return { kind: 'truncated', index }
      return ELECTION_EVENTS.has(event) ? { kind: 'election', detail: event, term } : null
    },
  }
}

function ofMessage(m: Message): Fact | null {
  const { type: message, term } = m
  switch (m.type) {
    case 'Forward':
      return { kind: 'sent', message, term, ids: idsOf([{ index: 0, requests: m.requests }]) }
    case 'AppendEntries': {
      const through = Math.min(m.leaderCommit, m.prev.index)
      return { kind: 'sent', message, term, ids: idsOf(m.entries), through }
    }
    case 'AppendEntriesReply':
      return m.accepted ? { kind: 'sent', message, term, through: m.matchIndex } : null
    default:
      return null
  }
}

function committed(s: State, through: Index): Fact {
  if (s.role.type !== 'leader') return { kind: 'committed', through }
  const { progress } = s.role
  const { voters, votersOutgoing } = configurationOf(s)
  const matches = [...new Set([...voters, ...votersOutgoing])].map(
    (id) => [id, id === s.id ? s.durableIndex : (progress.get(id)?.matchIndex ?? 0)] as const,
  )
  return { kind: 'committed', through, matches }
}
