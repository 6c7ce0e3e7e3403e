import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/record.ts',
  find: 'return crc32c(out, seed, at, at + SUM_AT)',
  replace: 'return crc32c(out, salt === seed ? 1 : 0, at, at + SUM_AT)',
  why: 'The checksum of a record does not include its position, so a misdirected write is accepted as valid (TigerBeetle 2711 and 2506).',
  seed: 1,
  caughtBy: 'recovery',
  needsFaults: true,
}
