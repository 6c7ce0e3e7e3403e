import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'consensus/raft/log-space.ts',
  find: 'if (s.takingSnapshot === null) return false',
  replace: 'return false',
  why: 'Writers use all space of the log at once, and then fail until the snapshot is complete.',
  seed: 36,
  caughtBy: 'keeps-writing',
  needsFaults: true,
}
