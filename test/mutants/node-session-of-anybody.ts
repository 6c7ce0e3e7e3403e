import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'machine/machine.ts',
  find: 'if (session.user !== user && !mayTakeOver(session.user, user)) return false',
  replace: '',
  why: "Any user may name any session, and so reads another's answers and uses up its numbers.",
  seed: 8,
  caughtBy: 'own-session',
  needsFaults: true,
}
