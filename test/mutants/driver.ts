/** Bugs in the driver and the replica. */
import type { Bugs } from './support/mutant.js'

export const BUGS: Bugs = {
  'agreed-time-by-the-wall-clock': {
    file: 'replica/replica.ts',
    find: 'consensus.wallClock ? clock.wall() : now',
    replace: 'clock.wall()',
    why: "Over Raft agreed time follows the clock of the leader's machine, so leases expire early when that is set forward.",
    caughtBy: { test: { file: 'node/wall-clock.test.ts', title: 'agreed time goes on evenly' } },
  },
  'deadline-told-as-refusal': {
    file: 'replica/driver/pending.ts',
    find: `        pending.appendedTerm === NEVER
          ? { type: 'Overloaded', reason: UNPROPOSED, timedOut: true }`,
    replace: `        pending.appendedTerm <= Number.MAX_SAFE_INTEGER
          ? { type: 'Overloaded', reason: UNPROPOSED, timedOut: true }`,
    why: 'A node reports a request as not executed at its deadline, although it was appended and is executed later.',
    caughtBy: { mode: 'raft' },
  },
  'gate-opens-one-batch-early': {
    file: 'replica/driver/group-commit.ts',
    find: 'if (this.emittedBatch <= this.durableBatch) this.#leave(item)',
    replace: 'if (this.emittedBatch <= this.durableBatch + 1) this.#leave(item)',
    why: 'A reply is sent while the last batch that it depends on is not on disk yet, so a power loss can break its promise.',
    caughtBy: { mode: 'raft' },
  },
  'idle-leader-stamps-an-old-time': {
    file: 'replica/driver/driver.ts',
    find: 'if (this.#isQuiet || isEarly || hasStalled)',
    replace: 'if (isEarly)',
    why: 'An idle leader gives an entry the time of its last tick, so a lease ends before its time (happened in 0.2.0).',
    caughtBy: {
      mode: 'raft-etcd',
      rare: true,
      test: { file: 'driver/quiet-ticks.test.ts', title: 'reads its clock before it proposes' },
    },
  },
  'stalled-leader-stamps-an-old-time': {
    file: 'replica/driver/driver.ts',
    find: 'if (this.#isQuiet || isEarly || hasStalled)',
    replace: 'if (this.#isQuiet || isEarly)',
    why: 'A busy leader gives an entry the time from before its stall, so a lease expires early.',
    caughtBy: { mode: 'raft-stalls' },
  },
  'junk-read-for-ever': {
    file: 'replica/driver/inbox.ts',
    find: '    return (this.#counts.get(peer) ?? 0) >= this.#max\n',
    replace: '    return (this.#counts.get(peer) ?? 0) < 0\n',
    why: 'A replica that keeps sending invalid signatures is never ignored, so verifying them takes all the time of the others.',
    caughtBy: {
      test: {
        file: 'driver/driver.test.ts',
        title: '29: ignore a peer that keeps sending invalid messages for a while',
      },
    },
    attack: {
      numbers: [29],
      defence: 'a peer that keeps sending invalid signatures is ignored for a while',
    },
  },
  'log-released-before-the-record': {
    file: 'replica/driver/effects.ts',
    find: `        this.#commit.release(effect.through)
`,
    replace: `        this.#ports.wal.release(effect.through, this.#setup.core.status().snapshotIndex)
`,
    why: 'Log segments are deleted before the record of the snapshot that replaces them is on disk, so a power loss removes both.',
    caughtBy: { mode: 'raft' },
  },
  'mark-of-a-node-that-does-not-know': {
    file: 'replica/driver/stale-read-gate.ts',
    find: '    if (!this.#serving.isOpen && !this.#serving.isMarked) return\n',
    replace: '',
    why: 'A node that does not know what is committed writes a mark, and its next start serves old data because of it.',
    caughtBy: {
      test: {
        file: 'driver/serving.test.ts',
        title: 'writes no mark until the gate opens, if it has none of its last start',
      },
    },
  },
  'mark-of-an-earlier-start-ignored': {
    file: 'replica/driver/serving.ts',
    find: 'target: Math.max(recovered, shown),',
    replace: 'target: Math.max(recovered, isOfLastStart ? shown : 0),',
    why: 'After a start that failed, a PBFT replica serves a state older than one that it has served (happened in 0.2.0).',
    caughtBy: {
      mode: 'pbft',
      rare: true,
      test: {
        file: 'driver/serving.test.ts',
        title: 'what an earlier start than the last has served',
      },
    },
  },
  'one-peer-fills-the-inbox': {
    file: 'replica/driver/inbox.ts',
    find: 'own: () => queue }',
    replace: 'own: () => null }',
    why: 'One peer can fill the whole inbox, so the messages of all others are dropped.',
    caughtBy: {
      test: {
        file: 'driver/inbox.test.ts',
        title: '29: takes at most half of its capacity from a flooding peer',
      },
    },
    attack: { numbers: [29], defence: 'no peer can use more than half of the inbox' },
  },
  'pbft-any-bytes-wait': {
    file: 'base/fair-quota.ts',
    find: `  if (all.pieces > 0 && all.bytes + bytes > max.bytes) return false
`,
    replace: '',
    why: 'The size of waiting requests has no limit, so clients can use up the memory of a replica.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title: '28: rejects requests above the limit in bytes until some are executed',
      },
    },
  },
  'pbft-any-number-waits': {
    file: 'base/fair-quota.ts',
    find: `  if (all.pieces >= max.pieces) return false
`,
    replace: '',
    why: 'The number of waiting requests has no limit, so clients can use up the memory of a replica.',
    caughtBy: {
      test: {
        file: 'consensus/pbft/attacks-flooding.test.ts',
        title:
          '28: rejects requests above the limit, drops those of peers, and executes the waiting ones',
      },
    },
    attack: {
      numbers: [28],
      defence: 'the number of waiting requests is limited, and further ones are rejected at once',
    },
  },
  'proposes-while-the-log-is-full': {
    file: 'replica/driver/driver.ts',
    find: ` && this.coreStatus.isLogFull !== true`,
    replace: ``,
    why: 'Requests do not wait while the log is full, so all writes are rejected until a snapshot is written.',
    caughtBy: {
      test: {
        file: 'driver/driver.test.ts',
        title: 'wait while the log is full, at most until their deadline',
      },
    },
  },
  'read-overtakes-the-machine': {
    file: 'replica/driver/effects.ts',
    find: `    this.#ports.machine.inOrder(() => {
      if (!this.#stopped) this.#reads.end(id.number, { type: 'Ready' })
    })`,
    replace: "    this.#reads.end(id.number, { type: 'Ready' })",
    why: 'A read is answered before the machine has applied the entries that it must see.',
    caughtBy: { mode: 'raft' },
  },
  'reads-never-given-back': {
    file: 'replica/driver/reads.ts',
    find: `      this.size--
      waiter.done(outcome)
`,
    replace: `      waiter.done(outcome)
`,
    why: 'Answered reads still count as waiting, so after a number of them a node rejects all reads.',
    caughtBy: { mode: 'raft-small' },
  },
  'refusal-of-what-was-appended': {
    file: 'replica/driver/pending.ts',
    find: 'if (pending.appendedTerm === NEVER) this.#end(pending, outcome)',
    replace: 'if (pending.appendedTerm <= Number.MAX_SAFE_INTEGER) this.#end(pending, outcome)',
    why: 'A request that this node appended as an earlier leader is reported as not executed, and is executed later.',
    caughtBy: { mode: 'raft' },
  },
  'restore-answers-nobody': {
    file: 'replica/driver/effects.ts',
    find: `          this.#pending.restored((request) => machine.storedAnswer(request))
`,
    replace: '',
    why: 'Requests whose entries arrive as part of a snapshot are never answered.',
    caughtBy: { mode: 'raft' },
  },
  'shown-state-not-marked': {
    file: 'replica/driver/stale-read-gate.ts',
    find: 'const shown = Math.max(last.shown, appliedIndex)',
    replace: 'const shown = last.shown',
    why: 'A node does not record how far it has served its state, so after a restart it can serve an older one.',
    caughtBy: {
      mode: 'raft',
      rare: true,
      test: { file: 'driver/serving.test.ts', title: 'writes the mark before the machine applies' },
    },
  },
  'snapshot-deleted-before-it-is-restored': {
    file: 'replica/snapshots/retention.ts',
    find: 'queue.inOrder(() => files.removeBelow(keepFrom))',
    replace: 'files.removeBelow(keepFrom)',
    why: 'A node deletes a snapshot that its machine has not restored yet, and stops.',
    caughtBy: {
      test: {
        file: 'replica/replica.test.ts',
        title: 'stay until a Restore that waits for the machine has read them',
      },
    },
  },
  'snapshot-deleted-before-its-successor-is-recorded': {
    file: 'replica/snapshots/retention.ts',
    find: 'Math.min(this.#previousSnapshot, needed)',
    replace: 'status().snapshotIndex + 0 * needed',
    why: 'A node deletes the snapshot that the log on its disk names, so it cannot start after a power loss.',
    caughtBy: {
      test: { file: 'replica/replica.test.ts', title: 'stay while the log on disk may name them' },
    },
  },
  'stale-reads-before-recovery': {
    file: 'replica/driver/serving.ts',
    find: '    isOpen: false,\n',
    replace: '    isOpen: true,\n',
    why: 'A restarted node answers stale reads before it has applied what it had served before (happened in 0.1.0).',
    caughtBy: { mode: 'raft' },
  },
  'step-down-told-as-refusal': {
    file: 'replica/driver/pending.ts',
    find: "this.#end(pending, indeterminate('its leader stepped down'))",
    replace: "this.#end(pending, { type: 'Overloaded', reason: 'its leader stepped down' })",
    why: 'Requests pending when the leader steps down are reported as not executed, although their entries may still be committed.',
    caughtBy: { mode: 'raft' },
  },
  'sync-opens-the-gate-for-all': {
    file: 'replica/driver/group-commit.ts',
    find: 'this.gate.durable(batch)',
    replace: 'this.gate.durable(this.gate.emittedBatch)',
    why: 'A completed sync releases messages that depend on a later one, so a power loss can break their promises.',
    caughtBy: { mode: 'raft' },
  },
  'who-sends-most-is-read-most': {
    file: 'replica/driver/inbox.ts',
    find: '    queue.read += MESSAGE_COST_BYTES + (message.resume === undefined ? length : 0)\n',
    replace: '',
    why: 'Messages are read without regard to how much each peer sent, so all others wait behind a peer that floods.',
    caughtBy: {
      test: {
        file: 'driver/inbox.test.ts',
        title: '29: reads as much of a flooding peer as of others, by number and by size',
      },
    },
    attack: { numbers: [29], defence: 'messages are read from peers in turns, by number and size' },
  },
  'mark-not-renewed-at-a-start': {
    file: 'replica/commit-file.ts',
    find: 'if (this.found?.isOfLastStart === true) this.write(this.found)',
    replace: '',
    why: 'A start that commits nothing leaves no mark, so the next one serves nothing until it finds a leader.',
    caughtBy: {
      mode: 'raft',
      test: { file: 'replica/commit-file.test.ts', title: 'outlasts starts that commit nothing' },
    },
  },
  'outdated-mark-renewed': {
    file: 'replica/commit-file.ts',
    find: 'this.found?.isOfLastStart === true',
    replace: 'this.found !== null',
    why: 'A start renews a mark although a release without marks may have served later states, so the next one serves an older state.',
    caughtBy: {
      mode: 'raft',
      test: { file: 'replica/commit-file.test.ts', title: 'stays outdated' },
    },
  },
}
