import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'driver/driver.ts',
  find: 'const shown = Math.max(last.shown, appliedIndex)',
  replace: 'const shown = last.shown',
  why: 'A node does not record how far it has served its state, so after a restart it can serve an older one.',
  seed: 20,
  caughtBy: 'shown-state',
  needsFaults: true,
}
