import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'machine/auth/permit.ts',
  find: 'caller.mustBeCurrent === true && caller.revision < auth.revision',
  replace: 'false',
  why: 'A JSON Web Token of root still changes users after its password was changed, at a member that has not heard of that.',
  seed: 40,
  caughtBy: 'token-ends',
  needsFaults: true,
}
