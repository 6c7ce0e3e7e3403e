/** Bugs in shared watch streams, and in clients and peers behind proxies. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'watch-trusts-any-progress': {
    file: 'client/etcd/watch-stream.ts',
    find: '#ordersProgress: boolean | null = null',
    replace: '#ordersProgress: boolean | null = true',
    why: 'A watch resumes after progress that etcd 3.4 has sent before older events, and loses them.',
    caughtBy: { test: { file: 'client/watch-stream.test.ts', title: 'is not trusted from etcd' } },
  },
  'watch-progress-moves-new-watch': {
    file: 'client/etcd/watch-stream.ts',
    find: 'if (progressRequests < request) watch',
    replace: 'if (progressRequests <= request) watch',
    why: 'Progress moves a watch that was confirmed after the request.',
    caughtBy: {
      test: {
        file: 'client/watch-stream.test.ts',
        title: 'moves only watches that were confirmed before',
      },
    },
  },
  'watch-progress-within-fragments': {
    file: 'consensus/client/watch-resume.ts',
    find: 'place.parts.length > 0 || revision < place.next',
    replace: 'revision < place.next',
    why: 'Progress moves a watch past a revision of which it has only a part.',
    caughtBy: {
      test: {
        file: 'client/watch-stream.test.ts',
        title: 'moves only watches that were confirmed before',
      },
    },
  },
  'watch-progress-moves-back': {
    file: 'consensus/client/watch-resume.ts',
    find: 'place.parts.length > 0 || revision < place.next',
    replace: 'place.parts.length > 0',
    why: 'Progress moves a watch back, before its start revision.',
    caughtBy: {
      test: {
        file: 'client/watch-stream.test.ts',
        title: 'moves only watches that were confirmed before',
      },
    },
  },
  'watch-progress-skips-a-revision': {
    file: 'consensus/client/watch-resume.ts',
    find: '? place : watchFrom(revision + 1)',
    replace: '? place : watchFrom(revision + 2)',
    why: 'An idle watch resumes one revision late, and loses an event.',
    caughtBy: { mode: 'raft-watches' },
  },
  'watch-progress-withheld-when-idle': {
    file: 'replica/etcd/watch-stream.ts',
    find: 'if (!isNext && !this.#hasBegun(watcher)) return',
    replace: 'if (!this.#hasBegun(watcher)) return',
    why: 'A watch from the next revision keeps the others of its stream behind, until they are compacted.',
    caughtBy: { mode: 'raft-watches' },
  },
  'watch-heartbeat-never-missed': {
    file: 'client/etcd/watch-stream.ts',
    find: 'this.#heartbeats++ >= MISSED_MAX',
    replace: 'false',
    why: 'A watch stays on a stream whose member is lost behind a proxy.',
    caughtBy: {
      test: { file: 'client/watch-stream.test.ts', title: 'after two missing responses' },
    },
  },
  'watch-heartbeat-only-progress': {
    file: 'client/etcd/watch-stream.ts',
    find: 'isIdentified && this.#awaitedProgress === null',
    replace: 'isIdentified',
    why: 'A healthy stream is reopened whenever its server withholds progress.',
    caughtBy: { test: { file: 'client/watch-stream.test.ts', title: 'keeps a stream to quorate' } },
  },
  'watch-rejection-of-another': {
    file: 'client/etcd/watch-stream.ts',
    find: 'this.#unconfirmed.shift()',
    replace: 'this.#unconfirmed.pop()',
    why: 'A watch gets the confirmation or the rejection of another.',
    caughtBy: { test: { file: 'client/watch-stream.test.ts', title: 'get their own rejections' } },
  },
  'watch-slow-consumer-unbounded': {
    file: 'client/etcd/watch.ts',
    find: 'if (this.#isFull(1)) this.#calls.watches.pause(this.#subscription)',
    replace: '',
    why: 'The client buffers all events for a consumer that does not read.',
    caughtBy: { test: { file: 'client/watch-stream.test.ts', title: 'delays no other watch' } },
  },
  'watch-oversized-starves-others': {
    file: 'client/etcd/watch-pool.ts',
    find: "const splits = isLarge || type === 'Refused' || isOversized",
    replace: 'const splits = isLarge || (isOversized && false)',
    why: 'One watch ends the stream of all others again and again.',
    caughtBy: {
      test: { file: 'client/watch-stream.test.ts', title: 'continue beside one whose revision' },
    },
  },
  'watch-streams-unbounded': {
    file: 'client/etcd/watch-pool.ts',
    find: "smallest?.abort('the client has too many watch streams')",
    replace: 'void smallest',
    why: 'Each new token adds a stream, until a proxy blocks all calls.',
    caughtBy: {
      test: { file: 'client/watch-stream.test.ts', title: 'the number of streams is bounded' },
    },
  },
  'client-stays-on-isolated-member': {
    file: 'client/outages.ts',
    find: 'if (isLasting && now - outage.redialledAt >= intervalMs) this.redial(channel)',
    replace: 'void intervalMs',
    why: 'Behind one address, a client stays on a member that is cut off (happened in 0.7.0).',
    caughtBy: {
      test: {
        file: 'self-test/nodes/balancers.test.ts',
        title: 'works within 5 s if its member is cut off',
      },
    },
  },
  'client-uses-dead-backend': {
    file: 'client/etcd/calls.ts',
    find: 'outages.isUsedLast(channel) || liveness',
    replace: 'liveness',
    why: 'Each third write goes to a proxy without a backend (happened in 0.7.0).',
    caughtBy: {
      test: { file: 'client/outages.test.ts', title: 'an unavailable endpoint fails one write' },
    },
  },
  'client-takes-503-as-unsent': {
    file: 'rpc/client-call.ts',
    find: 'return new RpcError(OF_HTTP.get(status) ?? Code.UNKNOWN, text)',
    replace: "return new RpcError(OF_HTTP.get(status) ?? Code.UNKNOWN, text, {}, 'unsent')",
    why: 'A write that a proxy has passed on is repeated after its error page.',
    caughtBy: {
      test: { file: 'rpc/client-call.test.ts', title: 'page is reported with its status 503' },
    },
  },
  'client-runs-out-of-stream-ids': {
    file: 'rpc/link.ts',
    find: 'this.#session?.connection.streams.isExhausted === true',
    replace: 'this.#session !== null && false',
    why: 'Calls fail after 2^30 of them on one connection (happened in 0.7.0).',
    caughtBy: { test: { file: 'rpc/redial.test.ts', title: 'before its stream ids run out' } },
  },
  'upload-not-acknowledged': {
    file: 'rpc/http2/flow-control.ts',
    find: '!isDue && 2 *',
    replace: '2 *',
    why: 'A client on a slow link sees no progress, and sends a large write again (happened in 0.7.0).',
    caughtBy: {
      test: {
        file: 'self-test/nodes/balancers.test.ts',
        title: 'tables send a write of 300 KB once',
      },
    },
  },
  'peer-hello-without-deadline': {
    file: 'rpc/communicator/link.ts',
    find: 'if (connection.helloAt !== null) this.#awaitReply(connection, SILENCE_MS_MAX)',
    replace: 'if (connection.helloAt !== null) clearTimeout(connection.timer)',
    why: 'Behind a proxy, a member keeps a stream to a peer that is lost (happened in 0.7.0).',
    caughtBy: {
      test: {
        file: 'communicator/silent-peer.test.ts',
        title: 'reconnects if a Hello gets no reply',
      },
    },
  },
  'lock-loss-ignores-compaction': {
    file: 'client/etcd/wait-queue.ts',
    find: 'if (await deletionOf(calls, key, { ...scope, startRevision: seenAt + 1 })) break',
    replace:
      'if ((await deletionOf(calls, key, { ...scope, startRevision: seenAt + 1 })) || true) break',
    why: 'A holder takes a compaction for the deletion of its key.',
    caughtBy: { test: { file: 'client/etcd-lock.test.ts', title: 'does not abort' } },
  },
}
