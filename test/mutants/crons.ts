/** Bugs in the crons of `quorate/tables`. */
import type { Bugs } from './support/mutant.js'

const test = (title: string) => ({ file: 'tables/crons.test.ts', title })

export const BUGS: Bugs = {
  'cron-keeps-its-first-pattern': {
    file: 'tables/jobs/crons.ts',
    find: 'stored.pattern === pattern.pattern && ',
    replace: '',
    why: 'A release with another pattern changes nothing.',
    caughtBy: { mode: 'raft-tables', test: test('applies at once') },
  },
  'cron-replans-a-time-that-has-run': {
    file: 'tables/format/plan.ts',
    find: "Math.max(time, Date.parse(last ?? '') || 0)",
    replace: 'time',
    why: 'An instance with a slower clock changes the pattern, and plans the last run again.',
    caughtBy: { mode: 'raft-tables', test: test('does not repeat a time') },
  },
  'cron-change-drops-a-due-run': {
    file: 'tables/format/plan.ts',
    find: 'before <= dateOf(now)',
    replace: 'before <= dateOf(now - now)',
    why: 'A run that is due is lost when the pattern changes.',
    caughtBy: { test: test('keeps a missed run') },
  },
  'cron-change-forgets-the-claim': {
    file: 'tables/format/plan.ts',
    find: 'return { ...job, due: isInTheWay',
    replace: 'return { attempts: 0, due: isInTheWay',
    why: 'A run that has begun starts anew when the pattern changes.',
    caughtBy: { mode: 'raft-tables', test: test('lets a run end') },
  },
  'cron-retry-moves-the-plan': {
    file: 'tables/format/plan.ts',
    find: '!isCron(path) || job.attempts !== undefined',
    replace: '!isCron(path)',
    why: 'The second attempt of a run takes the next planned time, before that has come.',
    caughtBy: { mode: 'raft-tables', test: test('is tried three times') },
  },
  'cron-ends-with-a-dead-run': {
    file: 'tables/jobs/failures.ts',
    find: '  completeJob(transaction, path, job)',
    replace: '  transaction.set(path, undefined)',
    why: 'A run that fails for good has no successor.',
    caughtBy: { test: test('is tried three times') },
  },
  'cron-misses-the-first-of-march': {
    file: 'tables/format/plan.ts',
    find: 'time < march && march <= +found',
    replace: 'time < march && march > +found + YEAR_MS',
    why: 'A pattern with the 31st has no run on 1 March.',
    caughtBy: { test: test('in the first days of March') },
  },
  'cron-ignores-summer-time': {
    file: 'tables/format/plan.ts',
    find: 'cron = new Cron(pattern, { timezone })',
    replace: "cron = new Cron(pattern, timezone === 'UTC' ? { timezone } : { utcOffset: 60 })",
    why: 'A time zone has the same offset all year.',
    caughtBy: { mode: 'raft-tables', test: test('a later time of day moves') },
  },
}
