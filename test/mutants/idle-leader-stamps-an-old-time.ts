import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-etcd',
  file: 'driver/driver.ts',
  find: 'if (this.#isQuiet && readClocks !== undefined)',
  replace: 'if (false && readClocks !== undefined)',
  why: 'An idle leader gives an entry the time of its last tick, so a lease ends before its time (happened in 0.2.0).',
  seed: 23,
  caughtBy: 'lease-too-short',
  needsFaults: true,
}
