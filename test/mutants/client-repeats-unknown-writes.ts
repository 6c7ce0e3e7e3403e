import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'client/core/retry.ts',
  find: "failure === 'Unknown' && repeat !== 'write'",
  replace: "failure === 'Unknown'",
  why: 'An etcd client repeats a write with an unknown outcome, so it can be executed twice.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: {
    file: 'client/lost-answers.test.ts',
    test: 'reports the true outcome of each write, whatever happens to it at three members',
  },
}
