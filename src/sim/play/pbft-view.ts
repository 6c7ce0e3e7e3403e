/** Describes PBFT's state, messages and notes for the playground. */
import type { Note } from '../../consensus/contract.js'
import type { Message, Pbft, State, WalRecord } from '../../consensus/pbft/index.js'
import type { PbftNote } from '../../consensus/pbft/notes.js'
import { batchAt, type Slot } from '../../consensus/pbft/slot.js'
import { isPrimary, primary } from '../../consensus/pbft/state.js'
import { pbftSentence } from '../words/pbft.js'
import { type CoreScene, ENTRIES_SHOWN_MAX, type EntryScene } from './scene.js'
import {
  labelOfRequests,
  type MessageWords,
  type ProtocolView,
  type RequestLabeller,
} from './view.js'

/** How much of a digest is shown: enough to distinguish the batches proposed for one index. */
const DIGEST_CHARS = 6

export const pbftView: ProtocolView<Message, WalRecord, Pbft> = {
  core: ({ state }, nameOf) => ({
    role: !state.active ? 'view-change' : isPrimary(state) ? 'primary' : 'backup',
    term: state.view,
    leader: state.active ? primary(state) : null,
    votedFor: null,
    timer: timerOf(state),
    commitIndex: state.lastExecuted,
    log: [...state.slots.values()]
      .sort((a, b) => a.index - b.index)
      .flatMap((slot) => entryScene(slot, nameOf) ?? [])
      .slice(-ENTRIES_SHOWN_MAX),
  }),
  message: messageWords,
  // The contract's type allows any event. These notes all come from the PBFT core.
  note: (note: Note) => ({
    text: pbftSentence(note as PbftNote),
    rule: ruleOf(note.rule),
    isDetail: /^(beyond-window|stale|timed|vote-withheld|asks|asked|snapshot)/.test(note.event),
  }),
}

/** Formats a reference to a rule. A bare number is a section of the PBFT paper. */
function ruleOf(rule: string): string {
  return /^[0-9]/.test(rule) ? `§${rule}` : rule
}

function timerOf(s: State): CoreScene['timer'] {
  if (!s.active)
    return { name: 'new view', elapsed: s.viewChangeElapsed ?? 0, of: s.viewChangeTicks }
  const waiting = [...s.waiting.values()].map(({ elapsed }) => elapsed)
  if (waiting.length === 0 || isPrimary(s)) return null
  return { name: 'request timeout', elapsed: Math.max(...waiting), of: s.requestTicks }
}

/** Describes a log slot for drawing. Returns null if it has votes but no proposal. */
function entryScene(slot: Slot, nameOf: RequestLabeller): EntryScene | null {
  const { committed, prepared, proposed } = slot
  const about = committed?.[0] ?? prepared?.proposed ?? proposed
  if (about == null) return null
  const batch = batchAt(slot, about.digest)
  const label =
    batch == null ? (batch === null ? 'null' : 'unknown') : labelOfRequests(batch.requests, nameOf)
  const stage = committed !== null ? 'committed' : prepared !== null ? 'prepared' : 'stored'
  const digest = about.digest.slice(0, DIGEST_CHARS)
  return { index: slot.index, term: about.view, label, digest, stage }
}

function messageWords(message: Message, nameOf: RequestLabeller): MessageWords {
  const { type } = message
  const words = (short: string, about: string, weight: MessageWords['weight'] = 'detail') => ({
    ...{ type, short, weight },
    label: about === '' ? type : `${type}, ${about}`,
  })
  switch (message.type) {
    case 'PrePrepare': {
      const { view, index } = message.proposed
      const what = message.batch === null ? 'null' : labelOfRequests(message.batch.requests, nameOf)
      return words(what, `view ${view}: index ${index} is ${what}`)
    }
    case 'Prepare':
    case 'Commit': {
      const digest = message.digest.slice(0, DIGEST_CHARS)
      return words('', `view ${message.view}: index ${message.index}, digest ${digest}`)
    }
    case 'Checkpoint':
      return words('', `index ${message.index}`)
    case 'ViewChange':
      return words(
        `view ${message.view}?`,
        `asks for view ${message.view}, with ${message.prepared.length} prepared`,
      )
    case 'NewView':
      return words(`view ${message.view}!`, `opens view ${message.view}`)
    case 'Forward':
      return words('', labelOfRequests(message.requests, nameOf))
    case 'Status':
      return words('', `view ${message.view}, executed ${message.executed}`, 'routine')
    default:
      return words('', '')
  }
}
