/** Bugs in the store, its leases, watches and users. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'backup-with-later-users': {
    file: 'machine/kv/frozen.ts',
    find: `    this.users = store.auth.capture()
`,
    replace: `    Object.defineProperty(this, 'users', { get: () => store.auth.capture() })
    this.users ??= store.auth.capture()
`,
    why: 'A backup has the keys of one revision and the users of a later one.',
    caughtBy: {
      test: { file: 'backup/users.test.ts', title: 'a file of etcd has the users of its revision' },
    },
  },
  'checkpoint-with-later-changes': {
    file: 'machine/pages/pages.ts',
    find: '    this.#checkpoint?.preserve(page)\n',
    replace: '',
    why: 'A page that changes while a checkpoint is written is in it with the change, which the log then applies again.',
    caughtBy: {
      test: { file: 'machine/pages.test.ts', title: 'through checkpoints and restarts: seed 1' },
    },
  },
  'checkpoint-relies-on-a-failed-one': {
    file: 'replica/snapshots/writer.ts',
    find: 'pages.end(file === null ? null : own)',
    replace: 'pages.end(own)',
    why: 'A checkpoint lists the pages of one that has failed, whose file was deleted.',
    caughtBy: {
      test: { file: 'replica/checkpoints.test.ts', title: 'found no space leaves nothing behind' },
    },
  },
  'pages-deleted-while-written': {
    file: 'wal/page-files.ts',
    find: 'const spared = new Set([...this.#holds].flat())',
    replace: 'const spared = new Set<number>()',
    why: 'A file of pages is deleted while it is sent, or before the snapshot that lists it is on disk.',
    caughtBy: {
      test: { file: 'replica/checkpoints.test.ts', title: 'that is being sent outlives' },
    },
  },
  'page-not-verified': {
    file: 'machine/pages/pages.ts',
    find: 'if (!isIntact(location, bytes)) {',
    replace: 'if (bytes.length === 0 && !isIntact(location, bytes)) {',
    why: 'A damaged page is used, so the node answers with data that nobody wrote.',
    caughtBy: { test: { file: 'machine/pages.test.ts', title: 'after a damaged page' } },
  },
  'pages-joined-without-their-count': {
    file: 'machine/pages/tree.ts',
    find: 'pages.change(parent).addWeight(slot, parent.weightOf(slot + 1))',
    replace: 'pages.change(parent)',
    why: 'The keys of a page that was joined to its neighbour are missing in counts.',
    caughtBy: {
      test: { file: 'machine/pages.test.ts', title: 'through checkpoints and restarts: seed 1' },
    },
  },
  'expiry-forgets-the-rest': {
    file: 'machine/kv/kv-machine.ts',
    find: '    return first === null ? null : Math.max(first.deadline, this.#time)',
    replace: '    return first === null || first.deadline <= this.#time ? null : first.deadline',
    why: 'Leases beyond the number that one entry expires wait for the next command, in an idle cluster indefinitely.',
    caughtBy: {
      test: { file: 'machine/leases.test.ts', title: 'an entry expires at most a thousand leases' },
    },
  },
  'lease-deadline-not-told': {
    file: 'machine/kv/kv-machine.ts',
    find: `    return first === null ? null : Math.max(first.deadline, this.#time)
`,
    replace: `    return first === null ? null : Number.MAX_SAFE_INTEGER
`,
    why: 'The machine does not report the next deadline, so in an idle cluster no lease expires.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'lease-expires-early': {
    file: 'machine/kv/lease-commands.ts',
    find: `    if (lease === null || lease.deadline > time) return
`,
    replace: `    if (lease === null || lease.deadline > time + 500) return
`,
    why: 'A lease expires half a second before its TTL has passed.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'lease-expiry-by-the-order-of-the-heap': {
    file: 'machine/kv/deadlines.ts',
    find: `a.deadline === b.deadline && a.number < b.number`,
    replace: `a.deadline === b.deadline && false`,
    why: 'Leases with the same deadline expire in the order of the heap, which differs after a snapshot, so states differ.',
    caughtBy: {
      test: { file: 'machine/leases.test.ts', title: 'a lease expires exactly at its deadline' },
    },
  },
  'lease-kept-alive-for-nothing': {
    file: 'machine/kv/leases.ts',
    find: `    lease.deadline = time + lease.ttl * 1000
`,
    replace: `    lease.deadline = Math.max(lease.deadline, time)
`,
    why: 'A keep-alive does not extend the lease, so it expires although its client renews it.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'lease-without-its-keys-behind-a-snapshot': {
    file: 'machine/kv/paged-versions.ts',
    find: `    this.#leases = treeOf(FILLS.leases)
`,
    replace: `    this.#leases = treeOf(FILLS.leases)
    if (from !== undefined) this.#leases.weight = 0
`,
    why: 'A restored store does not know which keys belong to a lease, and keeps them when the lease expires.',
    caughtBy: {
      test: { file: 'machine/pages.test.ts', title: 'through checkpoints and restarts: seed 1' },
    },
  },
  'leases-end-in-one-revision': {
    file: 'machine/kv/lease-commands.ts',
    find: `    yield* end(store, lease)
    store.commit()
`,
    replace: `    yield* end(store, lease)
`,
    why: 'Leases that expire together share one revision, or that of the next command, instead of having one each.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'linearizable-range-not-confirmed': {
    file: 'replica/etcd/requests.ts',
    find: "  if (kind === 'linearizable') return { type: 'Confirm' }\n",
    replace: '',
    why: 'A member answers linearizable reads without confirmation by the leader, and so can return old data.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'txn-reads-the-state-before': {
    file: 'machine/kv/txn.ts',
    find: 'step.request,\n        readAt ?? store.visibleRevision,',
    replace: '{ ...step.request, revision: store.revision },\n        store.visibleRevision,',
    why: "A read in a transaction does not see the transaction's own earlier writes.",
    caughtBy: { mode: 'raft-etcd-small' },
  },
  'users-checked-on-arrival-alone': {
    file: 'machine/kv/kv-machine.ts',
    find: 'command.error : permit(this.#store, caller, command)',
    replace: 'command.error : null',
    why: 'Permissions are checked when a request arrives instead of when it is applied, although they may have changed since.',
    caughtBy: {
      test: {
        file: 'machine/auth/permit.test.ts',
        title: 'is rejected if users have changed since it was identified',
      },
    },
  },
  'users-lease-of-others': {
    file: 'machine/auth/permit.ts',
    find: "      this.#lease('write', lease)\n",
    replace: '      lease.length > 0\n',
    why: 'A user can attach keys to any lease, whose owner can then delete them (etcd before 3.6.11).',
    caughtBy: {
      test: {
        file: 'machine/auth/permit.test.ts',
        title: 'whose keys a user may not write can neither get its keys',
      },
    },
  },
  'users-nested-transaction-not-checked': {
    file: 'machine/auth/permit.ts',
    find: '        return this.#txn(request.value)\n',
    replace: '        return true\n',
    why: 'Permissions are not checked in nested transactions, which may read and write everything (CVE-2026-33343 of etcd).',
    caughtBy: {
      test: {
        file: 'machine/auth/permit.test.ts',
        title: 'nested transactions are checked, in both branches',
      },
    },
  },
  'users-previous-value-not-checked': {
    file: 'machine/auth/permit.ts',
    find: "      (!prevKv || allows(this.#rights, 'read', range)) &&\n",
    replace: '',
    why: 'A write returns the previous value to a user without permission to read the key (etcd before 3.6.11).',
    caughtBy: { test: { file: 'machine/auth/permit.test.ts', title: 'prev_kv needs READ too' } },
  },
  'watch-progress-before-its-start': {
    file: 'replica/etcd/watch-stream.ts',
    find: '    if (this.#parts.hub.sentRevision < start) return false\n',
    replace: '',
    why: 'A watch gets a progress notification from before its start revision (happened in 0.1.0).',
    caughtBy: { mode: 'raft-etcd' },
  },
  'watch-resumes-one-late': {
    file: 'machine/watch/hub.ts',
    find: `    const events = batchSince(this.#source, watcher.next, this.#limits)
`,
    replace: `    const events = batchSince(this.#source, watcher.next + 1, this.#limits)
`,
    why: 'A watch that resumes misses the changes of its first revision.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'watch-second-compaction-drops-the-first': {
    file: 'machine/watch/hub.ts',
    find: 'this.#saved = [...this.#saved, ...keepValues(lost)]',
    replace: 'this.#saved = keepValues(lost)',
    why: 'Of two compactions before a watch is served, the second drops the changes that were kept at the first, so the watch silently misses them.',
    caughtBy: { test: { file: 'machine/watch-compacted.test.ts', title: 'two compactions' } },
  },
  'watchers-in-step-behind-a-snapshot': {
    file: 'machine/watch/hub.ts',
    find: `  restored(): void {
`,
    replace: `  restored(): void {
    this.#skipToCurrent()
`,
    why: 'Watchers do not receive the changes that a restored snapshot contains (etcd 15271).',
    caughtBy: {
      mode: 'raft-etcd',
      rare: true,
      test: {
        file: 'machine/watch-hub.test.ts',
        title: 'every watcher receives exactly its changes',
      },
    },
  },
  'sweep-ignores-later-holds': {
    file: 'wal/page-files.ts',
    find: '    for (const spared of this.#sweeps) for (const index of indices) spared.add(index)\n',
    replace: '',
    why: 'A running sweep does not learn of a new hold, and deletes pages that the next checkpoint needs.',
    caughtBy: { test: { file: 'wal/page-files.test.ts', title: 'held after it began' } },
  },
  'sweep-ignores-earlier-holds': {
    file: 'wal/page-files.ts',
    find: 'new Set([...this.#holds].flat())',
    replace: 'new Set<number>()',
    why: 'A sweep deletes files of pages that were being written, sent or received when it began.',
    caughtBy: { test: { file: 'wal/page-files.test.ts', title: 'the last of its holds' } },
  },
  'hold-overtakes-a-deletion': {
    file: 'wal/page-files.ts',
    find: 'if (this.#unlinks === 0) task()',
    replace: 'if (this.#unlinks >= 0) task()',
    why: 'A receiver relies on a file of pages whose deletion is already under way.',
    caughtBy: { test: { file: 'wal/page-files.test.ts', title: 'held after it began' } },
  },
  'received-pages-not-held': {
    file: 'replica/snapshots/checkpoint-transfer.ts',
    find: '= pages.hold(files.map(({ index }) => index))',
    replace: '= pages.hold([])',
    why: 'A sweep deletes files of pages that have arrived, before the snapshot that lists them has its name.',
    caughtBy: {
      test: { file: 'replica/checkpoints.test.ts', title: 'sweeps run while it is received' },
    },
  },
  'kept-pages-never-verified': {
    file: 'replica/scrubber.ts',
    find: 'if (snapshots.mayHavePages) store',
    replace: 'if (snapshot.index < 0) store',
    why: 'A running node trusts the files of pages that its checkpoints share, and one wrong bit loses its store.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'damaged-pages-kept': {
    file: 'replica/scrubber.ts',
    find: '    if (isPageFile(file.name)) snapshots.unreadable.add(file.digest)\n',
    replace: '',
    why: 'The checkpoint that is to replace a damaged file of pages lists that file again.',
    caughtBy: { mode: 'raft-etcd' },
  },
  'log-never-verified': {
    file: 'replica/log-scrubber.ts',
    find: 'if (this.#queue.length === 0 && now >= dueAt.pass)',
    replace: 'if (this.#queue.length < 0 && now >= dueAt.pass)',
    why: 'A running node trusts its log, and one wrong bit loses the store of a lone node at its next start.',
    caughtBy: { mode: 'raft' },
  },
  'pbft-damaged-snapshot-kept': {
    file: 'consensus/pbft/snapshot.ts',
    find: '&& !s.diverged) takeSnapshot(s, out)',
    replace: '&& s.diverged) takeSnapshot(s, out)',
    why: 'An idle PBFT replica does not write its damaged snapshot again.',
    caughtBy: { mode: 'pbft' },
  },
  'sent-pages-not-held': {
    file: 'replica/snapshots/checkpoint-transfer.ts',
    find: 'store.pages.hold(files.map(({ index }) => index))',
    replace: 'store.pages.hold([])',
    why: 'The next checkpoint deletes files of pages that a transfer has yet to send.',
    caughtBy: {
      test: { file: 'replica/checkpoints.test.ts', title: 'being sent outlives the snapshots' },
    },
  },
  'written-pages-not-held': {
    file: 'replica/snapshots/writer.ts',
    find: 'pages.hold([index])',
    replace: 'pages.hold([])',
    why: 'A sweep deletes a new file of pages before the snapshot that lists it is written.',
    caughtBy: {
      test: { file: 'replica/checkpoints.test.ts', title: 'sweeps run while it is written' },
    },
  },
}
