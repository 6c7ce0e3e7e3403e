import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/record.ts',
  find: `  if (headerSum(segment, offset, place) !== sum) return null
`,
  replace: '',
  why: 'The header of a record is not verified, so a damaged length is accepted.',
  seed: 1,
  caughtBy: 'recovery',
  needsFaults: true,
}
