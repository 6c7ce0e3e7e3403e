import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/damage.ts',
  find: 'if (header.durableBatch >= batch || header.allBeforeDurable)',
  replace: 'if (header.durableBatch < 0)',
  why: 'A flipped bit in the middle of the log counts as an unfinished write, so everything after it is silently cut off (NATS 2.12.1).',
  seed: 1,
  caughtBy: 'durable-batch',
  needsFaults: true,
}
