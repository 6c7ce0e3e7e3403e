import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/damage.ts',
  find: 'if (endsRecord(bytes, end) && !hasHole(bytes, offset, end))',
  replace: 'if (endsRecord(bytes, end))',
  why: 'The unfinished write of an ordinary power loss is rejected as corruption, and the node does not start.',
  seed: 8,
  caughtBy: 'recovery',
  needsFaults: true,
}
