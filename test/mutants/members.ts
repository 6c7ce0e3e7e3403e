/** Bugs in quorums and changes of the members. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'enabling-read-as-an-opening': {
    file: 'consensus/encoding.ts',
    find: 'if (requests.some((request) => request.enables === true)) w.byte(ENABLES)',
    replace: '',
    why: 'The encoding does not mark requests that enable a feature, so followers execute them as the opening of a session, as 0.1.0 would.',
    caughtBy: { mode: 'raft' },
  },
  'half-is-a-majority': {
    file: 'consensus/quorum.ts',
    find: 'return Math.floor(voters.length / 2) + 1',
    replace: 'return Math.ceil(voters.length / 2)',
    why: 'Half of an even number of voters counts as a majority, so two halves can decide differently.',
    caughtBy: { mode: 'raft' },
  },
  'matches-sorted-as-text': {
    file: 'consensus/quorum.ts',
    find: '.sort((a, b) => b - a)',
    replace: '.sort().reverse()',
    why: 'Match indices are sorted as text, so after 9, 10 and 100 the median is wrong and entries are committed too early.',
    caughtBy: { mode: 'raft' },
  },
  'members-change-before-the-last-is-committed': {
    file: 'consensus/raft/member-changes.ts',
    find: 'configuredAt(s) <= s.commitIndex',
    replace: 's.commitIndex > 0',
    why: 'A leader begins a change of members before the previous configuration is committed, so two majorities may not overlap.',
    caughtBy: {
      mode: 'raft-members',
      test: {
        file: 'consensus/member-changes.test.ts',
        title: 'begins only when the one before is committed',
      },
    },
  },
  'members-id-of-a-truncated-entry': {
    file: 'consensus/ids.ts',
    find: "return [index, term].join('@')",
    replace: "return [index, 1].join('@')",
    why: 'Two members can get the same id if the entry that added the first was truncated.',
    caughtBy: {
      test: {
        file: 'consensus/member-changes.test.ts',
        title: 'has the id of the entry that adds it',
      },
    },
  },
  'members-learner-acknowledges': {
    file: 'consensus/quorum.ts',
    find: '    majorityIndex(configuration.voters, matchOf),',
    replace: '    majorityIndex([...configuration.voters, ...configuration.learners], matchOf),',
    why: 'Acknowledgements of a learner count towards a commit, which needs a majority of voters.',
    caughtBy: {
      mode: 'raft-members',
      test: { file: 'consensus/member-changes.test.ts', title: 'takes the place of another one' },
    },
  },
  'members-learner-votes': {
    file: 'consensus/quorum.ts',
    find: 'const incoming = majorityVote(configuration.voters, voteOf)',
    replace:
      'const incoming = majorityVote([...configuration.voters, ...configuration.learners], voteOf)',
    why: 'The vote of a learner counts in elections, which need a majority of voters.',
    caughtBy: {
      mode: 'raft-members',
      rare: true,
      test: {
        file: 'consensus/member-changes.test.ts',
        title: 'becomes a voter by itself if that was asked for',
      },
    },
  },
  'members-new-majority-commits-alone': {
    file: 'consensus/quorum.ts',
    find: '    majorityIndex(configuration.votersOutgoing, matchOf),',
    replace: '    Number.MAX_SAFE_INTEGER,',
    why: 'In a joint configuration the new majority commits without the old one, so both can decide differently.',
    caughtBy: {
      mode: 'raft-members',
      test: { file: 'consensus/member-changes.test.ts', title: 'needs the old majority' },
    },
  },
  'members-old-majority-commits-alone': {
    file: 'consensus/quorum.ts',
    find: '    majorityIndex(configuration.voters, matchOf),',
    replace:
      '    configuration.votersOutgoing.length > 0 ? Number.MAX_SAFE_INTEGER : majorityIndex(configuration.voters, matchOf),',
    why: 'In a joint configuration the old majority commits without the new one, so both can decide differently.',
    caughtBy: {
      mode: 'raft-members',
      test: { file: 'consensus/member-changes.test.ts', title: 'needs the new majority' },
    },
  },
  'members-old-majority-elects-alone': {
    file: 'consensus/quorum.ts',
    find: 'const incoming = majorityVote(configuration.voters, voteOf)',
    replace:
      "const incoming = configuration.votersOutgoing.length > 0 ? 'won' : majorityVote(configuration.voters, voteOf)",
    why: 'In a joint configuration the old majority elects a leader without the new one, so there can be two leaders.',
    caughtBy: {
      mode: 'raft-members',
      test: {
        file: 'self-test/explore.test.ts',
        title:
          'one in which only the new majority knows of a replaced voter is searched completely',
      },
    },
  },
  'members-promoted-too-early': {
    file: 'consensus/raft/member-changes.ts',
    find: "change.type === 'Promote' && !hasCaughtUp(s, leader, change.id)",
    replace: 's.term < 0',
    why: 'A learner becomes a voter before it has caught up, so commits can wait for it.',
    caughtBy: {
      test: {
        file: 'consensus/member-changes.test.ts',
        title: 'is rejected for a learner that is behind',
      },
    },
  },
  'members-removed-leader-leads-on': {
    file: 'consensus/raft/member-changes.ts',
    find: 'if (isVoter(configuration, s.id)) return promoteNext',
    replace: 'if (s.term > 0) return promoteNext',
    why: 'A leader that was removed does not step down once its removal is committed.',
    caughtBy: {
      test: { file: 'consensus/member-changes.test.ts', title: 'hands over if it leads' },
    },
  },
  'sent-before-it-is-written': {
    file: 'consensus/out.ts',
    find: `    if (gate === 'durable') this.#closeBatch()
`,
    replace: '',
    why: 'A message is passed to the gate before the record that it depends on, so it does not wait for the disk.',
    caughtBy: { mode: 'raft' },
  },
}
