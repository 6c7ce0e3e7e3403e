import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'server/etcd/space-guard.ts',
  find: 'this.#isOver(this.#rejectedBytes)',
  replace: 'this.#isOver(0)',
  why: 'NOSPACE ends although nothing was freed, and the same write is rejected again.',
  seed: 19,
  caughtBy: 'no-space',
  needsFaults: true,
}
