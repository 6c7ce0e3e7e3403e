import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'driver/effects.ts',
  find: `    this.#ports.machine.inOrder(() => {
      if (!this.#stopped) this.#reads.end(id.number, { type: 'Ready' })
    })`,
  replace: "    this.#reads.end(id.number, { type: 'Ready' })",
  why: 'A read is answered before the machine has applied the entries that it must see.',
  seed: 3,
  caughtBy: 'exactly-once',
  needsFaults: true,
}
