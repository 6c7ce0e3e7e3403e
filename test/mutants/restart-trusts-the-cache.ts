import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'wal/open.ts',
  find: 'writeAll(file, from, concat([bytes.subarray(from, last.end), closing]), (unwritten) => {',
  replace: 'writeAll(file, last.end, closing, (unwritten) => {',
  why: 'A start after a failed sync relies on cached pages, which its own sync does not write again, so a power loss removes them (PostgreSQL, 2018).',
  seed: 4,
  caughtBy: 'durable-batch',
  needsFaults: true,
}
