/** Bugs in the revision raise of a restored or forced cluster. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'restore-keeps-revisions': {
    file: 'node/restore/restore.ts',
    find: 'if (bumpRevision === 0) return null',
    replace: 'if (!bumpRevision) return null',
    why: 'A restored cluster uses the revisions of the lost writes again.',
    caughtBy: { mode: 'raft-restores' },
  },
  'raise-keeps-history': {
    file: 'machine/kv/kv-machine.ts',
    find: '    store.compact(revision)\n',
    replace: '',
    why: 'A watch resumes on the restored cluster without an error, and never learns of the lost writes.',
    caughtBy: { mode: 'raft-restores' },
  },
  'term-falls-after-restore': {
    file: 'node/requests/revision-raise.ts',
    find: 'this.#raisedTo + term',
    replace: 'term',
    why: 'A leader of the restored cluster has a lower fencing token than an earlier leader.',
    caughtBy: { mode: 'raft-restores' },
  },
  'raise-backup-dated-late': {
    file: 'node/archive/writer.ts',
    find: 'sequence: ++this.#sequence, time: head.time }',
    replace: 'sequence: ++this.#sequence, time: Date.now() }',
    why: 'The time between the last write of one deploy and the first of the next cannot be restored.',
    caughtBy: {
      test: { file: 'self-test/nodes/raise.test.ts', title: 'gets nothing from a restored store' },
    },
  },
}
