import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/wal.ts',
  find: 'durableBatch: this.#coveredBatch,',
  replace: 'durableBatch: this.#appendedBatch,',
  why: 'A record claims that the previous one is on disk before it is, so an ordinary power loss looks like corruption.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: { file: 'wal/crash.test.ts', test: 'loses nothing that was synced, restores nothing' },
}
