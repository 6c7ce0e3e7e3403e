import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/reads.ts',
  find: 's.role.queued.push(read)',
  replace: ';(s.role.confirming?.reads ?? s.role.queued).push(read)',
  why: 'A read is confirmed by a round of heartbeats that was sent before it arrived, and can return old data after a pause (etcd 20418).',
  seed: 3,
  caughtBy: 'read-index',
  needsFaults: true,
}
