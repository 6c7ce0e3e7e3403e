/** Bugs in `quorate/tables`. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'tables-missed-comparison': {
    file: 'tables/group.ts',
    find: 'of reads) exact.set(from, { from, revision })',
    replace: 'of [...reads].slice(0, 1)) exact.set(from, { from, revision })',
    why: 'Only the first row that a function reads is compared, so an update of another is lost.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-phantom-insert': {
    file: 'tables/group.ts',
    find: '[...spans, ...marks].map(',
    replace: 'marks.map(',
    why: 'The range of a list is not compared, so a row that is inserted meanwhile goes unnoticed.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-phantom-delete': {
    file: 'tables/group.ts',
    find: '[...spans, ...marks].map(',
    replace: '[...spans, ...marks.slice(0, 0)].map(',
    why: 'The deletion mark is not compared, so a listed row that is deleted goes unnoticed.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-resent-commit-runs-twice': {
    file: 'tables/writer.ts',
    find: "compare: [compare.version(key, '=', this.#version), ...marks],",
    replace: 'compare: marks,',
    why: 'A commit whose answer was lost conflicts with itself, and its functions commit again.',
    caughtBy: {
      mode: 'raft-tables',
      test: { file: 'tables/commits.test.ts', title: 'counts once if it was executed' },
    },
  },
  'tables-job-finished-twice': {
    file: 'tables/attempt.ts',
    find: 'const isOwn = job.claim === token',
    replace: 'const isOwn = token !== undefined',
    why: 'A worker finishes a job that another has taken over.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-group-ignores-its-writes': {
    file: 'tables/line.ts',
    find: 'if (group.outdates(ran.run))',
    replace: 'if (group.writes.size < 0)',
    why: 'A function does not see the writes of those before it in the same commit.',
    caughtBy: { mode: 'raft-tables' },
  },
  'tables-expiry-only-hidden': {
    file: 'tables/transaction.ts',
    find: 'const rows = await this.run.list(span, page)',
    replace:
      'const rows = (await this.run.list(span, page)).filter(([, text]) => !isOverdue(text, this.#calledAt))',
    why: 'An overdue row is left out but not deleted, so an instance with a slower clock sees it again.',
    caughtBy: { test: { file: 'tables/time.test.ts', title: 'is committed before a read' } },
  },
}
