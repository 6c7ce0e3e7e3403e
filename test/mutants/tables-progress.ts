/** Bugs with which `quorate/tables` do nothing wrong, but stop. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'tables-forget-later-timers': {
    file: 'tables/engine/schedule.ts',
    find: 'path >= rest || nth > timersAdded',
    replace: 'path >= rest && nth > timersAdded',
    why: 'After it has taken what is due, a schedule forgets the later timers.',
    caughtBy: {
      mode: 'raft-progress',
      test: { file: 'tables/schedule.test.ts', title: 'keeps the later timers if one comes due' },
    },
  },
  'tables-late-call-drops-its-group': {
    file: 'tables/commit/commit-queue.ts',
    find: 'if (members.some(({ write }) => !write.isWaiting)) continue',
    replace: 'if (head.some((write) => write.call.isOver)) return',
    // Without a pace the queue rejects no call early.
    also: [
      { find: 'await this.#attempt(', replace: 'next.lane.interrupted(); await this.#attempt(' },
    ],
    why: 'One call that has timed out drops its group, and after a stall the head always has one.',
    caughtBy: {
      mode: 'raft-progress',
      test: { file: 'tables/line.test.ts', title: 'commits without a call that has ended' },
    },
  },
  'tables-conflict-stays-in-its-group': {
    file: 'tables/commit/commit-queue.ts',
    find: '++write.conflicts > SHARED_CONFLICTS_MAX',
    replace: '++write.conflicts > 1_000 * SHARED_CONFLICTS_MAX',
    why: 'One write that keeps conflicting fails every commit of its process.',
    caughtBy: {
      mode: 'raft-progress',
      test: { file: 'tables/line.test.ts', title: 'commits without writes that always conflict' },
    },
  },
  'tables-renewals-wait-behind-calls': {
    file: 'tables/engine/engine.ts',
    find: "this.#claimQueue.write(call, body, 'jobs')",
    replace: "(this.#claimQueue && this.#queue).write(call, body, 'calls')",
    why: 'A burst of writes delays the renewal of claims, so a sound job runs twice.',
    caughtBy: { mode: 'raft-progress' },
  },
  'tables-live-query-sleeps-through': {
    file: 'tables/engine/live.ts',
    find: 'if (this.#outdatedAt > 0) this.#sleeper.wake()',
    replace: 'if (subscriber.shown === 0) this.#sleeper.wake()',
    why: 'A live query whose row changes while it runs waits for a wake-up that has already come.',
    caughtBy: {
      mode: 'raft-progress',
      test: { file: 'tables/live.test.ts', title: 'misses no change among thousands' },
    },
  },
  'tables-jobs-without-reserve': {
    file: 'tables/commit/commit-queue.ts',
    find: '!members.some(addsData), isAwaited',
    replace: 'members.every(({ run }) => !storesValues(run)), isAwaited',
    why: 'Claims do not ask for the reserve, so a full store never drains.',
    caughtBy: {
      mode: 'raft-progress',
      test: { file: 'tables/line.test.ts', title: 'runs jobs and expires rows in its reserve' },
    },
  },
  'full-store-keeps-its-history': {
    file: 'node/data/space-guard.ts',
    find: 'compaction?.look(this.#isSettled && this.#isAnyActive())',
    replace: 'compaction?.look(false)',
    why: 'A full store does not compact what its workers have deleted, so the alarm stays.',
    caughtBy: {
      mode: 'raft-progress',
      test: { file: 'node/space-reserve.test.ts', title: 'ends its alarm after deletions' },
    },
  },
}
