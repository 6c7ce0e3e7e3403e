/** Bugs in elections after a closed connection, and in hand-overs. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'any-closed-connection-deposes': {
    file: 'consensus/raft/failover.ts',
    find: ' || !peers.includes(leader)',
    replace: '',
    why: 'A follower gives its leader up when the connection of any peer closes.',
    caughtBy: { mode: 'raft' },
  },
  'every-alarm-counts': {
    file: 'consensus/raft/failover.ts',
    find: 'if (s.failover !== undefined) {',
    replace: 'if (isFailingOver(s)) {',
    why: 'A proxy that keeps resetting connections deposes each leader at once.',
    caughtBy: { mode: 'raft' },
  },
  'alarm-skips-the-pre-vote': {
    file: 'consensus/raft/election.ts',
    find: "if (tally(s, s.role.votes) === 'won') {",
    replace: "if (isFailingOver(s) || tally(s, s.role.votes) === 'won') {",
    why: 'One closed connection begins a term, although a majority hears the leader.',
    caughtBy: { mode: 'raft' },
  },
  'turn-outlives-a-false-alarm': {
    file: 'consensus/raft/failover.ts',
    find: '  failover.isOver = true\n  failover.turnAt = null\n',
    replace: '  failover.isOver = true\n',
    why: 'A follower that hears its leader again still asks for pre-votes at its turn.',
    caughtBy: { mode: 'raft' },
  },
  'pre-votes-of-false-alarms-add-up': {
    file: 'consensus/raft/failover.ts',
    find: 'of failover.granted)',
    replace: 'of failover.granted.slice(0, 0))',
    why: 'Connections that are reset one after the other depose a leader that a majority always hears.',
    caughtBy: { test: { file: 'consensus/scenario.test.ts', title: 'false-alarms.txt' } },
  },
  'crossing-pre-votes-both-go-on': {
    file: 'consensus/raft/failover.ts',
    find: "'pre-candidate' && precedes",
    replace: "'pre-candidate' && false",
    why: 'Two followers of a crashed leader split their votes, and wait for an election timeout.',
    caughtBy: { test: { file: 'consensus/scenario.test.ts', title: 'crossing-pre-votes.txt' } },
  },
  'reads-wait-for-a-heartbeat': {
    file: 'consensus/raft/step.ts',
    find: 'if (isNewLeader) Reads',
    replace: 'if (false) Reads',
    why: 'Forwarded reads reach a new leader only when their timer fires.',
    caughtBy: {
      test: {
        file: 'sim/failover.test.ts',
        title: 'answer forwarded writes and reads within a tick',
      },
    },
  },
  'closing-overtakes-messages': {
    file: 'replica/driver/driver.ts',
    find: '!this.#inbox.hasFrom(peer)',
    replace: 'true',
    why: 'The last message of a crashed leader is read after the closing, and ends the failover.',
    caughtBy: { test: { file: 'driver/driver.test.ts', title: 'is reported with an early tick' } },
  },
  'idle-node-sleeps-through-its-turn': {
    file: 'replica/replica.ts',
    find: 'this.delays.dueAt > Math',
    replace: '0 > Math',
    why: 'An idle follower takes its turn in a failover up to a heartbeat interval late.',
    caughtBy: {
      test: { file: 'sim/failover.test.ts', title: 'takes its turn if the first is down' },
    },
  },
  'silence-has-no-turns': {
    file: 'consensus/raft/failover.ts',
    find: 'if (s.electionElapsed === s.options.electionTicks) onSilence(s)',
    replace: 'if (s.electionElapsed < 0) onSilence(s)',
    why: 'The followers of a frozen leader wait for a random time beyond the election timeout.',
    caughtBy: { test: { file: 'sim/failover.test.ts', title: 'is elected at T' } },
  },
  'answered-probe-goes-on': {
    file: 'rpc/communicator/machine-probe.ts',
    find: 'this.measured(performance.now() - since)\n      this.#end(probe, probe.pauseMs)',
    replace: 'this.measured(performance.now() - since)',
    why: 'A leader is deposed for a short pause of its process, although its machine answers.',
    caughtBy: {
      test: { file: 'self-test/nodes/lost-machine.test.ts', title: 'through pauses of T less' },
    },
  },
  'probe-ignores-the-round-trip': {
    file: 'rpc/communicator/machine-probe.ts',
    find: 'Math.max(waitMsMin / STEPS, this.#roundTrips[0]?.ms ?? 0)',
    replace: 'waitMsMin / STEPS',
    why: 'A distant leader is deposed for a short pause of its process, as the answer of its machine comes too late.',
    caughtBy: {
      test: { file: 'self-test/nodes/lost-machine.test.ts', title: 'through pauses of T less' },
    },
  },
  'probe-ignores-arriving-bytes': {
    file: 'rpc/http2/session.ts',
    find: 'this.receivedBytes += bytes.length',
    replace: '',
    why: 'A leader is given up while a large message of it arrives over a congested link.',
    caughtBy: {
      test: { file: 'self-test/nodes/lost-machine.test.ts', title: 'a large message arrives' },
    },
  },
  'equal-priorities-swing': {
    file: 'replica/leader-transfer-policy.ts',
    find: 'priority > this.#priority',
    replace: 'priority >= this.#priority',
    why: 'Members of equal priority pass the lead back and forth.',
    caughtBy: { mode: 'raft' },
  },
  'slow-leader-returns': {
    file: 'replica/leader-transfer-policy.ts',
    find: ' && this.#quietPeriods >= 0',
    replace: '',
    why: 'A preferred member that is slow only as a leader gets the lead back again and again.',
    caughtBy: {
      test: { file: 'sim/failover.test.ts', title: 'its priority does not bring the lead back' },
    },
  },
  'slow-members-offer-to-lead': {
    file: 'replica/leader-transfer-policy.ts',
    find: ' && !this.#wasOften(UNHEALTHY)',
    replace: '',
    why: 'The lead moves on although all members are slow.',
    caughtBy: {
      test: { file: 'sim/failover.test.ts', title: 'stays if all event loops are slow' },
    },
  },
}
