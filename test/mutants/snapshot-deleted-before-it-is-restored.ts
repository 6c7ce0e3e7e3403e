import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'replica/replica.ts',
  find: 'this.queue.inOrder(() => this.snapshots.removeBelow(keepFrom))',
  replace: 'this.snapshots.removeBelow(keepFrom)',
  why: 'A node deletes a snapshot that its machine has not restored yet, and stops.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: {
    file: 'replica/replica.test.ts',
    test: 'stay until a Restore that waits for the machine has read them',
  },
}
