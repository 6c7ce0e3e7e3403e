/** Bugs in `quorate/tables`. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'tables-missed-comparison': {
    file: 'tables/commit/group.ts',
    find: 'of reads) exact.set(from, { from, revision })',
    replace: 'of [...reads].slice(0, 1)) exact.set(from, { from, revision })',
    why: 'Only the first row that a function reads is compared, so an update of another is lost.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-phantom-insert': {
    file: 'tables/commit/group.ts',
    find: '[...spans, ...marks].map(',
    replace: 'marks.map(',
    why: 'The range of a list is not compared, so a row that is inserted meanwhile goes unnoticed.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-phantom-delete': {
    file: 'tables/commit/group.ts',
    find: '[...spans, ...marks].map(',
    replace: '[...spans, ...marks.slice(0, 0)].map(',
    why: 'The deletion mark is not compared, so a listed row that is deleted goes unnoticed.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-resent-commit-runs-twice': {
    file: 'tables/commit/writer.ts',
    find: "compare: [compare.version(key, '=', this.#version), ...marks],",
    replace: 'compare: marks,',
    why: 'A commit whose answer was lost conflicts with itself, and its functions commit again.',
    caughtBy: {
      mode: 'raft-tables',
      test: { file: 'tables/commits.test.ts', title: 'counts once if it was executed' },
    },
  },
  'tables-no-take-over': {
    file: 'tables/store/opener.ts',
    find: 'holdAt = 0\n          continue',
    replace: 'return',
    why: 'A process does not connect again when the holder of its directory has ended.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-job-finished-twice': {
    file: 'tables/jobs/attempt.ts',
    find: 'const isOwn = job.claim === token',
    replace: 'const isOwn = token !== undefined',
    why: 'A worker finishes a job that another has taken over.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-group-ignores-its-writes': {
    file: 'tables/commit/commit-queue.ts',
    find: 'if (group.outdates(executed.run))',
    replace: 'if (group.writes.size < 0)',
    why: 'A function does not see the writes of those before it in the same commit.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-expiry-only-hidden': {
    file: 'tables/engine/transaction.ts',
    find: 'const rows = await this.run.list(span, page)',
    replace:
      'const rows = (await this.run.list(span, page)).filter(([, text]) => !isExpired(text, this.#calledAt))',
    why: 'An overdue row is left out but not deleted, so an instance with a slower clock sees it again.',
    caughtBy: { test: { file: 'tables/time.test.ts', title: 'is committed before a read' } },
  },
  'tables-hull-forgets-its-end': {
    file: 'tables/commit/group.ts',
    find: 'to: to > span.to ? to : span.to',
    replace: 'to: from < span.from && to > span.to ? to : span.to',
    why: 'A write with many reads forgets its highest key, and commits although that has changed.',
    caughtBy: {
      test: {
        file: 'tables/commits.test.ts',
        title: 'changes the first of many rows that descend',
      },
    },
  },
  'tables-expiry-ignores-the-row': {
    file: 'tables/engine/expiry.ts',
    find: "compare.value(key, '<', ",
    replace: "compare.value(key, '!=', ",
    why: 'A row that was set again just before its time is deleted all the same.',
    caughtBy: {
      test: { file: 'tables/schedule.test.ts', title: 'leaves a row that is set again meanwhile' },
    },
  },
  'tables-expiry-leaves-no-mark': {
    file: 'tables/engine/expiry.ts',
    find: "run.set(deletionMarkOf(folderOf(deleted)), '')",
    replace: "run.set(deletionMarkOf(folderOf(deleted)).slice(0, -1), '')",
    why: 'A write that has listed a row commits although the row has expired meanwhile.',
    caughtBy: {
      test: {
        file: 'tables/schedule.test.ts',
        title: 'makes a write conflict that has listed the row',
      },
    },
  },
  'tables-doomed-writes-fill-the-head': {
    file: 'tables/commit/backlog.ts',
    find: 'if (isLate && ',
    replace: 'if (isLate && at < 0 && ',
    why: 'A long line commits little, since the calls at its head end before their commit.',
    caughtBy: {
      test: {
        file: 'tables/line.test.ts',
        title: 'keeps committing if all its writes were admitted',
      },
    },
  },
  'tables-stopped-handler-ends-its-job': {
    file: 'tables/jobs/attempt.ts',
    find: '&& this.#hasUsedSignal) signal',
    replace: '&& this.#hasUsedSignal && !this.#isCutOff) signal',
    why: 'A handler that returns because its worker is closed has its job deleted half done.',
    caughtBy: {
      test: {
        file: 'tables/jobs.test.ts',
        title: 'costs no attempt of a job whose handler returns',
      },
    },
  },
  'tables-suspect-has-neighbours': {
    file: 'tables/jobs/running.ts',
    find: 'if (job.isAlone) this.#alone = job',
    replace: 'if (job.isAlone) this.#alone = null',
    why: 'Other jobs start beside one that has killed its process, and die with it.',
    caughtBy: { test: { file: 'tables/jobs.test.ts', title: 'runs alone' } },
  },
  'tables-late-claim-starts-its-job': {
    file: 'tables/jobs/attempt.ts',
    find: 'if (this.#leftMs < this.#config.claimMs / 2) await',
    replace: 'if (this.#leftMs > this.#config.claimMs) await',
    why: 'A job starts with a claim that another worker has taken over.',
    caughtBy: {
      test: {
        file: 'tables/jobs.test.ts',
        title: 'does not start a job whose claim was answered after',
      },
    },
  },
  'tables-watch-survives-a-restore': {
    file: 'tables/store/feed.ts',
    find: 'isCreated && stream.abort()',
    replace: 'isCreated && stream.signal',
    why: 'A watch waits for a revision that the restored store does not reach, so live queries and workers stop.',
    caughtBy: {
      test: { file: 'tables/schedule.test.ts', title: 'its watches lose their streams' },
    },
  },
  'tables-running-query-keeps-its-interest': {
    file: 'tables/engine/live.ts',
    find: 'this.#engine.feed.listen(folder, this.#listener)',
    replace: 'void folder',
    why: 'A live query misses the change of a row that its current run is the first to read.',
    caughtBy: {
      test: {
        file: 'tables/live-changes.test.ts',
        title: 'leaves no live query with an old result',
      },
    },
  },
  'tables-leader-reads-unconfirmed': {
    file: 'node/embedded/node-store.ts',
    find: 'voters.length === 1 &&\n      voters[0] === core.leader &&',
    replace: 'voters.length >= 1 &&',
    why: 'A leader reads its own store without a quorum, also after another has taken its place.',
    caughtBy: {
      mode: 'raft-reads',
      rare: true,
      test: { file: 'node/node-store.test.ts', title: 'there are other voters' },
    },
  },
  'tables-follower-reads-too-soon': {
    file: 'node/embedded/node-store.ts',
    find: "return outcome.type === 'Ready'",
    replace: "return outcome.type !== 'Unsupported'",
    why: 'A member reads its own store although no leader has confirmed it in time.',
    caughtBy: {
      mode: 'raft-reads',
      rare: true,
      test: { file: 'node/node-store.test.ts', title: 'is confirmed only by' },
    },
  },
  'tables-idle-write-unconfirmed': {
    file: 'tables/commit/commit-queue.ts',
    find: 'group.isEmpty ? run.steps > 0 : !commitDetectsStaleReads(run)',
    replace: '!commitDetectsStaleReads(run)',
    why: 'A function that writes nothing, or throws, reports what an old store has.',
    caughtBy: {
      mode: 'raft-reads',
      test: { file: 'tables/direct.test.ts', title: 'sees all that is committed if it throws' },
    },
  },
  'tables-direct-read-after-compaction': {
    file: 'machine/kv/revision-reader.ts',
    find: ' && this.revision >= store.compactRevision',
    replace: '',
    why: 'A function goes on reading a revision whose rows are collected.',
    caughtBy: { test: { file: 'tables/direct.test.ts', title: 'while the store is compacted' } },
  },
  'tables-claim-passes-the-end': {
    file: 'tables/jobs/worker.ts',
    find: 'run.allBefore(ending.map(({ path }) => path))',
    replace: 'run.allBefore([])',
    why: 'A worker claims its next job although the end of the last has not committed.',
    caughtBy: { test: { file: 'tables/claims.test.ts', title: 'is never passed by that claim' } },
  },
  'rewrite-overwrites-a-write': {
    file: 'tables/rows/rewrite.ts',
    find: 'allBefore(changed.map(',
    replace: 'allBefore(changed.slice(1).map(',
    why: 'A rewrite loses a concurrent write to the first row of a batch.',
    caughtBy: { test: { file: 'tables/rewrite.test.ts', title: 'keeps a concurrent write' } },
  },
}
