/** Bugs in Raft's replication and commitment. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'acks-its-whole-log': {
    file: 'consensus/raft/follower-append.ts',
    find: 'acceptance(s, m, Math.max(lastNew, s.commitIndex))',
    replace: 'acceptance(s, m, Log.lastIndex(s.log))',
    why: "A follower acknowledges its whole log instead of the part that matches the leader's message, so wrong entries count as replicated.",
    caughtBy: { mode: 'raft', world: 'raft/split' },
  },
  'append-keeps-a-conflict': {
    file: 'consensus/raft/follower-append.ts',
    find: '(entry) => entry.index > s.commitIndex && !Log.hasEntry(s.log, entry),',
    replace: '(entry) => entry.index > Log.lastIndex(s.log),',
    why: "A follower keeps entries that conflict with the leader's and appends the new ones after them, so logs differ.",
    caughtBy: { mode: 'raft', world: 'raft/split' },
  },
  'append-truncates-without-a-conflict': {
    file: 'consensus/raft/follower-append.ts',
    find: '(entry) => entry.index > s.commitIndex && !Log.hasEntry(s.log, entry),',
    replace: '(entry) => entry.index > s.commitIndex,',
    why: 'An old, shorter AppendEntries truncates entries that were acknowledged since, which loses committed entries (as in async-raft).',
    caughtBy: { mode: 'raft', world: 'raft/entry' },
  },
  'commit-beyond-the-last-new-entry': {
    file: 'consensus/raft/follower-append.ts',
    find: `const lastNew = m.prev.index + m.entries.length
  commitTo(s, Math.min(m.leaderCommit, lastNew), out)`,
    replace: `const lastNew = m.prev.index + m.entries.length
  commitTo(s, Math.min(m.leaderCommit, Log.lastIndex(s.log)), out)`,
    why: 'A follower commits up to leaderCommit beyond the entries of the message, and so entries that the leader may not have (WRaft 118.2).',
    caughtBy: { mode: 'raft', world: 'raft/split' },
  },
  'commit-index-follows-the-leader-down': {
    file: 'consensus/raft/commitment.ts',
    find: `  if (index <= s.commitIndex) return
  assert(index <= Log.lastIndex(s.log)`,
    replace: `  if (index === s.commitIndex) return
  assert(index <= Log.lastIndex(s.log)`,
    why: "A lower leaderCommit of a new leader lowers a follower's commitIndex, which must never decrease (PySyncObj 166).",
    caughtBy: { mode: 'raft' },
  },
  'commit-stops-at-an-old-term': {
    file: 'consensus/raft/commitment.ts',
    find: 'if (index <= s.commitIndex || Log.termAt(s.log, index) !== s.term) return',
    replace:
      'if (index <= s.commitIndex || Log.termAt(s.log, s.commitIndex + 1) !== s.term) return',
    why: 'A leader commits nothing while the next uncommitted entry is of an older term, so it makes no progress (RaftOS 30).',
    caughtBy: { mode: 'raft' },
  },
  'commits-by-counting-an-old-term': {
    file: 'consensus/raft/commitment.ts',
    find: 'if (index <= s.commitIndex || Log.termAt(s.log, index) !== s.term) return',
    replace: 'if (index <= s.commitIndex) return',
    why: 'A leader commits an entry of an older term by counting its replicas, although a later leader may overwrite it (Figure 8; PySyncObj 169).',
    caughtBy: { mode: 'raft', world: 'raft/figure-8' },
  },
  'empty-append-truncates': {
    file: 'consensus/raft/follower-append.ts',
    find: `  appendFromLeader(s, m, out)
`,
    replace: `  if (m.entries.length === 0 && m.prev.index >= s.commitIndex) {
    Log.truncate(s.log, m.prev.index)
    s.durableIndex = Math.min(s.durableIndex, m.prev.index)
  }
  appendFromLeader(s, m, out)
`,
    why: "A late heartbeat truncates a follower's log where it ended when the heartbeat was sent (RaftOS 25).",
    caughtBy: { mode: 'raft', world: 'raft/entry' },
  },
  'expiry-by-the-local-clock': {
    file: 'consensus/raft/commitment.ts',
    find: `    out.apply(entries)
`,
    replace: `    out.apply(entries.map((entry) => ({ ...entry, time: s.now })))
`,
    why: 'Each node expires sessions by its own clock instead of the agreed time, so their states differ (in etcd a stale leader could revoke leases).',
    caughtBy: { mode: 'raft' },
  },
  'hole-acknowledged': {
    file: 'consensus/raft/follower-append.ts',
    find: 'if (!known || m.prev.index >= Log.firstMissing(s.log) || s.log.lostBase !== null) {',
    replace: 'if (!known) {',
    why: 'A node with a damaged log acknowledges entries that it has lost, so a committed entry has fewer copies than counted.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: { file: 'consensus/healing.test.ts', title: 'behind the first hole is rejected' },
    },
  },
  'hole-filled-by-index': {
    file: 'consensus/raft/log.ts',
    find: 'return entries.filter((entry) => hasEntry(log, entry) && isHole(log, entry.index))',
    replace: 'return entries.filter((entry) => isHole(log, entry.index))',
    why: 'A lost entry is replaced by any entry with the same index, also one of another term, so logs differ.',
    caughtBy: {
      test: {
        file: 'consensus/healing.test.ts',
        title: 'an entry of another term, or without a hole at its index, restores nothing',
      },
    },
  },
  'late-ack-of-an-earlier-start': {
    file: 'consensus/raft/leader-replication.ts',
    find: 'if (m.round < p.sessionRound) {',
    replace: 'if (m.round < 0) {',
    why: 'A late acknowledgement of a peer from before its restart still counts, although the peer may have lost the entries.',
    caughtBy: { mode: 'raft' },
  },
  'leader-counts-itself-before-the-disk': {
    file: 'consensus/raft/commitment.ts',
    find: 'id === s.id ? s.durableIndex :',
    replace: 'id === s.id ? Log.lastIndex(s.log) :',
    why: 'A leader counts its own copy of an entry before it is on disk, so a power loss can remove committed entries (etcd 14370).',
    caughtBy: { mode: 'raft', world: 'raft/entry' },
  },
  'leader-proposes-while-it-hands-over': {
    file: 'consensus/raft/proposals.ts',
    find: `if (s.role.type === 'leader' && transfer === null) {`,
    replace: `if (s.role.type === 'leader') {`,
    why: 'Requests are rejected as Overloaded during a transfer of leadership, although the next leader could execute them.',
    caughtBy: {
      test: {
        file: 'consensus/paper-reads.test.ts',
        title:
          'the leader accepts no proposals during a transfer, and gives it up after an election timeout',
      },
    },
  },
  'log-compared-by-length': {
    file: 'consensus/raft/log.ts',
    find: `if (candidate.term !== mine.term) return candidate.term > mine.term
`,
    replace: '',
    why: 'Votes compare only the length of logs and not the last term, so a node without committed entries can be elected.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: {
        file: 'consensus/paper-election.test.ts',
        title: 'a log that is at least as up to date',
      },
    },
  },
  'log-compared-by-term': {
    file: 'consensus/raft/log.ts',
    find: 'return candidate.index >= mine.index',
    replace: 'return true',
    why: 'Votes compare only the last term and not the length of logs, so a node without committed entries can be elected.',
    caughtBy: { mode: 'raft' },
  },
  'lost-appends-never-sent-again': {
    file: 'consensus/raft/leader-replication.ts',
    find: `  sendEntries(s, to, p, [], out)
`,
    replace: `  out.send(to, appendOf(s, p, { index: 0, term: 0 }, []))
`,
    why: "Heartbeats do not check the follower's log, so the loss of a whole window of messages is never noticed.",
    caughtBy: {
      mode: 'raft',
      test: {
        file: 'consensus/paper-replication.test.ts',
        title: 'all unacknowledged messages were lost',
      },
    },
  },
  'match-kept-over-a-restart': {
    file: 'consensus/raft/leader-replication.ts',
    find: `  if (p.incarnation !== null && p.incarnation !== m.incarnation)
    return beginSession(s, from, m.incarnation, out)
`,
    replace: '',
    why: "Acknowledgements of a peer still count after its restart, although it may have lost the entries (see openraft's replication sessions).",
    caughtBy: { mode: 'raft' },
  },
  'matched-when-sent': {
    file: 'consensus/raft/leader-replication.ts',
    find: 'Progress.recordSent(p, present(entries.at(-1)).index, bytes)',
    replace: `Progress.recordSent(p, present(entries.at(-1)).index, bytes)
    p.matchIndex = p.nextIndex - 1`,
    why: 'Entries count as replicated when they are sent, so a committed entry can be lost (CCF 5674).',
    caughtBy: { mode: 'raft' },
  },
  'new-leader-takes-followers-for-equal': {
    file: 'consensus/raft/progress.ts',
    find: `matchIndex: 0,
    nextIndex,`,
    replace: `matchIndex: nextIndex - 1,
    nextIndex,`,
    why: 'A new leader counts its whole log as replicated before any follower has answered, and commits entries too early.',
    caughtBy: { mode: 'raft' },
  },
  'previous-term-not-compared': {
    file: 'consensus/raft/follower-append.ts',
    find: 'm.prev.index < s.commitIndex || Log.hasEntry(s.log, m.prev)',
    replace: 'm.prev.index <= Log.lastIndex(s.log)',
    why: 'A follower compares the previous entry by index only and not by term, so logs that do not match are joined.',
    caughtBy: {
      mode: 'raft',

      test: {
        file: 'consensus/paper-replication.test.ts',
        title: 'whose predecessor it does not have',
      },
      world: 'raft/split',
    },
  },
  'rejection-below-commit-ignored': {
    file: 'consensus/raft/leader-replication.ts',
    find: 'm.rejected <= p.matchIndex ||',
    replace: 'm.rejected <= s.commitIndex ||',
    why: 'A leader ignores rejections below its commitIndex, so it never finds the matching entry of a follower that is further behind.',
    caughtBy: { mode: 'raft' },
  },
  'second-restart-of-a-peer-unnoticed': {
    file: 'consensus/raft/leader-replication.ts',
    find: 'if (p.incarnation !== null && p.incarnation !== m.incarnation)',
    replace:
      'if (p.incarnation !== null && p.incarnation !== m.incarnation && p.sessionRound === 0)',
    why: 'A leader notices only the first restart of a follower, and counts acknowledgements of an earlier start after the second.',
    caughtBy: {
      test: { file: 'consensus/peer-progress.test.ts', title: 'after a second restart' },
    },
  },
  'stale-ack-lowers-match': {
    file: 'consensus/raft/progress.ts',
    find: `  if (index <= p.matchIndex) return false
  p.matchIndex = index`,
    replace: `  if (index === p.matchIndex) return false
  p.matchIndex = index`,
    why: 'An old acknowledgement lowers matchIndex, which must never decrease (RaftOS 26).',
    caughtBy: { mode: 'raft' },
  },
  'sync-vouches-for-rewritten-entries': {
    file: 'consensus/raft/follower-append.ts',
    find: `    s.durableIndex = Math.min(s.durableIndex, first.index - 1)
`,
    replace: '',
    why: 'Entries that replace others count as on disk because the replaced ones were (the ABA problem of asynchronous log writes).',
    caughtBy: { mode: 'raft', world: 'raft/figure-8' },
  },
  'sync-vouches-for-the-whole-log': {
    file: 'consensus/raft/commitment.ts',
    find: `  s.durableIndex = index
`,
    replace: `  s.durableIndex = end
`,
    why: 'A completed sync confirms the whole log, including entries that were appended after it had begun.',
    caughtBy: { mode: 'raft' },
  },
  'uncommitted-bytes-never-given-back': {
    file: 'consensus/raft/commitment.ts',
    find: `        s.role.uncommitted.bytes -= entry.sizeBytes
`,
    replace: '',
    why: 'Committed entries still count as uncommitted, so after 64 MiB a leader rejects all writes.',
    caughtBy: {
      mode: 'raft-small',
      rare: true,
      test: {
        file: 'consensus/paper-replication.test.ts',
        title: 'the bytes that are appended and not committed',
      },
    },
  },
  'vote-without-log-comparison': {
    file: 'consensus/raft/log.ts',
    find: `  if (candidate.term !== mine.term) return candidate.term > mine.term
  return candidate.index >= mine.index
`,
    replace: `  return candidate.index >= 0 && mine.index >= 0
`,
    why: 'Voters do not compare logs, so a candidate without committed entries can win and overwrite them.',
    caughtBy: { mode: 'raft', world: 'raft/entry' },
  },
  'window-bytes-never-given-back': {
    file: 'consensus/raft/progress.ts',
    find: `    p.inflightBytes -= message.bytes
`,
    replace: '',
    why: "Acknowledged entries still count towards the size of a follower's window, so in the end it gets no more entries.",
    caughtBy: { mode: 'raft-small' },
  },
}
