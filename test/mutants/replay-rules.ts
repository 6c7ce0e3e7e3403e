/** Each of these applies a rule of the state machine before the log has enabled its feature. */
import type { Bugs, CaughtBy } from './support/mutant.js'

const byLog = (name: string): CaughtBy => ({
  test: { file: 'machine/released-logs.test.ts', title: `the log of ${name} gives` },
})

export const BUGS: Bugs = {
  'replay-forces-users': {
    file: 'machine/kv/kv-machine.ts',
    find: "features?.has('users') === true",
    replace: 'true',
    why: 'A command for users that was rejected as unknown is executed at a replay.',
    caughtBy: byLog('users'),
  },
  'replay-forces-senders': {
    file: 'machine/machine.ts',
    find: "this.#cluster.features.has('senders')",
    replace: 'true',
    why: 'Older sessions belong to the members, and their clients lose them.',
    caughtBy: byLog('senders'),
  },
  'replay-forces-checkpoints': {
    file: 'machine/machine.ts',
    find: "this.#cluster.features.has('checkpoints')",
    replace: 'true',
    why: 'A member writes checkpoints before the log has enabled them.',
    caughtBy: byLog('checkpoints'),
  },
  'replay-forces-user-sessions': {
    file: 'machine/machine.ts',
    find: "this.#cluster.features.has('userSessions')",
    replace: 'true',
    why: 'An acknowledged write of a deleted user is lost at a replay.',
    caughtBy: byLog('userSessions'),
  },
  'replay-forces-reserve': {
    file: 'machine/kv/alarms.ts',
    find: "features?.has('reserve') === true",
    replace: 'true',
    why: 'A write that a full store rejected is executed at a replay.',
    caughtBy: byLog('reserve'),
  },
  'replay-forces-maintenance-votes': {
    file: 'machine/cluster-state.ts',
    find: "this.#features.has('maintenanceVotes')",
    replace: 'true',
    why: 'Votes that were ignored raise an alarm at a replay.',
    caughtBy: byLog('maintenanceVotes'),
  },
  'replay-forces-confirmed-backups': {
    file: 'machine/kv/backup-command.ts',
    find: "features?.has('confirmedBackups')",
    replace: 'true',
    why: 'Replicas store different results for a backup command.',
    caughtBy: byLog('confirmedBackups'),
  },
  'replay-forces-lease-grace': {
    file: 'machine/kv/lease-commands.ts',
    find: "features?.has('leaseGrace') ?",
    replace: 'true ?',
    why: 'A lease that had expired still has its keys at a replay.',
    caughtBy: byLog('leaseGrace'),
  },
  'replay-forces-restored-lease-grace': {
    file: 'machine/kv/lease-commands.ts',
    find: "features?.has('leaseGrace') === true",
    replace: 'true',
    why: 'A restored lease expires at a later entry than it did.',
    caughtBy: byLog('a restored lease without leaseGrace'),
  },
  'replay-forces-built-in-roles': {
    file: 'machine/auth/auth-commands.ts',
    find: "features?.has('governance') === true",
    replace: 'true',
    why: 'A grant of a role that did not exist succeeds at a replay.',
    caughtBy: byLog('governance'),
  },
  'replay-forces-admin-changes': {
    file: 'machine/cluster-state.ts',
    find: "!this.#features.has('governance')",
    replace: 'false',
    why: 'A signed change that was rejected is executed at a replay.',
    caughtBy: byLog('governance'),
  },
  'replay-forces-change-number': {
    file: 'machine/cluster-state.ts',
    find: "this.#features.has('governance') ?",
    replace: 'true ?',
    why: 'A replica offers a number for a signed change that it would reject.',
    caughtBy: byLog('governance'),
  },
  'replay-forces-keyed-frames': {
    file: 'machine/kv/snapshot.ts',
    find: "features?.has('keyedFrames') === true",
    replace: 'true',
    why: 'A snapshot of the store differs from the one that the replicas certified.',
    caughtBy: byLog('keyedFrames'),
  },
  'replay-forces-snapshot-hashes': {
    file: 'machine/machine.ts',
    find: "this.#cluster.features.has('snapshotHashes')",
    replace: 'true',
    why: 'A snapshot of a custom machine differs from the one that the replicas certified.',
    caughtBy: byLog('snapshotHashes'),
  },
  'replay-forces-concurrent-reads': {
    file: 'machine/machine.ts',
    find: "this.#cluster.features.has('concurrentReads')",
    replace: 'true',
    why: 'An ordered read is not finished within its entry, as it is on the other replicas.',
    caughtBy: byLog('concurrentReads'),
  },
}
