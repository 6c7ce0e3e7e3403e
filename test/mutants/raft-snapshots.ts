/** Bugs in Raft's snapshots. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'failed-snapshot-never-sent-again': {
    file: 'consensus/raft/snapshot.ts',
    find: 'Progress.becomeProbe(p, Log.snapshotIndex(s.log) + 1)',
    replace: '',
    why: 'A leader does not send a snapshot again after its delivery failed, so the follower never catches up.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: {
        file: 'consensus/paper-snapshot.test.ts',
        title: 'that was not delivered is sent again',
      },
    },
  },
  'log-goes-under-a-travelling-snapshot': {
    file: 'consensus/raft/compaction.ts',
    find: "p.state === 'snapshot' ? sent :",
    replace: "p.state === 'snapshot' ? NOTHING :",
    why: 'The log after a snapshot is deleted while the snapshot is being sent, so under load a follower needs one snapshot after the other.',
    caughtBy: {
      mode: 'raft-small',
      test: { file: 'consensus/compaction.test.ts', title: 'with one slow snapshot' },
    },
  },
  'log-goes-once-the-snapshot-has-arrived': {
    file: 'consensus/raft/compaction.ts',
    find: ': Math.max(p.matchIndex, log.offset.index)',
    replace: ': NOTHING',
    why: 'The log is held only until the snapshot has arrived, so the follower loses the entries that were written meanwhile.',
    caughtBy: {
      mode: 'raft-small',
      test: { file: 'consensus/compaction.test.ts', title: 'with one slow snapshot' },
    },
  },
  'damaged-page-file-not-sent-again': {
    file: 'replica/snapshots/checkpoint-transfer.ts',
    find: 'check([file], true,',
    replace: 'check([file], false,',
    why: 'A follower reports a file of pages as present without reading it, so its new checkpoint is damaged.',
    caughtBy: {
      test: { file: 'replica/checkpoints.test.ts', title: "if the peer's copy is damaged" },
    },
  },
  'lost-snapshot-given-up-at-once': {
    file: 'consensus/raft/repair.ts',
    find: '  if (without) s.repair.absent.set(from, missing)',
    replace: `  if (without && missing === 0) out.note({ rule: RULE, event: 'repair-hopeless' })
  if (without) s.repair.absent.set(from, missing)`,
    why: 'A node without its snapshot gives up when one peer lacks it too, although another has it.',
    caughtBy: { mode: 'raft' },
  },
  'members-configuration-left-out-of-the-snapshot': {
    file: 'consensus/raft/snapshot.ts',
    find: 'configurationAt(s, last.index)?.configuration',
    replace: 's.configurations[0]?.configuration',
    why: 'A snapshot contains an older configuration than the one at its index, so a restored node counts the wrong voters.',
    caughtBy: {
      mode: 'raft-members',
      test: {
        file: 'consensus/member-changes.test.ts',
        title: 'snapshots of the entries after its addition',
      },
    },
  },
  'old-snapshot-over-a-lost-one': {
    file: 'consensus/raft/snapshot.ts',
    find: 'if (s.log.lostBase !== null && snapshot.index < s.log.offset.index)',
    replace: 'if (s.log.lostBase !== null && snapshot.index < 0)',
    why: 'A lost snapshot is replaced by an older one, which drops acknowledged entries after it.',
    caughtBy: {
      test: {
        file: 'consensus/healing.test.ts',
        title: 'is rejected below a lost one, as later entries were acknowledged',
      },
    },
  },
  'old-snapshot-taken-for-news': {
    file: 'consensus/raft/snapshot.ts',
    find: 'if (snapshot.index <= s.commitIndex) {',
    replace: 'if (snapshot.index <= Log.snapshotIndex(s.log)) {',
    why: 'A follower installs a snapshot that is older than its commitIndex, and loses committed entries.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: {
        file: 'consensus/paper-snapshot.test.ts',
        title: 'ignores a snapshot at or below its commitIndex',
      },
    },
  },
  'snapshot-ack-vouches-for-the-tail': {
    file: 'consensus/raft/snapshot.ts',
    find: `    matchIndex: s.commitIndex,
`,
    replace: `    matchIndex: Math.max(s.commitIndex, s.log.offset.index + s.log.entries.length),
`,
    why: "The reply to a snapshot acknowledges later entries in the log as well, which may differ from the leader's.",
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: {
        file: 'consensus/paper-snapshot.test.ts',
        title: 'ignores a snapshot at or below its commitIndex',
      },
    },
  },
  'snapshot-acknowledged-before-its-record': {
    file: 'consensus/raft/snapshot.ts',
    find: `  out.persist({ type: 'SnapshotInstalled', snapshot })
`,
    replace: '',
    why: 'A node acknowledges a snapshot without recording it, so a restart does not know about it.',
    caughtBy: { mode: 'raft' },
  },
  'snapshot-keeps-a-conflicting-log': {
    file: 'consensus/raft/snapshot.ts',
    find: `  Log.resetTo(s.log, snapshot)
`,
    replace: `  const entries = s.log.entries.filter((entry) => entry.index > snapshot.index)
  Log.resetTo(s.log, snapshot)
  s.log.entries = entries
  s.log.batches = entries.map(() => 0)
`,
    why: 'Entries after an installed snapshot are kept although the log does not match it (hashicorp/raft 697).',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: { file: 'consensus/paper-snapshot.test.ts', title: 'discards its whole log' },
    },
  },
  'snapshot-lowers-the-term': {
    file: 'consensus/raft/snapshot.ts',
    find: `  s.commitIndex = snapshot.index
  s.lastApplied = snapshot.index
`,
    replace: `  s.term = snapshot.term
  s.commitIndex = snapshot.index
  s.lastApplied = snapshot.index
`,
    why: "An installed snapshot sets the node's term back to its own, so the node can vote twice in a term (PySyncObj 166, WRaft 118.4).",
    caughtBy: { mode: 'raft' },
  },
  'snapshot-never-recorded': {
    file: 'consensus/raft/snapshot.ts',
    find: `  out.persist({ type: 'SnapshotTaken', snapshot })
  out.note(`,
    replace: '  out.note(',
    why: 'The log is deleted up to a snapshot that no record names, so a restart finds a gap.',
    caughtBy: { mode: 'raft' },
  },
  'snapshot-with-the-term-of-the-node': {
    file: 'consensus/raft/snapshot.ts',
    find: `    term: last.term,
`,
    replace: `    term: s.term,
`,
    why: "A snapshot has the node's current term instead of that of its last entry, so later entries do not match it.",
    caughtBy: { mode: 'raft' },
  },
}
