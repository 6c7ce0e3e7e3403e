import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-nodes',
  file: 'server/etcd/maintenance-service.ts',
  find: 'function requireCaughtUp(',
  replace: 'function requireCaughtUp() {}\nfunction unused(',
  why: 'Status of a restarted member reports an older revision than it did before.',
  seed: 12,
  caughtBy: 'never-older',
  needsFaults: true,
}
