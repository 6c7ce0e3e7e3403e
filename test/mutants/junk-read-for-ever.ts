import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'driver/inbox.ts',
  find: '    return (this.#counts.get(peer) ?? 0) >= this.#max\n',
  replace: '    return (this.#counts.get(peer) ?? 0) < 0\n',
  why: 'A replica that keeps sending invalid signatures is never ignored, so verifying them takes all the time of the others.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
}
