import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'client/core/step.ts',
  find: '  if (operation.seq === 0) {',
  replace: '  if (operation.seq === 0 || (c.session !== 0 && operation.session !== c.session)) {',
  why: 'A client repeats a command under another session than the first attempt, so it can be executed twice.',
  seed: 6,
  caughtBy: 'codec',
  needsFaults: true,
}
