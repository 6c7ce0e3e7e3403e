import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'node/listen.ts',
  find: 'const ready = replica.readiness.connectable',
  replace: 'const ready = Promise.resolve()',
  why: "A member accepts etcd's clients before it can serve them, so they do not use another one.",
  seed: 1,
  caughtBy: 'connectable',
  needsFaults: true,
}
