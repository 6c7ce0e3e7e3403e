import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'machine/sessions.ts',
  find: `    session.answers.set(seq, answer)
`,
  replace: `    session.answers.clear()
    session.answers.set(seq, answer)
`,
  why: 'A session keeps only the last answer, so a repeated earlier command is executed again.',
  seed: 2,
  caughtBy: 'exactly-once',
  needsFaults: false,
}
