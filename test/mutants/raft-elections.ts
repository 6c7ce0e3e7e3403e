/** Bugs in Raft's elections and terms. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'ack-before-the-disk': {
    file: 'consensus/raft/messages.ts',
    find: "AppendEntriesReply: 'durable',",
    replace: "AppendEntriesReply: 'none',",
    why: 'A follower acknowledges entries before they are on its disk, so a power loss can remove committed entries.',
    caughtBy: { mode: 'raft', world: 'raft/entry' },
  },
  'campaigns-with-holes': {
    file: 'consensus/raft/election.ts',
    find: 'return mayStillBeVoter(s) && isWhole(s.log)',
    replace: 'return mayStillBeVoter(s)',
    why: 'A node that lost entries of its log campaigns, and as leader cannot send them.',
    caughtBy: { mode: 'raft' },
  },
  'election-timeout-not-random': {
    file: 'consensus/raft/state.ts',
    find: 'nextInt(s.random, electionWait, 2 * electionWait - 1)',
    replace: 'electionWait',
    why: 'All nodes have the same election timeout, so they split their votes again and again.',
    caughtBy: {
      test: {
        file: 'consensus/paper-election.test.ts',
        title: 'each election timeout is random within [T, 2T)',
      },
    },
  },
  'first-wait-for-ever': {
    file: 'consensus/raft/election.ts',
    find: '  if (leader !== null) s.electionWait = s.options.electionTicks\n',
    replace: '',
    why: 'A node keeps its short first election timeout after it has heard from a leader, so a single late heartbeat causes an election.',
    caughtBy: {
      test: {
        file: 'consensus/paper-election.test.ts',
        title: 'the wait is T after the node has heard from a leader or voted for another node',
      },
    },
  },
  'heartbeat-each-tick': {
    file: 'consensus/raft/step.ts',
    find: 'leader.heartbeatElapsed >= s.options.heartbeatTicks',
    replace: 'leader.heartbeatElapsed >= 1',
    why: 'A leader sends heartbeats at every tick instead of at the configured interval.',
    caughtBy: { mode: 'raft-small' },
  },
  'higher-term-in-a-reply-ignored': {
    file: 'consensus/raft/step.ts',
    find: '  // Do not adopt the term of a pre-vote or its grant, because that term has not begun.',
    replace: `  if (m.type === 'AppendEntriesReply') return false
`,
    why: 'A leader ignores a higher term in a reply, so a follower in a later term never takes part again.',
    caughtBy: {
      test: {
        file: 'consensus/paper-election.test.ts',
        title: 'a leader that receives AppendEntriesReply with a higher term',
      },
    },
  },
  'leader-without-quorum-leads-on': {
    file: 'consensus/raft/step.ts',
    find: 'if (!quorumActive(s, leader)) {',
    replace: 'if (!quorumActive(s, leader) && s.term < 0) {',
    why: 'A leader without contact to a majority never steps down, so its clients wait in vain.',
    caughtBy: { mode: 'raft' },
  },
  'log-compared-in-the-pre-vote-only': {
    file: 'consensus/raft/election.ts',
    find: `const voteGranted = hasVote(s) && free && isUpToDate(m.lastLog, lastEntry(s.log))
  if (voteGranted) {`,
    replace: `const voteGranted = hasVote(s) && free
  if (voteGranted) {`,
    why: 'RequestVote does not compare logs after a pre-vote has, although the voters may have received entries since.',
    caughtBy: {
      test: {
        file: 'consensus/paper-election.test.ts',
        title: 'voter with terms 1,3, candidate with 3@2',
      },
      world: 'raft/entry',
    },
  },
  'lower-term-append-not-answered': {
    file: 'consensus/raft/step.ts',
    find: `    case 'AppendEntries':
      return out.send(from, {
        type: 'AppendEntriesReply',
        term: s.term,
        round: 0,
        incarnation: s.incarnation,
        accepted: false,
        rejected: m.prev.index,
        hint: { index: 0, term: 0 },
      })`,
    replace: `    case 'AppendEntries':
      return`,
    why: 'A follower in a later term does not answer its leader, which then never adopts the term, so the follower stays behind.',
    caughtBy: {
      test: {
        file: 'consensus/paper-election.test.ts',
        title:
          'a node with a higher term than its leader makes the leader step down, so that it can take part again',
      },
    },
  },
  'members-empty-log-has-no-vote': {
    file: 'consensus/raft/election.ts',
    find: 'voters.length > 0 || addedAt(s.id) > 1',
    replace: 'voters.length > 0',
    why: 'A new voter that lost its unsynced log does not vote, so a cluster that needs its vote elects no leader.',
    caughtBy: {
      test: { file: 'consensus/member-changes.test.ts', title: 'votes although its log is empty' },
    },
  },
  'members-new-majority-keeps-a-leader': {
    file: 'consensus/raft/step.ts',
    find: 'const result = voteResult(configurationOf(s), active)',
    replace: 'const result = voteResult({ ...configurationOf(s), votersOutgoing: [] }, active)',
    why: 'In a joint configuration a leader without the old majority continues to lead, so its clients wait although the others could elect a leader.',
    caughtBy: { test: { file: 'consensus/membership.test.ts', title: 'a leader needs' } },
  },
  'members-removed-campaigns': {
    file: 'consensus/raft/election.ts',
    find: 'i >= committed && isVoter',
    replace: 'i >= 0 && isVoter',
    why: 'A removed member keeps campaigning while its log contains an older configuration with it, and disturbs the cluster.',
    caughtBy: { test: { file: 'consensus/member-changes.test.ts', title: 'never campaigns' } },
  },
  'members-removed-leader-not-elected': {
    file: 'consensus/raft/election.ts',
    find: 'return mayStillBeVoter(s) &&',
    replace: 'return isVoter(configurationOf(s), s.id) &&',
    why: 'A removed voter does not campaign although only it has the entry that removes it, so no leader can be elected (thesis §4.2.2).',
    caughtBy: {
      test: {
        file: 'consensus/member-changes.test.ts',
        title: 'leads again if only it has the entry of its removal',
      },
    },
  },
  'new-leader-takes-its-own-clock': {
    file: 'consensus/raft/election.ts',
    find: 'const base = newLeaderTime(s)',
    replace: 'const base = Math.max(newLeaderTime(s), s.now)',
    why: 'A new leader continues with its own clock instead of the agreed time, so all leases can expire at once.',
    caughtBy: { mode: 'raft' },
  },
  'no-empty-entry-in-a-new-term': {
    file: 'consensus/raft/election.ts',
    find: `  appendAsLeader(s, [], out)
`,
    replace: '',
    why: 'A new leader appends no entry of its own term, so older entries are not committed until a client writes.',
    caughtBy: { mode: 'raft' },
  },
  'pre-vote-ignores-a-living-leader': {
    file: 'consensus/raft/step.ts',
    find: 'if (asksForVote && Election.leaderIsAlive(s)) {',
    replace: 'if (m.term < 0 && asksForVote) {',
    why: 'Nodes that hear from a leader still grant votes, so a node that lost contact deposes a working leader.',
    caughtBy: { mode: 'raft' },
  },
  'pre-vote-raises-the-term': {
    file: 'consensus/raft/step.ts',
    find: "if (m.type === 'PreVote' || (m.type === 'PreVoteReply' && m.voteGranted)) return true",
    replace: "if (m.type === 'PreVoteReply' && m.voteGranted) return true",
    why: 'A pre-vote makes its receiver adopt the term, so a node that was cut off still deposes the leader.',
    caughtBy: { mode: 'raft' },
  },
  'restart-adopts-a-snapshot-not-restored': {
    file: 'consensus/raft/index.ts',
    find: `    if (state.log.snapshot !== null) out.restore(state.log.snapshot)
`,
    replace: '',
    why: 'A restarted node continues from the index of its snapshot without loading it, so its state is empty (rqlite 2747).',
    caughtBy: { mode: 'raft' },
  },
  'state-record-without-the-vote': {
    file: 'consensus/raft/index.ts',
    find: `    const { term, votedFor, log } = this.state
    return { type: 'State', term, votedFor, snapshot: log.snapshot }`,
    replace: `    const { term, log } = this.state
    return { type: 'State', term, votedFor: null, snapshot: log.snapshot }`,
    why: 'The State record of a new segment does not contain the vote, which is lost with the older segments.',
    caughtBy: { mode: 'raft' },
  },
  'term-not-persisted': {
    file: 'consensus/raft/election.ts',
    find: 'if (term > s.term) recordTerm(s, term, null, out)',
    replace: `if (term > s.term) {
    s.term = term
    s.votedFor = null
  }`,
    why: 'A node adopts a higher term without writing it, so after a restart it can vote twice in a term.',
    caughtBy: { mode: 'raft', world: 'raft/restarts' },
  },
  'vote-not-persisted': {
    file: 'consensus/raft/election.ts',
    find: 'if (s.votedFor === null) recordTerm(s, s.term, from, out)',
    replace: 's.votedFor = from',
    why: 'A node does not write its vote, so a restart can lead to two leaders in a term (camunda 1068, Nebula 3415).',
    caughtBy: { mode: 'raft', world: 'raft/restarts' },
  },
  'vote-reply-before-the-disk': {
    file: 'consensus/raft/messages.ts',
    find: "RequestVoteReply: 'durable',",
    replace: "RequestVoteReply: 'none',",
    why: 'A vote is sent before it is on disk, so after a power loss the node can vote again in the same term.',
    caughtBy: { mode: 'raft', world: 'raft/restarts' },
  },
  'vote-reply-of-an-older-term': {
    file: 'consensus/raft/step.ts',
    find: 'if (m.term < s.term) return answerLowerTerm(s, from, m, out)',
    replace: `if (m.term < s.term && m.type === 'RequestVoteReply')
    return Election.onRequestVoteReply(s, from, { ...m, term: s.term }, out)
  if (m.term < s.term) return answerLowerTerm(s, from, m, out)`,
    why: 'A vote from an earlier term counts in the current one, so there can be two leaders in a term (Xraft 33).',
    caughtBy: { mode: 'raft', world: 'raft/elections' },
  },
  'vote-request-before-own-vote-is-durable': {
    file: 'consensus/raft/messages.ts',
    find: "RequestVote: 'durable',",
    replace: "RequestVote: 'none',",
    why: 'A candidate asks for votes before its own vote is on disk, and after a power loss can vote for another candidate in that term.',
    caughtBy: { mode: 'raft', world: 'raft/restarts' },
  },
  'votes-counted-not-voters': {
    file: 'consensus/raft/election.ts',
    find: `  if (!votes.has(from)) votes.set(from, granted)
}

function tally(s: State, votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  return voteResult(configurationOf(s), (id) => votes.get(id))`,
    replace: `  votes.set(votes.has(from) ? \`\${from} again \${votes.size}\` : from, granted)
}

function tally(s: State, votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  const granted = [...votes.values()].filter((vote) => vote).length
  if (2 * granted > configurationOf(s).voters.length) return 'won'
  return voteResult(configurationOf(s), (id) => votes.get(id))`,
    why: 'A candidate counts votes instead of voters, so a duplicated message counts twice (liferaft).',
    caughtBy: { mode: 'raft' },
  },
  'votes-twice-in-a-term': {
    file: 'consensus/raft/election.ts',
    find: 'const free = s.votedFor === from || (s.votedFor === null && leaderOf(s) === null)',
    replace: 'const free = true',
    why: 'A node votes for every candidate of a term, so there can be two leaders.',
    caughtBy: { mode: 'raft', world: 'raft/repeats' },
  },
}
