import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-members',
  file: 'consensus/raft/snapshot.ts',
  find: 'configurationAt(s, last.index)?.configuration',
  replace: 's.configurations[0]?.configuration',
  why: 'A snapshot contains an older configuration than the one at its index, so a restored node counts the wrong voters.',
  seed: 5,
  caughtBy: 'liveness',
  needsFaults: true,
  killer: {
    file: 'consensus/member-changes.test.ts',
    test: 'snapshots of the entries after its addition',
  },
}
