import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-small',
  file: 'machine/sessions.ts',
  find: `    session.answerBytes -= answer.length
    this.#answerBytes -= answer.length
`,
  replace: `    this.#answerBytes -= answer.length
`,
  why: "Acknowledged answers still count towards a session's limit, so in the end all its requests are rejected.",
  seed: 1,
  caughtBy: 'state-hash',
  needsFaults: false,
}
