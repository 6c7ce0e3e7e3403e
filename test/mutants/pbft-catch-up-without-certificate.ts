import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/status.ts',
  find: 'const problem = commitsProblem(m.commits, rulesAt(s, index))',
  replace:
    'const problem = m.commits.length > 0 ? null : commitsProblem(m.commits, rulesAt(s, index))',
  why: 'A replica that is behind executes batches without checking their commit certificates.',
  seed: 48,
  caughtBy: 'new-view-keeps',
  needsFaults: true,
}
