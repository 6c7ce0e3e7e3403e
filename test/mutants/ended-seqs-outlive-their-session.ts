import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-small',
  file: 'client/core/session.ts',
  find: `  c.endedBeyond.clear()
`,
  replace: '',
  why: 'Sequence numbers that ended in a replaced session count as ended in the new one, so commands are acknowledged too early.',
  seed: 5,
  caughtBy: 'awaited-answer',
  needsFaults: true,
}
