import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/leader-replication.ts',
  find: 'Progress.sent(p, present(entries.at(-1)).index, bytes)',
  replace: `Progress.sent(p, present(entries.at(-1)).index, bytes)
    p.matchIndex = p.nextIndex - 1`,
  why: 'Entries count as replicated when they are sent, so a committed entry can be lost (CCF 5674).',
  seed: 1,
  caughtBy: 'match-of-a-start',
  needsFaults: false,
}
