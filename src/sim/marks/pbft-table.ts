/** PBFT's coverage marks: the situations that a long run of many seeds must reach. */

/** Situations that the core reports in a note of the same name. */
export const MARKS_FROM_NOTES = {
  'pre-prepare-late': "A proposal waited because its time was behind a backup's clock.",
  'pre-prepare-parked': "A proposal waited because its time was ahead of a backup's clock.",
  'executed-null': 'A null batch was executed, which fills an index that nobody had prepared.',
  'catch-up': 'A replica executed a batch that a peer had sent with Q commits for it.',
  'batch-fetched': 'A replica requested a batch by its digest and received it.',
  'stale-message': 'An outdated message arrived, mostly of an earlier view.',
  'beyond-window': 'A message arrived for an index that is not being voted on.',
  'checkpoint-stable': 'Q replicas reported the same state, and h increased.',
  'snapshot-taken': 'A replica wrote its own snapshot.',
  'snapshot-failed': 'A snapshot could not be written.',
  'fetching-state':
    'A replica that was left behind requested a state that W replicas had certified.',
  'state-fetched': "A requested state replaced the replica's own.",
  'fetch-failed': 'A requested state did not arrive.',
  'proposal-refused': 'A replica rejected a request because too many were waiting.',
  'request-timed-out': 'A request had waited too long, and the replica left the view.',
  'primary-lost': 'Q replicas had lost their connections from the primary, and left its view.',
  'primary-reconnected': 'A backup heard the primary after its connection had closed.',
  'tenure-over': 'Q replicas found that a primary had led for long enough.',
  'view-change-timed-out': 'Q replicas had requested a view that did not begin in time.',
  'view-change-joined':
    'A replica joined the view change of f+1 others, or of the primary, before its own timeout.',
  'view-change-refused': 'A view change was ignored because a proof in it was invalid.',
  'new-view-sent': 'The primary of a new view opened it.',
  'new-view-refused': 'A NEW-VIEW was rejected because it does not follow from its view changes.',
  mute: 'A replica started whose disk had lost synced data. It does not vote any more.',
  'vote-withheld': 'Such a replica did not send a vote that was due.',
  'snapshot-lost': 'A replica started without the file of its snapshot.',
  'wiped-disk-refused': 'A replica started on an empty disk, and f+1 peers rejected it.',
  'old-copy-refused':
    'A replica started on an old copy of its disk, and a peer that knew a later start rejected it.',
  'lost-end-refused':
    'A replica refused to start, as its log had lost an entry that its commit mark names.',
  'older-snapshot-used':
    'A replica without its newest snapshot started from an older one, with the whole log after it.',
  'old-copy-hopeless':
    'An old copy of a disk was not used, as too few peers knew a later start to reject it.',
  'torn-tail-cut': 'A replica that started removed a record that a power loss had torn.',
} as const

/** Situations that the simulator detects by comparing the states before and after a step. */
export const MARKS_FROM_STATES = {
  'prepared-carried-over':
    'A new view took over a batch that was prepared in an earlier one and not executed here.',
  'executed-proposed-again':
    'A new view agreed again on an index that was executed here. It was not executed again.',
  'null-filled': 'A new view had a null batch for an index that nobody had prepared.',
  'certificates-of-two-views':
    'The view changes of a new view contained certificates of two views for one index.',
  'new-view-moves-h': 'A new view proved a stable checkpoint that a replica did not have.',
  'new-view-two-ahead': 'A replica entered a view that was at least two above its own.',
  'new-view-untold': 'A replica entered a view that it had not requested.',
  'new-view-of-nothing': 'A new view had no batches to take over.',
  'left-with-prepared': 'A replica left a view, and its view change contained a certificate.',
  'left-as-primary': 'A primary left its own view.',
  'high-view': 'A replica reached view 10.',
  'patience-at-its-end': 'The request timeout had doubled up to its maximum.',
  'patience-restored': 'The request timeout was reset, because the view had executed enough.',
  'executed-between-views': 'A replica executed something between two views.',
  'committed-out-of-order': 'An index was committed before the one below it.',
  'executed-many':
    'Five or more indices were executed at once, as the first of them was committed last.',
  'committed-unprepared': 'Q commits arrived for an index that was not prepared here.',
  'vote-before-proposal': 'A vote arrived before its proposal.',
  'vote-of-a-later-view': 'A vote arrived for a view that the replica had not entered.',
  'window-full': 'A primary had requests to propose, but its window was full.',
  'pipeline-full': 'A primary had requests to propose, but too many indices were in progress.',
  'stable-ahead': 'Q checkpoints arrived for an index that was not executed here.',
  'stable-by-proof': 'A replica received a stable checkpoint from a peer that had it before.',
  'restarted-between-views': 'A replica started that had left a view and not entered the next.',
  'restarted-as-primary': 'A primary started again in its own view.',
  'restarted-with-prepared': 'A replica started with a batch that was prepared and not executed.',
  'restarted-with-votes': 'A replica started that had voted in its view.',
  'restarted-from-a-snapshot': 'A replica started from a snapshot.',
  'vote-said-again': 'A restarted replica sent an earlier vote again, byte for byte.',
  'group-commit': 'One sync covered three or more batches.',
  'request-ordered-twice': 'A request got two indices in one view, and was executed once.',
  'retry-across-views': 'A request got indices in two views, and was executed once.',
  'batch-of-many': 'A batch contained eight or more requests.',
  'read-ordered': 'A query was ordered like a command.',
  'replica-added': 'A correct replica was added, and started on an empty disk.',
  'replica-added-to-byzantine': 'A Byzantine replica was added.',
  'replica-removed': 'A replica was removed, and ended.',
} as const

export type Mark = keyof typeof MARKS_FROM_NOTES | keyof typeof MARKS_FROM_STATES

export const PBFT_MARKS: { readonly [mark in Mark]: string } = {
  ...MARKS_FROM_NOTES,
  ...MARKS_FROM_STATES,
}
