import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-etcd-small',
  file: 'machine/kv/kv-machine.ts',
  find: '    return first === null ? null : Math.max(first.deadline, this.#time)',
  replace: '    return first === null || first.deadline <= this.#time ? null : first.deadline',
  why: 'Leases beyond the number that one entry expires wait for the next command, in an idle cluster indefinitely.',
  seed: 2,
  caughtBy: 'liveness',
  needsFaults: false,
}
