import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'server/etcd/users/identity.ts',
  find: 'if (needsRoot(command)) await this.confirmToken(call)',
  replace: '',
  why: 'A simple token of root still changes users after its password was changed, at a member that has not heard of that.',
  seed: 9,
  caughtBy: 'token-ends',
  needsFaults: true,
}
