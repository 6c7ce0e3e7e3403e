import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'driver/group-commit.ts',
  find: 'if (this.emittedBatch <= this.durableBatch) this.#leave(item)',
  replace: 'if (this.emittedBatch <= this.durableBatch + 1) this.#leave(item)',
  why: 'A reply is sent while the last batch that it depends on is not on disk yet, so a power loss can break its promise.',
  seed: 1,
  caughtBy: 'durable-match',
  needsFaults: true,
}
