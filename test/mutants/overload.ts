/** Bugs that take a slow link for one that loses messages, or that let a backlog grow. */
import type { Bugs } from './support/mutant.js'

const NODES = 'self-test/nodes/overload.test.ts'

export const BUGS: Bugs = {
  'forwarded-again-on-a-timer': {
    file: 'replica/driver/forwarding.ts',
    find: 'const delivery = probe(this.#position)',
    replace: "const delivery = 'unknown'",
    why: 'A follower forwards each slow request again, and the leader replicates every copy.',
    caughtBy: { mode: 'raft-overload', test: { file: NODES, title: 'through a follower' } },
  },
  'append-in-transit-is-silence': {
    file: 'consensus/raft/transit.ts',
    find: 'if (term !== s.term) return',
    replace: 'return',
    why: 'One large value on a slow link deposes the leader.',
    caughtBy: {
      mode: 'raft-overload',
      test: { file: NODES, title: 'outlast the election timeout' },
    },
  },
  'batch-in-flight-sent-again': {
    file: 'replica/driver/retransmissions.ts',
    find: 'last === undefined || this.#isDue(to, last)',
    replace: 'true',
    why: 'Each Status makes the primary send again what is still in flight.',
    caughtBy: { mode: 'pbft-overload', test: { file: NODES, title: 'sends each batch once' } },
  },
  'load-never-shed': {
    file: 'replica/driver/admission.ts',
    find: 'if (!this.#isSaturated) return false',
    replace: 'return false',
    why: 'Each request is admitted just before its deadline, and commits just after it.',
    caughtBy: {
      mode: 'raft-overload',
      test: { file: 'driver/admission.test.ts', title: 'keeps its throughput' },
    },
  },
}
