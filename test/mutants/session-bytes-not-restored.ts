import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-small',
  file: 'machine/session-records.ts',
  find: `    session.answerBytes += answer.length
`,
  replace: '',
  why: "The size of stored answers is not restored with a snapshot, so a session's limit differs between nodes.",
  seed: 19,
  caughtBy: 'state-hash',
  needsFaults: true,
}
