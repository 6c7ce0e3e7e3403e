import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'replica/recovery.ts',
  find: 'consensus.protocol.hasLostEnd?.(records, committed) === true',
  replace: 'false',
  why: 'A node starts and votes although its log ends before the entry in its commit mark.',
  seed: 68,
  caughtBy: 'refused',
  needsFaults: true,
}
