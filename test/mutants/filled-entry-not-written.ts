import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/repair.ts',
  find: "const batch = out.persist({ type: 'Filled', entries: found })",
  replace: "const batch = out.persist({ type: 'Filled', entries: [] })",
  why: 'Entries restored from a peer are not written to disk, so a restart loses entries that were acknowledged meanwhile.',
  seed: 25,
  caughtBy: 'durable-commit',
  needsFaults: true,
}
