/** PBFT's messages, records and notes as steps of a trace. */
import { splitMacs } from '../../consensus/authentication/commit-macs.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import { type Message, type Pbft, pbft, type WalRecord } from '../../consensus/pbft/index.js'
import type { Batch, SlotId } from '../../consensus/pbft/messages.js'
import type { State } from '../../consensus/pbft/state.js'
import { recordablePbft } from '../incident/pbft.js'
import { type Fact, idsOf, type Traceable } from './step-recorder.js'
import { ELECTION_EVENTS } from './trace.js'

export function traceablePbft(core: Pbft): Traceable<Message, WalRecord> {
  const s = core.state
  return {
    protocol: 'pbft',
    ofMessage,
    ofRecord: (record) => ofRecord(s, record),
    ofNote: ({ event, term = 0 }) =>
      ELECTION_EVENTS.has(event) ? { kind: 'election', detail: event, term } : null,
    decode: (bytes) => pbft.decodeMessage(splitMacs(bytes)?.bytes ?? bytes),
    standing: recordablePbft(core).standing,
  }
}

function ofMessage(m: Message): Fact | null {
  const sent = { kind: 'sent', message: m.type } as const
  switch (m.type) {
    case 'Forward':
      return { ...sent, ids: idsIn(0, m) }
    case 'PrePrepare':
      return { ...sent, term: m.proposed.view, ids: idsIn(m.proposed.index, m.batch) }
    case 'Prepare':
    case 'Commit':
      return { ...sent, ...slotOf(m) }
    case 'FetchedBatch':
      return { ...sent, ids: idsIn(m.index, m.batch) }
    case 'CommittedBatch':
      return { ...sent, ids: idsIn(m.commits[0]?.index ?? 0, m.batch) }
    default:
      return null
  }
}

function ofRecord(s: State, record: WalRecord): Fact[] {
  switch (record.type) {
    case 'Accepted': {
      const { proposed, batch } = record
      const detail = proposed.sender === s.id ? 'primary' : 'backup'
      return [{ kind: 'appended', ...slotOf(proposed), ids: idsIn(proposed.index, batch), detail }]
    }
    case 'Body': {
      // The record has no digest. A replica stores a fetched batch only if it matches the committed
      // digest or else the proposed digest, so look for it under those two.
      const slot = s.slots.get(record.index)
      const wanted = [slot?.committed?.[0], slot?.proposed]
      const named = wanted.find((one) => one != null && slot?.batches.has(one.digest))
      const ids = idsIn(record.index, record.batch)
      return [{ kind: 'appended', ...(named && slotOf(named)), ids, detail: 'fetched' }]
    }
    case 'Prepared': {
      const { proposed, prepares } = record.certificate
      return [{ kind: 'prepared', ...slotOf(proposed), quorum: sendersOf([proposed, ...prepares]) }]
    }
    case 'Committed': {
      const quorum = sendersOf(record.commits)
      return record.commits
        .slice(0, 1)
        .map((one) => ({ kind: 'committed', ...slotOf(one), quorum }))
    }
    case 'NewViewAccepted': {
      const { view: term, sender, viewChanges } = record.newView
      const detail = sender === s.id ? 'became-primary' : 'became-backup'
      return [{ kind: 'election', detail, term, quorum: sendersOf(viewChanges) }]
    }
    default:
      return []
  }
}

function slotOf({ view, index, digest }: SlotId): Pick<Fact, 'term' | 'index' | 'digest'> {
  return { term: view, index, digest }
}

function idsIn(index: Index, batch: Pick<Batch, 'requests'> | null): number[] {
  return idsOf([{ index, requests: batch?.requests ?? [] }])
}

function sendersOf(votes: readonly { readonly sender: NodeId }[]): NodeId[] {
  return votes.map(({ sender }) => sender)
}
