import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/recovery.ts',
  find: `      slot.proposed = proposed
      // A primary's proposal is its vote. As a PREPARE it would replace one that is still needed.
      if (proposed.sender !== s.id) slot.preparedIn = proposed.view
`,
  replace: '',
  why: 'A restarted replica forgets the proposals that it had accepted, and votes for others (Fabric 0.6 recvPrePrepare).',
  seed: 2,
  caughtBy: 'equivocation',
  needsFaults: true,
}
