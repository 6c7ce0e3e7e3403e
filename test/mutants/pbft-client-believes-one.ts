import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'client/core/pbft-step.ts',
  find: 'if (same <= c.faultyMax) return',
  replace: 'if (same < 1) return',
  why: 'The client accepts the first reply instead of f+1 that agree, so one faulty replica can deceive it.',
  seed: 25,
  caughtBy: 'exactly-once',
  needsFaults: true,
}
