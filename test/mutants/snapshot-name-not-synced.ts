import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/snapshot-store.ts',
  find: 'fs.syncDirectory(dir, (lost) => done(lost, lost === null ? written : null))',
  replace: 'done(null, written)',
  why: 'The log is deleted before the name of the snapshot that replaces it is on disk, so a power loss removes both.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: {
    file: 'wal/snapshots.test.ts',
    test: 'is complete or absent after a power loss at any call',
  },
}
