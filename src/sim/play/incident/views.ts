/** Selects the playground's Raft or PBFT descriptions, by the protocol of a recording. */
import type { Core, Note } from '../../../consensus/contract.js'
import type { Incident } from '../../../diagnostics/incident/incident.js'
import { pbftView } from '../pbft-view.js'
import { raftView } from '../raft-view.js'
import type { ProtocolView, RequestLabeller } from '../view.js'

export type AnyMessage = { readonly type: string }
export type AnyCore = Core<AnyMessage, unknown>

export function viewOf({ protocol }: Incident): ProtocolView<AnyMessage, unknown, AnyCore> {
  return (protocol === 'raft' ? raftView : pbftView) as ProtocolView<AnyMessage, unknown, AnyCore>
}

/** Labels every request alike, because recordings do not contain commands. */
export const nameOfRecorded: RequestLabeller = () => 'req'

export function noteWords(incident: Incident, note: Note): { text: string; rule: string } {
  const peer = incident.nodes.find(({ id }) => id === note.peer)?.name
  try {
    const { text, rule } = viewOf(incident).note(peer === undefined ? note : { ...note, peer })
    return { text, rule }
  } catch {
    // Another release may have notes that this one has no sentence for.
    return { text: note.event, rule: note.rule }
  }
}
