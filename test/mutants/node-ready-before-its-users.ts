import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'node/etcd.ts',
  find: "first.isDone ? null : 'the first users are being created'",
  replace: 'null',
  why: 'A new cluster is ready before root exists, so the first login fails.',
  seed: 1,
  caughtBy: 'ready',
  needsFaults: true,
}
