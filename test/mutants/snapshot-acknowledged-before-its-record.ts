import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/snapshot.ts',
  find: `  out.persist({ type: 'SnapshotInstalled', snapshot })
`,
  replace: '',
  why: 'A node acknowledges a snapshot without recording it, so a restart does not know about it.',
  seed: 2,
  caughtBy: 'released-early',
  needsFaults: true,
}
