/** Costly work: cancellation, the order of waiters, the memory of responses, and ordered reads. */
import type { Bugs } from './support/mutant.js'

const QUEUE = 'rpc/work-queue.test.ts'
const READS = 'node/reads.test.ts'
const STEPS = 'machine/steps.test.ts'

export const BUGS: Bugs = {
  'read-outlives-its-caller': {
    file: 'node/requests/reads.ts',
    find: '&& isAbandoned(job.requester)',
    replace: '&& false',
    why: 'A node works for callers that have left, so an overload outlasts its clients, as in etcd.',
    caughtBy: { test: { file: READS, title: 'stops when its caller leaves' } },
  },
  'waiting-read-keeps-its-revision': {
    file: 'node/requests/reads.ts',
    find: '    steps.return(EMPTY)\n    await',
    replace: '    await',
    why: 'A dropped query pins its revision for ever, so compactions free nothing.',
    caughtBy: {
      mode: 'raft-costly-reads',
      test: { file: READS, title: 'holds no revision while it waits' },
    },
  },
  'query-pins-nothing': {
    file: 'machine/kv/kv-machine.ts',
    find: 'store.pin(compactRevision)',
    replace: '',
    also: [{ find: '() => store.unpin(compactRevision)', replace: '() => {}' }],
    why: 'A compaction removes the versions that a running or waiting read has yet to return.',
    caughtBy: { mode: 'pbft-costly-reads' },
  },
  'unstarted-query-keeps-its-pin': {
    file: 'machine/kv/kv-machine.ts',
    find: '    rest.next()\n',
    replace: '',
    why: 'A query that is dropped after its first step pins its revision for ever.',
    caughtBy: { test: { file: STEPS, title: 'dropped at any step' } },
  },
  'response-built-before-it-is-reserved': {
    file: 'machine/kv/run-command.ts',
    find: 'meter.responseBytes = reply.size',
    replace: '',
    why: 'A few large lists exceed the memory of the node, as in etcd.',
    caughtBy: { test: { file: READS, title: 'waits for memory before it builds' } },
  },
  'short-read-waits-for-long-ones': {
    file: 'node/requests/reads.ts',
    find: 'count <= SHORT_STEPS_MAX || queue',
    replace: 'queue',
    why: "One client's sorted ranges delay every page of all others.",
    caughtBy: { test: { file: READS, title: 'does not wait for long ones' } },
  },
  'waiters-served-in-order-of-arrival': {
    file: 'rpc/work-queue.ts',
    find: 'isOlder && this.#timeLeftMs(job, now) > 2 * this.#runMs',
    replace: 'isOlder',
    why: 'In a storm of logins, each gets its turn just before its deadline, and none succeeds.',
    caughtBy: { test: { file: QUEUE, title: 'enough time left' } },
  },
  'unread-response-blocks-all-pages': {
    file: 'rpc/work-queue.ts',
    find: 'const LARGEST_SHARE = 3 / 4',
    replace: 'const LARGEST_SHARE = 1',
    why: 'A client that does not read a large list delays the pages of all others.',
    caughtBy: { test: { file: QUEUE, title: 'above the budget alone' } },
  },
  'small-responses-share-the-budget': {
    file: 'rpc/unary-call.ts',
    find: 'unread.reserveResponse(',
    replace: 'unread.reserve(',
    why: 'Clients that do not read make the executed Puts of others indeterminate.',
    caughtBy: { test: { file: 'rpc/stalled-calls.test.ts', title: 'sends small responses' } },
  },
  'responses-count-as-stored-data': {
    file: 'node/host/memory.ts',
    find: ' + this.#reserved / this.maxBytes',
    replace: '',
    why: 'Large lists raise NOSPACE, and stop all writes.',
    caughtBy: { test: { file: 'node/memory.test.ts', title: 'does not count responses' } },
  },
  'large-deletion-always-proposed': {
    file: 'server/etcd/space-guard.ts',
    find: 'RESPONSE_COPIES * store.space.responseBytes(command)',
    replace: '0',
    why: 'A deletion with prev_kv exceeds the memory of every member, and again at each start.',
    caughtBy: { test: { file: 'server/etcd/large-responses.test.ts', title: 'rejects a write' } },
  },
  'ordered-read-runs-for-nobody': {
    file: 'node/requests/ordered-reads.ts',
    find: 'const hasListener = replies.hasListener(request)',
    replace: 'const hasListener = true',
    why: 'Replicas execute reads whose client has left.',
    caughtBy: { test: { file: READS, title: 'is skipped if nobody waits' } },
  },
  'ordered-reads-share-a-limit': {
    file: 'machine/machine.ts',
    find: 'isEntryFull ? NO_ANSWER',
    replace: 'isEntryFull ? OVERLOADED',
    why: 'Correct replicas send different replies, depending on which reads they have skipped.',
    caughtBy: { test: { file: READS, title: 'never answered with Overloaded' } },
  },
  'reads-beside-apply-before-the-upgrade': {
    file: 'machine/machine.ts',
    find: " || !this.#cluster.features.has('concurrentReads')",
    replace: '',
    why: 'A replica replies differently from those that run 0.7.0.',
    caughtBy: { test: { file: READS, title: 'until the cluster has enabled' } },
  },
  'txn-sees-a-later-compaction': {
    file: 'machine/kv/txn.ts',
    find: 'checkRanges(readable, plan)',
    replace: 'checkRanges(store, plan)',
    why: 'An ordered read succeeds on a fast replica, and fails as compacted on a slow one.',
    caughtBy: { test: { file: STEPS, title: 'checks its revisions against' } },
  },
  'brief-queries-never-pause': {
    file: 'replica/machine-queue.ts',
    find: 'this.#clock.now() >= this.#briefPauseEndsAt',
    replace: 'true',
    why: 'Thousands of long unordered reads delay all writes of a PBFT cluster.',
    caughtBy: { test: { file: 'replica/machine-queue.test.ts', title: 'spends little time' } },
  },
}
