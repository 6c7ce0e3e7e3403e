import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/records.ts',
  find: 'commitIndex: Math.min(missingFrom - 1, known),',
  replace: 'commitIndex: known,',
  why: 'A restarted node counts entries as applied that its lost snapshot covered, so its state is incomplete.',
  seed: 1,
  caughtBy: 'recovery',
  needsFaults: true,
}
