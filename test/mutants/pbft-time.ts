/** PBFT: the bounds of agreed time, and the leases that rely on them. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'pbft-time-of-any-age': {
    file: 'consensus/pbft/ordering.ts',
    find: "  if (isLate(s, proposed, batch)) return park(s, m, 'late', out)\n",
    replace: '',
    why: 'The time of a batch may be far in the past, so one slow clock gives a lock two holders.',
    caughtBy: {
      mode: 'pbft-clocks',
      test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'is ordered by the next primary' },
    },
  },
  'pbft-time-bound-grows': {
    file: 'consensus/pbft/time.ts',
    find: 's.now - lateBoundMs',
    replace: 's.now - Math.max(lateBoundMs, msOf(s, s.requestTicks))',
    why: 'The bound grows with a timeout, which a faulty primary can provoke.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/time-bounds.test.ts',
        title: 'has a bound that no timeout widens',
      },
    },
  },
  'pbft-late-time-on-the-word-of-f': {
    file: 'consensus/pbft/time.ts',
    find: 'supporters < weakQuorum(s.replicas.length)',
    replace: 'supporters < Math.max(2, weakQuorum(s.replicas.length) - 1)',
    why: 'Two faulty replicas of seven get any old time accepted.',
    caughtBy: {
      test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'is ordered by the next primary' },
    },
  },
  'pbft-late-backup-never-votes': {
    file: 'consensus/pbft/time.ts',
    find: 'supporters < weakQuorum(s.replicas.length)',
    replace: 'true',
    why: 'A backup that has stalled withholds a vote that the others need.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/time-bounds.test.ts',
        title: 'gets the vote of a backup that has stalled',
      },
    },
  },
  'pbft-late-proposal-waits-for-the-timeout': {
    file: 'consensus/pbft/view-change.ts',
    find: ' && !hasUnpreparableProposal(s)',
    replace: '',
    why: 'One slow sync stops the cluster for a whole timeout.',
    caughtBy: { test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'without a timeout' } },
  },
  'pbft-late-proposal-given-up-early': {
    file: 'consensus/pbft/time.ts',
    find: 'undecided.length >= faultsMax(s.replicas.length)',
    replace: 'false',
    why: 'A proposal that would be prepared costs a view change.',
    caughtBy: {
      test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'keeps its view while' },
    },
  },
  'pbft-carried-batch-is-late': {
    file: 'consensus/pbft/ordering.ts',
    find: '  slot.preparedIn = s.view\n',
    replace:
      '  if (isLate(s, proposed, Slots.batchAt(slot, proposed.digest) ?? { time: s.now, requests: [] })) return\n  slot.preparedIn = s.view\n',
    why: 'A batch that a view change carries over is too old for every later view.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/time-bounds.test.ts',
        title: 'keeps its time when a view change',
      },
    },
  },
  'pbft-slow-links-not-expected': {
    file: 'consensus/pbft/ordering.ts',
    find: "  if (why === 'late') expectSlowLinks(s)\n",
    replace: '',
    why: 'On slow links each proposal of each primary is late.',
    caughtBy: {
      mode: 'pbft-slow-links',
      test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'one view change is enough' },
    },
  },
  'pbft-round-trip-not-measured': {
    file: 'consensus/pbft/ordering.ts',
    find: '    measureDelay(s, slot)\n',
    replace: '',
    why: 'After one late proposal, all batches of the next view wait for their time.',
    caughtBy: {
      test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'one view change is enough' },
    },
  },
  'pbft-time-ahead-beyond-the-timeout': {
    file: 'consensus/pbft/time.ts',
    find: 'Math.min(delayMs, timeoutMs / 2)',
    replace: 'delayMs',
    why: 'After one slow batch, the next waits for its time until the view has ended.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/time-bounds.test.ts',
        title: 'a slow batch costs the next one no view change',
      },
    },
  },
  'pbft-each-late-proposal-adds-delay': {
    file: 'consensus/pbft/time.ts',
    find: '  if (s.lateIn === s.view) return\n',
    replace: '',
    why: 'A faulty primary makes the batches of its successor wait for half a timeout.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/time-bounds.test.ts',
        title: 'a false time holds up the next primary',
      },
    },
  },
  'pbft-dropped-ticks-take-no-time': {
    file: 'consensus/pbft/time.ts',
    find: '+= ms - msOf(s, 1)',
    replace: '= 20 * RECENT_TICKS',
    why: 'On overloaded hosts the delay seems short, and each proposal is late.',
    caughtBy: {
      test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'one view change is enough' },
    },
  },
  'pbft-large-batches-age-in-a-queue': {
    file: 'consensus/pbft/ordering.ts',
    find: 'hasBandwidth(s, p)',
    replace: 'true',
    why: 'A burst of large batches gets one time, and the last ones arrive late.',
    caughtBy: {
      test: { file: 'consensus/pbft/time-bounds.test.ts', title: 'large batches get their time' },
    },
  },
  'pbft-clock-of-before-a-stall': {
    file: 'replica/driver/ticks.ts',
    find: '    this.#due = Math.max(this.#due, 1)\n',
    replace: '',
    why: 'A replica that was suspended judges proposals by the time of before.',
    caughtBy: {
      test: {
        file: 'driver/quiet-ticks.test.ts',
        title: 'reads the wall clock before any message',
      },
    },
  },
  'lease-granted-without-grace': {
    file: 'machine/kv/lease-commands.ts',
    find: 'deadline: startOf(context) +',
    replace: 'deadline: context.time +',
    why: 'A primary that stays within the bounds ends a lease early.',
    caughtBy: { test: { file: 'machine/lease-grace.test.ts', title: 'outlasts its TTL' } },
  },
  'lease-renewed-without-grace': {
    file: 'machine/kv/lease-commands.ts',
    find: 'renew(id, startOf(context))',
    replace: 'renew(id, context.time)',
    why: 'A primary that stays within the bounds ends a renewed lease early.',
    caughtBy: { test: { file: 'machine/lease-grace.test.ts', title: 'outlasts its TTL' } },
  },
  'lease-grace-for-one-bound': {
    file: 'consensus/time-bounds.ts',
    find: 'LATE_MS_MAX + TICK_AGE_MS_MAX + CLOCKS_APART_MS_MAX + EARLY_MS_MAX',
    replace: 'EARLY_MS_MAX',
    why: 'A lease that is granted with a late time ends early.',
    caughtBy: {
      mode: 'pbft-clocks',
      test: { file: 'machine/lease-grace.test.ts', title: 'outlasts its TTL' },
    },
  },
  'lease-grace-without-its-feature': {
    file: 'machine/kv/lease-commands.ts',
    find: " && features?.has('leaseGrace') ?",
    replace: ' ?',
    why: 'Replicas of two releases end a lease at different entries.',
    caughtBy: { test: { file: 'machine/lease-grace.test.ts', title: 'outlasts its TTL' } },
  },
  'lease-grace-is-reported': {
    file: 'machine/kv/lease-commands.ts',
    find: 'lease.deadline - startOf(context)',
    replace: 'lease.deadline - context.time',
    why: 'A client is promised time that a faulty primary can take.',
    caughtBy: {
      test: {
        file: 'machine/lease-grace.test.ts',
        title: 'reports only the time that is promised',
      },
    },
  },
  'restored-leases-begin-at-a-null-batch': {
    file: 'machine/kv/lease-commands.ts',
    find: '  if (hasGrace && time === 0) return\n',
    replace: '',
    why: 'Restored leases begin in 1970, and end with the next batch.',
    caughtBy: {
      test: { file: 'machine/lease-grace.test.ts', title: 'begins anew after a restore' },
    },
  },
  'pbft-due-lease-not-timed': {
    file: 'consensus/pbft/view-change.ts',
    find: 'if (timeIsFrozen(s))',
    replace: 'if (false)',
    why: 'A faulty primary of an idle cluster keeps a lease from expiring.',
    caughtBy: {
      test: { file: 'consensus/pbft/agreed-time.test.ts', title: 'when a lease is due' },
    },
  },
  'clock-wrong-on-the-word-of-f': {
    file: 'node/status/clock-problems.ts',
    find: 'differences.length <= f',
    replace: 'differences.length === 0',
    why: 'One replica that reports a false time gets all clocks named.',
    caughtBy: { test: { file: 'node/clock-problems.test.ts', title: 'a replica judges a clock' } },
  },
}
