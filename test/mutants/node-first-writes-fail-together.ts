import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'node/session-client.ts',
  find: "while (session !== null && 'type' in session && isUnanswered(session))",
  replace: 'while (false)',
  why: "A member's first writes share one attempt to open a session, and all fail when its time is over.",
  seed: 34,
  caughtBy: 'own-deadline',
  needsFaults: true,
}
