import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/survey.ts',
  find: `      if (verdict.type === 'torn') this.cut = verdict.cut
      if (verdict.type !== 'damaged') return null
      if (this.#isSpare(stretch)) return this.#passOver(stretch, verdict.error)
      this.#gap(segment, verdict.error, found)`,
  replace: `      if (verdict.type === 'end') return null
      if (verdict.type === 'damaged') this.#gap(segment, verdict.error, found)
      else this.chain = 'any'`,
  why: 'Recovery returns records after an unfinished one, which leaves a gap in the log.',
  seed: 1,
  caughtBy: 'recovery',
  needsFaults: true,
}
