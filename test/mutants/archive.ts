/** Bugs of the archive. */
import type { Bugs, CaughtBy } from './support/mutant.js'

const BY_SEEDS: CaughtBy = { mode: 'raft-archive' }
const BY_WRITERS: CaughtBy = { mode: 'raft-writers' }

export const BUGS: Bugs = {
  'archive-without-changes-of-users': {
    file: 'machine/kv/kv-machine.ts',
    find: 'this.#follower?.commanded()\n    this.#applied',
    replace: 'this.#applied',
    why: 'A restore brings back the users of the last backup.',
    caughtBy: BY_SEEDS,
  },
  'archive-without-ends-of-leases': {
    file: 'machine/kv/leases.ts',
    find: 'this.onChange?.(id, null)',
    replace: 'void 0',
    why: 'A restore brings back leases that had ended.',
    caughtBy: BY_SEEDS,
  },
  'archive-prunes-the-base-of-kept-moments': {
    file: 'node/archive/retention.ts',
    find: 'lineage.backups.slice(0, newer)',
    replace: 'lineage.backups.slice(0, newer + 1)',
    why: 'The oldest moments within the retention need the last backup before it.',
    caughtBy: BY_SEEDS,
  },
  'archive-restores-a-whole-piece': {
    file: 'node/archive/replay.ts',
    find: 'if (at !== undefined && record.time > at) {',
    replace: 'if (at !== undefined && record.time > at + 1_000) {',
    why: 'A restore to a time has writes from after it.',
    caughtBy: BY_SEEDS,
  },
  'archive-goes-on-after-a-compaction': {
    file: 'machine/kv/store.ts',
    find: 'this.versions.release(this.oldestKept)',
    replace: 'this.versions.release(this.compactRevision)',
    why: 'A piece lacks the changes that were collected before it was sent.',
    caughtBy: BY_SEEDS,
  },
  'archive-continues-a-stranger': {
    file: 'node/archive/journal.ts',
    find: 'if (isSkipped || revision > this.store.revision) return false',
    replace: 'if (isSkipped || revision > this.store.revision) return !isSkipped',
    why: 'An old copy of a directory appends its changes to the history of its original.',
    caughtBy: { test: { file: 'archive/writers.test.ts', title: 'a lower revision' } },
  },
  'archive-undone-by-a-plain-restore': {
    file: 'node/archive/restore.ts',
    find: 'mayUndo && isEarlier ? head.sequence : undefined',
    replace: 'isEarlier ? head.sequence : Number.MAX_SAFE_INTEGER',
    why: 'A spare that was restored once makes its old state the newest when it starts again.',
    caughtBy: BY_WRITERS,
  },
  'archive-undone-again-by-old-settings': {
    file: 'node/archive/undo.ts',
    find: 'if (time === undefined) {',
    replace: 'if (time !== 0) {',
    why: 'Each start on a new disk undoes what was written since the last.',
    caughtBy: BY_WRITERS,
  },
  'archive-continued-by-a-copy': {
    file: 'node/archive/ancestry.ts',
    find: 'isRecorded: isAlone(node) &&',
    replace: 'isRecorded: false &&',
    why: 'A copy that has run further in its log replaces the newest state of its original.',
    caughtBy: BY_WRITERS,
  },
  'archive-ended-branch-grows': {
    file: 'node/data/own-branches.ts',
    find: 'through ?? index',
    replace: 'Math.max(through ?? 0, index)',
    why: 'A copy claims the points that its original wrote after the copy was taken.',
    caughtBy: { test: { file: 'node/directory-files.test.ts', title: 'an ended branch' } },
  },
  'archive-refuses-a-listed-branch': {
    file: 'node/archive/replay.ts',
    find: 'shareOf(one) === most',
    replace: 'shareOf(one) > 0',
    why: 'The branch of the old instance of an overlap cannot be named, since both histories have its start.',
    caughtBy: BY_WRITERS,
  },
  'archive-unwatched-while-idle': {
    file: 'node/archive/writer.ts',
    find: 'this.lastBackup !== null && this.#poller.seesChange(this.lastBackup.name)',
    replace: 'false',
    why: 'An idle leader does not notice a second writer.',
    caughtBy: BY_WRITERS,
  },
  'archive-blocked-by-its-first-start': {
    file: 'node/archive/sources.ts',
    find: 'const isUnused = neverHadBackup(found)',
    replace: 'const isUnused = false',
    why: 'After a crash before the first backup, no instance can start on a new disk.',
    caughtBy: BY_WRITERS,
  },
  'archive-pruned-only-after-an-upload': {
    file: 'node/archive/writer.ts',
    find: 'if (prunes) await prune(',
    replace: 'if (prunes && own !== null) await prune(',
    why: 'A full bucket stays full.',
    caughtBy: BY_WRITERS,
  },
  'archive-without-its-last-piece': {
    file: 'node/start-node.ts',
    find: 'await data.archiver?.drain(Math.max(ARCHIVE_MS.min, archiveMs))',
    replace: 'void archiveMs',
    why: 'A node that is closed leaves its last second out of the archive.',
    caughtBy: BY_SEEDS,
  },
}
