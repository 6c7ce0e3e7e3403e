import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'client/etcd/login.ts',
  find: '!TRANSIENT.includes(error.code) &&',
  replace: 'error.code !== Code.UNAVAILABLE &&',
  why: "A login that times out counts as a wrong password, and the client's watches end for good.",
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: {
    file: 'client/etcd-login.test.ts',
    test: 'unless the last login was rejected: status 4',
  },
}
