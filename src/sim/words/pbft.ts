/** Describes each note of PBFT's core, as a sentence that follows the replica's name. */
import type { NoteEvent, PbftNote } from '../../consensus/pbft/notes.js'

const SENTENCES: { readonly [K in NoteEvent]: string } = {
  proposed: 'proposes INDEX in view TERM',
  'pre-prepare-accepted': 'accepts the proposal for INDEX in view TERM',
  'pre-prepare-refused': 'rejects the proposal for INDEX: DETAIL',
  'pre-prepare-late': 'holds the proposal for INDEX, whose time is behind its clock',
  'pre-prepare-parked': 'holds the proposal for INDEX, whose time is ahead of its clock',
  'equivocation-seen': 'sees that PEER contradicts itself about INDEX in view TERM',
  prepared: 'has INDEX prepared in view TERM',
  committed: 'has INDEX committed in view TERM',
  'executed-null': 'executes a null batch at INDEX',
  'executed-in-view-change': 'executes INDEX between two views',
  'catch-up': 'accepts Q commits for INDEX from a peer',
  'vote-withheld': 'does not vote, since its disk lost data',
  malformed: 'drops an invalid message: DETAIL',
  'stale-message': 'ignores an outdated message',
  'beyond-window': 'ignores a message for INDEX, which is not being voted on',
  'checkpoint-taken': 'takes a checkpoint at INDEX',
  'checkpoint-stable': 'has a stable checkpoint at INDEX',
  'state-diverged': 'finds that its state at INDEX differs from that of Q replicas',
  'fetching-state': 'fetches the state at INDEX from PEER',
  'state-fetched': 'has fetched the state at INDEX',
  'fetch-failed': 'failed to fetch the state at INDEX from PEER',
  'request-timed-out': 'has waited too long in view TERM',
  'primary-disconnected': 'has lost its connection from the primary',
  'primary-reconnected': 'hears the primary again',
  'primary-lost': 'leaves view TERM, whose primary a quorum has lost',
  'request-starved': 'votes against PEER, which lets a request wait',
  'tenure-over': 'ends view TERM, which lasted long enough',
  'proposal-refused': 'rejects a request',
  'timed-batch': 'proposes an empty batch INDEX for the time in it',
  'view-change-started': 'leaves its view and requests view TERM',
  'view-change-joined': 'joins the view change to view TERM',
  'view-change-refused': 'rejects the view change of PEER: DETAIL',
  'view-change-timed-out': 'has waited too long for view TERM',
  'new-view-sent': 'opens view TERM',
  'new-view-accepted': 'enters view TERM',
  'new-view-refused': 'rejects the NewView of PEER: DETAIL',
  'batch-fetched': 'has fetched the batch of INDEX',
  'asks-too-much': 'sends PEER no more batches in this tick',
  'asked-in-vain': 'writes a snapshot through INDEX for a peer that needs batches it has dropped',
  'snapshot-taken': 'has a snapshot through INDEX',
  'snapshot-failed': 'failed to write a snapshot through INDEX',
  mute: 'stops voting, since its disk lost data',
  'epoch-ending': 'has executed the last index of its epoch, INDEX',
  'epoch-begun': 'enters the next epoch in view TERM',
}

export function pbftSentence(note: PbftNote): string {
  return SENTENCES[note.event]
    .replace('INDEX', String(note.index))
    .replace('TERM', String(note.term))
    .replace('PEER', note.peer ?? 'nobody')
    .replace('DETAIL', note.detail ?? 'its signers or its content')
}
