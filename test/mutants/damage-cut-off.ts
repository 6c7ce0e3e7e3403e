import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/loss.ts',
  find: `  Log.truncate(log, agreed)
  appendHoles(log, shape)
`,
  replace: `  Log.truncate(log, agreed)
`,
  why: 'A node truncates its log at damaged entries, and so loses intact ones after them that it had acknowledged.',
  seed: 1,
  caughtBy: 'recovery',
  needsFaults: true,
}
