import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'client/core/step.ts',
  find: "operation.kind === 'query' || (operation.unknown.length === 0 && operation.attempt === null)",
  replace: "operation.kind === 'query' || operation.attempt === null",
  why: 'A client reports a command as failed at its deadline, although an earlier attempt may still be executed.',
  seed: 1,
  caughtBy: 'linearizable',
  needsFaults: false,
}
