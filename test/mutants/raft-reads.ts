/** Bugs in Raft's reads. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'forwarded-read-does-not-wait': {
    file: 'consensus/raft/reads.ts',
    find: 'if (read.index === null || read.index > s.lastApplied) waiting.push(read)',
    replace: 'if (read.index === null) waiting.push(read)',
    why: 'A follower answers a read before it has applied entries up to the index from the leader, and so returns old data.',
    caughtBy: { mode: 'raft' },
  },
  'members-new-majority-confirms-reads': {
    file: 'consensus/raft/reads.ts',
    find: "if (voteResult(configurationOf(s), heard) !== 'won') return",
    replace:
      "if (voteResult({ ...configurationOf(s), votersOutgoing: [] }, heard) !== 'won') return",
    why: 'In a joint configuration the new majority alone confirms a read, so a leader that the old one has replaced returns old data.',
    caughtBy: { test: { file: 'consensus/scenario.test.ts', title: 'joint-read.txt' } },
  },
  'members-new-majority-reads-alone': {
    file: 'consensus/raft/reads.ts',
    find: "if (voteResult(configurationOf(s), heard) !== 'won') return",
    replace:
      "if (voteResult({ ...configurationOf(s), votersOutgoing: [] }, heard) !== 'won') return",
    why: 'In a joint configuration the new majority confirms a read alone, which returns old data if the old majority has elected another leader.',
    caughtBy: { test: { file: 'consensus/membership.test.ts', title: 'a round of reads needs' } },
  },
  'read-answer-of-an-earlier-start': {
    file: 'consensus/raft/reads.ts',
    find: 'one.id.number === m.id.number && one.id.incarnation === m.id.incarnation',
    replace: 'one.id.number === m.id.number',
    why: 'The reply to a forwarded read is matched without the incarnation of the node, so an old reply answers a new read (etcd 21375).',
    caughtBy: {
      test: {
        file: 'consensus/paper-reads.test.ts',
        title: 'a reply to an earlier incarnation of this node does not count',
      },
    },
  },
  'read-before-the-first-commit': {
    file: 'consensus/raft/reads.ts',
    find: `  if (!hasCommittedInTerm(s)) return
`,
    replace: '',
    why: 'A new leader answers reads before it has committed an entry of its own term, and so may return old data.',
    caughtBy: { mode: 'raft' },
  },
  'read-by-a-recent-heartbeat': {
    file: 'consensus/raft/reads.ts',
    find: '(progress.get(id)?.round ?? 0) >= confirming.round ? true',
    replace: 'progress.get(id)?.recentActive === true ? true',
    why: 'A recent reply of a follower confirms a read instead of one to a later round, so a deposed leader can return old data.',
    caughtBy: {
      mode: 'raft',
      test: {
        file: 'consensus/paper-reads.test.ts',
        title: 'a round that was sent after the read arrived',
      },
    },
  },
  'read-index-below-the-commit-is-accepted': {
    file: 'consensus/raft/reads.ts',
    find: 'm.index < read.commitIndex',
    replace: 'm.index < 0',
    why: 'A member answers linearizable reads from writes that its cluster has lost with a rolled back volume.',
    caughtBy: { test: { file: 'consensus/committed-conflicts.test.ts', title: 'if it is below' } },
  },
  'read-index-is-compared-with-a-later-commit': {
    file: 'consensus/raft/reads.ts',
    find: 'm.index < read.commitIndex',
    replace: 'm.index < s.commitIndex',
    why: 'A sound follower stops because a commit has overtaken the reply to its read.',
    caughtBy: { mode: 'raft', world: 'raft/read' },
  },
  'read-joins-the-round-under-way': {
    file: 'consensus/raft/reads.ts',
    find: 's.role.queued.push(read)',
    replace: ';(s.role.confirming?.reads ?? s.role.queued).push(read)',
    why: 'A read is confirmed by a round of heartbeats that was sent before it arrived, and can return old data after a pause (etcd 20418).',
    caughtBy: { mode: 'raft' },
  },
  'short-read-before-the-first-commit': {
    file: 'consensus/raft/reads.ts',
    find: '!hasCommittedInTerm(s) || ',
    replace: '',
    why: "A new leader answers a follower's read at once with a commit index that is lower than its predecessor's.",
    caughtBy: { mode: 'raft', world: 'raft/read' },
  },
  'short-read-of-a-learner': {
    file: 'consensus/raft/reads.ts',
    find: "voteResult(configurationOf(s), (id) => id === s.id || id === sender) === 'won'",
    replace: 'sender !== s.id && configurationOf(s).voters.length <= 3',
    why: "A learner's request confirms the leader, although the voters may have elected another one.",
    caughtBy: {
      world: 'raft/read-learner',
      test: { file: 'consensus/paper-reads.test.ts', title: 'a learner of three voters' },
    },
  },
  'short-read-of-the-new-majority': {
    file: 'consensus/raft/reads.ts',
    find: 'voteResult(configurationOf(s), (id) => id === s.id',
    replace: 'voteResult({ ...configurationOf(s), votersOutgoing: [] }, (id) => id === s.id',
    why: "In a joint configuration a new voter's request confirms the leader, although the old voters may have elected another one.",
    caughtBy: {
      world: 'raft/read-joint',
      test: { file: 'consensus/paper-reads.test.ts', title: 'only a new voter' },
    },
  },
  'short-read-without-a-quorum': {
    file: 'consensus/raft/reads.ts',
    find: ' || !isQuorumWith(s, from)',
    replace: '',
    why: 'A deposed leader of five voters answers the read of its last follower, which returns old data.',
    caughtBy: {
      world: 'raft/read-learner',
      test: { file: 'consensus/paper-reads.test.ts', title: 'one of five voters' },
    },
  },
  'read-without-a-quorum': {
    file: 'consensus/raft/reads.ts',
    find: `  if (voteResult(configurationOf(s), heard) !== 'won') return
`,
    replace: `  if (heard(s.id) !== true) return
`,
    why: 'A leader answers reads without confirmation by a majority, so a deposed leader returns old data.',
    caughtBy: { mode: 'raft' },
  },
}
