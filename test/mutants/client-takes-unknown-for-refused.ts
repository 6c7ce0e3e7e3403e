import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'client/core/step.ts',
  find: "const definite = outcome.type !== 'Indeterminate'",
  replace: 'const definite = outcome.type.length > 0',
  why: 'A client treats an unanswered attempt as never appended, and reports a command as failed that may be executed.',
  seed: 1,
  caughtBy: 'linearizable',
  needsFaults: false,
}
