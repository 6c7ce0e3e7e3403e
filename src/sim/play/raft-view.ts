/** Describes Raft's state, messages and notes for the playground. */

import type { Note } from '../../consensus/contract.js'
import { preVoteTick } from '../../consensus/raft/failover.js'
import type { Message, Raft, State, WalRecord } from '../../consensus/raft/index.js'
import type { LogEntry } from '../../consensus/raft/messages.js'
import type { RaftNote } from '../../consensus/raft/notes.js'
import { leaderOf } from '../../consensus/raft/state.js'
import { raftSentence } from '../words/raft.js'
import { type CoreScene, ENTRIES_SHOWN_MAX, type EntryScene } from './scene.js'
import {
  labelOfRequests,
  type MessageWords,
  type ProtocolView,
  type RequestLabeller,
} from './view.js'

export const raftView: ProtocolView<Message, WalRecord, Raft> = {
  core: ({ state }, nameOf) => ({
    role: state.role.type,
    term: state.term,
    leader: leaderOf(state),
    votedFor: state.votedFor,
    timer: timerOf(state),
    commitIndex: state.commitIndex,
    log: state.log.entries
      .slice(-ENTRIES_SHOWN_MAX)
      .map((entry) => entryScene(state, entry, nameOf)),
  }),
  message: messageWords,
  // The contract's type allows any event. These notes all come from the Raft core.
  note: (note: Note) => ({
    text: raftSentence(note as RaftNote),
    rule: note.rule,
    isDetail: /^(progress|read|pre-vote|stale|append-below|window|timed|peer)-/.test(note.event),
  }),
}

function timerOf(s: State): CoreScene['timer'] {
  if (s.role.type === 'leader')
    return { name: 'heartbeat', elapsed: s.role.heartbeatElapsed, of: s.options.heartbeatTicks }
  return { name: 'election timeout', elapsed: s.electionElapsed, of: preVoteTick(s) }
}

function entryScene(s: State, entry: LogEntry, nameOf: RequestLabeller): EntryScene {
  const { index, term } = entry
  const stage =
    index <= s.commitIndex ? 'committed' : index <= s.durableIndex ? 'stored' : 'written'
  return { index, term, label: labelOf(entry, nameOf), digest: null, stage }
}

function labelOf({ configuration, requests }: LogEntry, nameOf: RequestLabeller): string {
  return configuration === null ? labelOfRequests(requests, nameOf) : 'members'
}

function messageWords(message: Message, nameOf: RequestLabeller): MessageWords {
  const { type, term } = message
  const words = (short: string, about: string, weight: MessageWords['weight'] = 'news') => ({
    ...{ type, short, weight },
    label: `${type}, term ${term}${about === '' ? '' : `: ${about}`}`,
  })
  const yesOrNo = (yes: boolean) => (yes ? 'yes' : 'no')
  switch (message.type) {
    case 'PreVote':
    case 'RequestVote': {
      const { index, term: last } = message.lastLog
      const short = message.type === 'PreVote' ? 'would you vote?' : 'vote?'
      return words(short, `last entry ${index} of term ${last}`, 'detail')
    }
    case 'PreVoteReply':
    case 'RequestVoteReply':
      return words(yesOrNo(message.voteGranted), yesOrNo(message.voteGranted), 'detail')
    case 'AppendEntries': {
      const [first] = message.entries
      const last = message.entries.at(-1)
      if (first === undefined || last === undefined)
        return { ...words('', `commit ${message.leaderCommit}`, 'routine'), type: 'Heartbeat' }
      const entries =
        first === last
          ? `entry ${first.index} (${labelOf(first, nameOf)})`
          : `entries ${first.index} to ${last.index}`
      return words(labelOf(last, nameOf), `${entries}, commit ${message.leaderCommit}`)
    }
    case 'AppendEntriesReply':
      return message.accepted
        ? words('', `has everything up to ${message.matchIndex}`, 'routine')
        : words('no', `has no such entry ${message.rejected}`)
    case 'ReadIndex':
    case 'ReadIndexReply':
      return words('', '', 'routine')
    default:
      return words(type, '')
  }
}
