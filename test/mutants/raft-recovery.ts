/** Bugs in Raft's recovery and healing. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'bootstrap-overwrites-a-loss': {
    file: 'consensus/raft/records.ts',
    find: 'foldEntries(folded, [bootstrapEntry(record.members)])',
    replace: 'foldAppend(folded.log, [bootstrapEntry(record.members)])',
    why: "After damage to the log, the record that formed the cluster overwrites what the log's shape says, so a node with a snapshot cannot start.",
    caughtBy: {
      test: {
        file: 'consensus/loss.test.ts',
        title: 'is not changed by the record that formed the cluster',
      },
    },
  },
  'damage-covered-by-an-older-snapshot': {
    file: 'consensus/raft/loss.ts',
    find: `  if (log.lostBase === null || log.offset.index !== base.index) return
`,
    replace: `  if (log.lostBase === null) return
`,
    why: 'After damage, a snapshot counts as covering later entries that a short shape does not list, so the node cannot start.',
    caughtBy: {
      test: {
        file: 'consensus/loss.test.ts',
        title: 'a later shape with the snapshot does not replace',
      },
    },
  },
  'damage-cut-off': {
    file: 'consensus/raft/loss.ts',
    find: `prependHoles(log, shape, begin)
  appendHoles(log, shape)
`,
    replace: `prependHoles(log, shape, begin)
`,
    why: 'A node truncates its log at damaged entries, and so loses intact ones after them that it had acknowledged.',
    caughtBy: { mode: 'raft' },
  },
  'damage-hides-an-overwrite': {
    file: 'consensus/raft/records.ts',
    find: `  if (entries[0] !== undefined) overwriteStart(log, entries[0])
`,
    replace: '',
    why: 'After damage, recovery skips a record that overwrites the first entry of a short shape, and so forgets acknowledged entries.',
    caughtBy: {
      test: {
        file: 'consensus/loss.test.ts',
        title: 'lets a later leader overwrite the log at the first entry',
      },
    },
  },
  'damage-forgets-the-vote': {
    file: 'consensus/raft/records.ts',
    find: `        setHardState(folded, record.shape)
`,
    replace: `        setHardState(folded, { ...record.shape, votedFor: null })
`,
    why: 'After damage to its log a node forgets its vote, and can vote twice in a term.',
    caughtBy: { mode: 'raft' },
  },
  'end-of-a-lost-snapshot-forgotten': {
    file: 'consensus/raft/shape.ts',
    find: 'const isLost = log.lostBase !== null && log.lostCommitted',
    replace: 'const isLost = false',
    why: 'A node forgets at the next damage that the end of its lost snapshot is committed, so its only peer never takes a snapshot to send.',
    caughtBy: {
      test: {
        file: 'consensus/raft-damaged-again.test.ts',
        title:
          'the end of a lost snapshot is still known to be committed, so a single peer can help',
      },
    },
  },
  'end-of-a-lost-snapshot-not-told': {
    file: 'consensus/raft/repair.ts',
    find: 'if (committed.index < Log.firstMissing(s.log) && Log.hasEntry(s.log, committed))',
    replace: 'if (committed.index < 0)',
    why: "A peer does not learn that the entries under another node's lost snapshot are committed, so it never takes a snapshot to send.",
    caughtBy: {
      test: {
        file: 'consensus/lost-base.test.ts',
        title: 'is repaired while one of three nodes is down',
      },
    },
  },
  'filled-entry-not-written': {
    file: 'consensus/raft/repair.ts',
    find: "const batch = out.persist({ type: 'Filled', entries: found })",
    replace: "const batch = out.persist({ type: 'Filled', entries: [] })",
    why: 'Entries restored from a peer are not written to disk, so a restart loses entries that were acknowledged meanwhile.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: { file: 'consensus/healing.test.ts', title: 'restores a missing entry' },
    },
  },
  'holes-asked-of-nobody': {
    file: 'consensus/raft/repair.ts',
    find: `  if (peer !== undefined) ask(s, repair, peer, out)
}`,
    replace: '}',
    why: 'A damaged node does not request lost entries from its peers, so two damaged nodes of three never elect a leader.',
    caughtBy: { mode: 'raft' },
  },
  'mark-not-consulted': {
    file: 'consensus/raft/records.ts',
    find: '  return index > log.offset.index && Log.termAt(log, index) !== term\n',
    replace: '  return index > log.offset.index && Log.termAt(log, index) !== term && index < 0\n',
    why: 'The commit mark is not consulted, so a node whose log has lost its end starts and votes.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: { file: 'replica/recovery.test.ts', title: 'is refused (the node is alone' },
    },
  },
  'replay-keeps-an-overwritten-tail': {
    file: 'consensus/raft/records.ts',
    find: `  Log.truncate(log, first.index - 1)
  Log.append(log, entries, 0)`,
    replace: '  Log.append(log, entries.filter((entry) => entry.index > Log.lastIndex(log)), 0)',
    why: 'Recovery does not repeat truncations, so overwritten entries are back after a restart (qdrant 1329).',
    caughtBy: { mode: 'raft' },
  },
  'restart-applies-an-entry-again': {
    file: 'consensus/raft/records.ts',
    find: `    lastApplied: snapshotIndex,
`,
    replace: `    lastApplied: Math.max(log.offset.index, snapshotIndex - 1),
`,
    why: 'A restarted node applies the last entry of its snapshot once more (rqlite 2759).',
    caughtBy: { mode: 'raft' },
  },
  'restart-commits-over-holes': {
    file: 'consensus/raft/records.ts',
    find: 'commitIndex: Math.min(missingFrom - 1, known),',
    replace: 'commitIndex: known,',
    why: 'A restarted node counts entries as applied that its lost snapshot covered, so its state is incomplete.',
    caughtBy: { mode: 'raft' },
  },
  'restart-takes-the-log-for-committed': {
    file: 'consensus/raft/records.ts',
    find: 'commitIndex: Math.min(missingFrom - 1, known),',
    replace: 'commitIndex: Math.min(missingFrom - 1, Log.lastIndex(log)),',
    why: 'A restarted node applies its whole log, although the end of it may not be committed.',
    caughtBy: { mode: 'raft' },
  },
  'vote-lost-at-restart': {
    file: 'consensus/raft/records.ts',
    find: 'folded.votedFor = record.votedFor',
    replace: 'folded.votedFor = null',
    why: 'Recovery restores the term, but not the vote, so a restarted node can vote twice in a term.',
    caughtBy: { mode: 'raft', world: 'raft/restarts' },
  },
}
