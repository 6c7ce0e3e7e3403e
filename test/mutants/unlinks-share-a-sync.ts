import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/retention.ts',
  find: 'fs.syncDirectory(dir, (lost) => this.#removed(lost))',
  replace: 'this.#removed(null)',
  why: 'Two segments are deleted without a sync in between, so a power loss can restore the older one and leave a gap.',
  seed: 2,
  caughtBy: 'recovery',
  needsFaults: true,
}
