import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'machine/machine.ts',
  find: `    if (stored !== undefined) return stored
`,
  replace: '',
  why: 'A session does not recognize a repeated command, and executes it twice (fabric 1454).',
  seed: 2,
  caughtBy: 'exactly-once',
  needsFaults: false,
}
