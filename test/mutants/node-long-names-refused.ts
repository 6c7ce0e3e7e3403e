import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'consensus/raft/member-changes.ts',
  find: "if (bytes > CONFIGURATION_BYTES_MAX) return 'too-long'",
  replace: "if (bytes > CONFIGURATION_BYTES_BEFORE) return 'too-long'",
  why: 'The members of a cluster with long names cannot be changed, not even to fewer.',
  seed: 5,
  caughtBy: 'member-list',
  needsFaults: true,
}
