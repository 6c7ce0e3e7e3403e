import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'driver/effects.ts',
  find: `          this.#pending.restored((request) => machine.storedAnswer(request))
`,
  replace: '',
  why: 'Requests whose entries arrive as part of a snapshot are never answered.',
  seed: 3,
  caughtBy: 'restore-answers',
  needsFaults: true,
}
