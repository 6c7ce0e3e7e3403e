/** Bugs in the checks of requests that come from a peer. */
import type { Bugs } from './support/mutant.js'

const MALFORMED = 'authentication/malformed-requests.test.ts'
const FORWARDED = 'self-test/nodes/forwarded-upgrades.test.ts'
const EXECUTED = 'machine/upgrade-authorization.test.ts'

export const BUGS: Bugs = {
  'requests-of-peers-not-validated': {
    file: 'consensus/request-validation.ts',
    find: 'return requestProblem(request) === null',
    replace: 'return true',
    why: 'A faulty backup has a batch ordered that the primary and the backups read differently.',
    caughtBy: { mode: 'pbft-adversary', test: { file: MALFORMED, title: 'is removed' } },
  },
  'requests-in-forwards-not-validated': {
    file: 'consensus/authentication/keyring.ts',
    find: '.filter(isWellFormed)',
    replace: '',
    why: 'Each primary in turn proposes a malformed request, and the backups reject its batch.',
    caughtBy: { mode: 'pbft-adversary', test: { file: MALFORMED, title: 'is removed' } },
  },
  'requests-in-proposals-not-validated': {
    file: 'consensus/authentication/keyring.ts',
    find: '!message.batch.requests.every(isWellFormed)',
    replace: 'false',
    why: 'A faulty primary has a cluster command committed that no replica can execute.',
    caughtBy: { test: { file: MALFORMED, title: 'invalidates a proposal' } },
  },
  'requests-of-any-size-forwarded': {
    file: 'consensus/pbft/requests/forwarding.ts',
    find: '!fitsBatch([request], s.options)',
    replace: 'false',
    why: 'Each primary in turn proposes an oversized request, and is replaced for that.',
    caughtBy: {
      test: { file: 'consensus/pbft/large-requests.test.ts', title: 'is dropped if a peer' },
    },
  },
  'key-change-for-the-first-epoch': {
    file: 'consensus/key-change.ts',
    find: 'change.epoch <= FIRST_EPOCH',
    replace: 'false',
    why: 'A change without any signature is ordered, and enables features.',
    caughtBy: {
      test: { file: 'authentication/key-change.test.ts', title: 'the first epoch, unsigned' },
    },
  },
  'upgrade-forwarded-for-any-key': {
    file: 'node/requests/upgrade-admission.ts',
    find: '!isUnauthorizedUpgrade(node, request) && ',
    replace: '',
    why: 'A faulty backup has an upgrade logged for a key that is not a user.',
    caughtBy: { test: { file: FORWARDED, title: 'only for a user' } },
  },
  'upgrade-forwarded-too-early': {
    file: 'node/requests/upgrade-admission.ts',
    find: ' && members.cannotEnable(features) === null',
    replace: '',
    why: 'A faulty backup has an upgrade proposed that a correct replica cannot read.',
    caughtBy: { test: { file: FORWARDED, title: 'an earlier release' } },
  },
  'upgrade-executed-for-any-key': {
    file: 'machine/cluster-state.ts',
    find: 'this.#mayEnable(request) ?',
    replace: 'true ?',
    why: 'A faulty primary finishes an upgrade with a key that is not a user.',
    caughtBy: { test: { file: EXECUTED, title: 'denies a key' } },
  },
}
