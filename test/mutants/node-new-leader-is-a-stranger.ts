import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'communicator/incoming.ts',
  find: 'const isNew = isNewMember(host, hello)',
  replace: 'const isNew = false',
  why: 'A member that was down while another was added refuses it, and never catches up while that one leads.',
  seed: 24,
  caughtBy: 'recovers',
  needsFaults: true,
  killer: {
    file: 'communicator/communicator.test.ts',
    test: 'is a peer until the log has removed it',
  },
}
