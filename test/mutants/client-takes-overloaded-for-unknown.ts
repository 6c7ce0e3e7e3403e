import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'client/core/step.ts',
  find: "const definite = outcome.type !== 'Indeterminate'",
  replace: "const definite = outcome.type === 'NotLeader' || outcome.type === 'Unreachable'",
  why: 'A client reports a command as having an unknown outcome although every attempt was rejected.',
  seed: 4,
  caughtBy: 'definite-refusal',
  needsFaults: true,
}
