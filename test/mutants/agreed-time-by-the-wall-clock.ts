import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'replica/replica.ts',
  find: 'consensus.wallClock ? clock.wall() : now',
  replace: 'clock.wall()',
  why: "Over Raft agreed time follows the clock of the leader's machine, so leases expire early when that is set forward.",
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: {
    file: 'node/wall-clock.test.ts',
    test: 'agreed time goes on evenly',
  },
}
