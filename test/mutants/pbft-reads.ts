/** Bugs in PBFT's reads without ordering. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'unordered-read-ignores-prepared': {
    file: 'consensus/pbft/reads.ts',
    find: 'slot.prepared !== null || slot.committed !== null',
    replace: 'slot.committed !== null',
    why: 'A replica answers a read before it has executed what it has voted to commit, so Q answers can miss a write that f+1 have confirmed.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/reads.test.ts',
        title: 'is the last index that the replica has sent a COMMIT for',
      },
    },
  },
  'unordered-read-ignores-h': {
    file: 'consensus/pbft/reads.ts',
    find: 'Math.max(s.lastExecuted, lowWatermark(s))',
    replace: 's.lastExecuted',
    why: 'A replica answers a read from a state below its stable checkpoint, such as a new one from none.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/reads.test.ts',
        title: 'is at least the last index of the epoch before',
      },
    },
  },
  'unordered-read-while-ending': {
    file: 'consensus/pbft/reads.ts',
    find: 's.ending !== null || !isReplica(s)',
    replace: '!isReplica(s)',
    why: 'Replicas of an epoch that is over answer reads, although the next one has executed writes.',
    caughtBy: {
      test: { file: 'consensus/pbft/reads.test.ts', title: 'is missing while an epoch is ending' },
    },
  },
  'unordered-read-at-a-mute-replica': {
    file: 'consensus/pbft/reads.ts',
    find: 's.mute || s.diverged',
    replace: 's.diverged',
    why: 'A replica that has lost its certificates answers reads.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/reads.test.ts',
        title: 'is missing at a replica that has lost its promises',
      },
    },
  },
  'unordered-read-outlasts-its-epoch': {
    file: 'replica/driver/fenced-reads.ts',
    find: 'this.#core.readFence?.()?.epoch !== epoch',
    replace: 'false',
    why: 'A read that has waited for the last index of an epoch is answered in the name of that epoch.',
    caughtBy: {
      test: {
        file: 'driver/fenced-reads.test.ts',
        title: 'is declined if its fence has ended the epoch: null',
      },
    },
  },
  'unordered-read-by-f-plus-1': {
    file: 'consensus/client/pbft-step.ts',
    find: 'countOf(reads, answer) < quorum(c.replicas.length)',
    replace: 'countOf(reads, answer) <= c.faultyMax',
    why: 'The client accepts f+1 answers that were not ordered, which may be those of a faulty replica and one that is behind.',
    caughtBy: {
      test: {
        file: 'client/core/pbft.test.ts',
        title: 'is answered by Q replicas that agree without ordering',
      },
    },
  },
  'unordered-read-of-any-epoch': {
    file: 'consensus/client/pbft-step.ts',
    find: 'readEpoch === c.epoch ? answer : null',
    replace: 'answer',
    why: 'Answers of different epochs add up to a quorum.',
    caughtBy: {
      test: { file: 'client/core/pbft.test.ts', title: 'does not count answers of another epoch' },
    },
  },
  'unordered-answer-passes-for-ordered': {
    file: 'node/requests/signed-replies.ts',
    find: 'readEpoch === undefined ? digest : readDigest(voice, digest, readEpoch)',
    replace: 'digest',
    why: 'The answer of a replica that is behind can be shown to a client that has ordered its read, and counts among f+1.',
    caughtBy: {
      test: {
        file: 'node/signed-replies.test.ts',
        title: 'gets an answer that is valid neither',
      },
    },
  },
  'unordered-read-ignores-earlier-views': {
    file: 'consensus/pbft/reads.ts',
    find: 'slot.prepared !== null ||',
    replace: 'slot.prepared?.proposed.view === s.view ||',
    why: 'Only batches of the present view hold a read back, so Q replicas between two views can answer without a confirmed write.',
    caughtBy: {
      mode: 'pbft',
      test: { file: 'consensus/pbft/reads.test.ts', title: 'prepared in an earlier view' },
    },
  },
}
