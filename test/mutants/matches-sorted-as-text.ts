import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/quorum.ts',
  find: '.sort((a, b) => b - a)',
  replace: '.sort().reverse()',
  why: 'Match indices are sorted as text, so after 9, 10 and 100 the median is wrong and entries are committed too early.',
  seed: 3,
  caughtBy: 'durable-commit',
  needsFaults: true,
}
