import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/wal.ts',
  find: `durableBatch: this.#coveredBatch,
      allBeforeDurable,`,
  replace: `durableBatch: 0,
      allBeforeDurable: false,`,
  why: 'Records do not say how much was on disk before them, so damage in the middle of the log looks like an unfinished write and is cut off.',
  seed: 1,
  caughtBy: 'durable-batch',
  needsFaults: true,
}
