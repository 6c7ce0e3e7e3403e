import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/record.ts',
  find: 'return crc32c(payload) === header.payloadSum ? payload : null',
  replace: 'return payload',
  why: 'The checksum of a record is not verified, so damaged data is read as valid.',
  seed: 4,
  caughtBy: 'recovery',
  needsFaults: true,
}
