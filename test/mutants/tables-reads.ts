/** Bugs in how tables read the store of their node, or of their directory's holder. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'tables-row-read-without-rights': {
    file: 'tables/store/direct.ts',
    find: "if (!this.#own.mayRead({ key, end: '' })) return null",
    replace: '',
    why: "A row is read directly although the node's key may not read it.",
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'leaves a row without rights' } },
  },
  'tables-list-read-without-rights': {
    file: 'tables/store/direct.ts',
    find: 'if (!this.#own.mayRead(range)) return null',
    replace: '',
    why: "Rows are listed directly although the node's key may not read them.",
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'leaves a list without rights' } },
  },
  'tables-confirmation-ignores-rights': {
    file: 'tables/store/direct.ts',
    find: 'own.applied() === this.reader',
    replace: 'own.applied()?.revision === this.reader.revision',
    why: 'A function returns rows whose right was taken away before its call.',
    caughtBy: {
      test: { file: 'tables/direct.test.ts', title: 'before it learned of lost rights' },
    },
  },
  'tables-reader-outlasts-rights': {
    file: 'node/embedded/node-store.ts',
    find: 'if (rights !== this.#rights) this.#reader = null',
    replace: '',
    why: 'A snapshot counts as the latest after a change of rights.',
    caughtBy: {
      test: { file: 'node/node-store.test.ts', title: 'takes a new reader when the rights change' },
    },
  },
  'tables-key-reads-as-root': {
    file: 'node/embedded/node-store.ts',
    find: 'if (this.#user === null) return true',
    replace: 'if (this.#user !== undefined) return true',
    why: 'Tables over PBFT have the rights of root.',
    caughtBy: { test: { file: 'node/node-store.test.ts', title: 'has the rights of its key' } },
  },
  'tables-replica-reads-too-soon': {
    file: 'node/embedded/node-store.ts',
    find: "ordered.type === 'Result'",
    replace: "ordered.type !== 'NotLeader'",
    why: 'A replica reads its own store although its query was not ordered.',
    caughtBy: {
      test: { file: 'node/node-store.test.ts', title: 'needs the result of an ordered query' },
    },
  },
  'tables-holder-reads-unconfirmed': {
    file: 'node/shared/batch-reader.ts',
    find: 'if (isConfirmed && !(await own.confirm(batch.timeoutMs))) return null',
    replace: '',
    why: 'A second process misses what another member has committed.',
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'by one confirmation for many' } },
  },
  'tables-holder-reads-newest-revision': {
    file: 'node/shared/batch-reader.ts',
    find: 'revision === 0 ? applied : applied.at(revision)',
    replace: 'applied',
    why: 'One function of a second process sees two revisions.',
    caughtBy: {
      test: { file: 'tables/direct.test.ts', title: 'keeps its revision while the store goes on' },
    },
  },
  'tables-holder-reads-future-revision': {
    file: 'node/shared/batch-reader.ts',
    find: ' || applied.revision < revision',
    replace: '',
    why: 'After a take-over, a function misses rows that the new holder has not applied.',
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'if it lacks the revision' } },
  },
  'tables-holder-reads-while-joining': {
    file: 'node/shared/batch-reader.ts',
    find: 'if (this.#isJoining()) return null',
    replace: '',
    why: 'A second process reads a store that is half copied.',
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'while its member joins' } },
  },
  'tables-holder-cuts-a-list': {
    file: 'node/shared/batch-reader.ts',
    find: ' || budget.isSpent',
    replace: '',
    why: 'A list of a second process ends at the limit of an answer.',
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'if the answer is large' } },
  },
  'tables-batch-counts-as-confirmed': {
    file: 'tables/store/snapshot.ts',
    find: 'this.isUnconfirmed = !response.isConfirmed',
    replace: '',
    why: 'A function of a second process that writes nothing reports what an old store has.',
    caughtBy: {
      test: { file: 'tables/direct.test.ts', title: 'sees all that is committed if it throws' },
    },
  },
  'tables-batch-of-any-format': {
    file: 'tables/store/snapshot.ts',
    find: 'if (!isKnownFormat(response.results.at(-1) ?? [])) return false',
    replace: '',
    why: 'A second process reads tables of a later format.',
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'refuses a newer format' } },
  },
  'tables-late-answer-moves-the-snapshot': {
    file: 'tables/store/snapshot.ts',
    find: "state !== 'ended' && revision === this.revision && use(response)",
    replace: 'use(response)',
    why: 'A late confirmation changes the revision that a request has chosen.',
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'a late request that comes first' } },
  },
  'tables-batches-pile-up': {
    file: 'node/shared/batch-socket.ts',
    find: ' || open.size >= BATCHES_MAX',
    replace: '',
    why: 'The batches to a frozen holder take ever more memory.',
    caughtBy: {
      test: { file: 'node/batch-socket.test.ts', title: 'sends few batches to a frozen holder' },
    },
  },
  'tables-answers-pile-up': {
    file: 'node/shared/batch-socket.ts',
    find: ' && unread.reserve(length)',
    replace: '',
    why: 'A holder keeps any number of answers for frozen processes.',
    caughtBy: {
      test: { file: 'node/batch-socket.test.ts', title: 'keeps few bytes for a process' },
    },
  },
}
