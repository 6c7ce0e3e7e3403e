import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/records.ts',
  find: '  return index > log.offset.index && Log.termAt(log, index) !== term\n',
  replace: '  return index > log.offset.index && Log.termAt(log, index) !== term && index < 0\n',
  why: 'The commit mark is not consulted, so a node whose log has lost its end starts and votes.',
  seed: 259,
  caughtBy: 'lost-end',
  needsFaults: true,
}
