import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/segments.ts',
  find: 'then(syncNames))',
  replace: 'then(() => done(bytes)))',
  why: 'A new segment is written before its name is on disk, so a power loss removes synced entries (etcd 6368).',
  seed: 2,
  caughtBy: 'recovery',
  needsFaults: true,
}
