import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'replica/replica.ts',
  find: 'Math.min(this.#previousSnapshot, released)',
  replace: 'this.driver.coreStatus.snapshotIndex + 0 * released',
  why: 'A node deletes the snapshot that the log on its disk names, so it cannot start after a power loss.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: { file: 'replica/replica.test.ts', test: 'stay while the log on disk may name them' },
}
