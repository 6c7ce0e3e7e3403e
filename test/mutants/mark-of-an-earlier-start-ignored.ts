import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'driver/serving.ts',
  find: 'target: Math.max(recovered, shown),',
  replace: 'target: Math.max(recovered, isOfLastStart ? shown : 0),',
  why: 'After a start that failed, a PBFT replica serves a state older than one that it has served (happened in 0.2.0).',
  seed: 43,
  caughtBy: 'shown-state',
  needsFaults: true,
}
