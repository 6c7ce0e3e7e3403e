import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/reads.ts',
  find: 'if (read.index === null || read.index > s.lastApplied) waiting.push(read)',
  replace: 'if (read.index === null) waiting.push(read)',
  why: 'A follower answers a read before it has applied entries up to the index from the leader, and so returns old data.',
  seed: 2,
  caughtBy: 'shown-state',
  needsFaults: false,
}
