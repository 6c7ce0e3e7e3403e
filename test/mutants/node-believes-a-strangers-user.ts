import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'node/passed-changes.ts',
  find: 'const standing = standingOf({ certificate, isSealed }, port, replica.members)',
  replace: "const standing = 'member'",
  why: 'The peer port believes the user that a request names, without a proof that a member sent it.',
  seed: 5,
  caughtBy: 'member-proof',
  needsFaults: true,
}
