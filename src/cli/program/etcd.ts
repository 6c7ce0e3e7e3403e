/** The commands that mirror etcdctl's and use etcd's API, so they also work against etcd. */
import { type Command, Option } from 'commander'
import { SERVE_FLAGS, shownDefault } from '../serve/flags.js'
import type { ClientFlags } from '../session.js'
import {
  archiveOption,
  clientOptions,
  consistencyOption,
  dataDirOption,
  env,
  hexOption,
  nodesOptions,
  number,
  operatorOptions,
  type SetExitCode,
  storeOptions,
  submitterOptions,
  targetFlags,
  withTarget,
  writeOutOption,
} from './options.js'
import { addSignedChanges } from './signed-changes.js'

export function addEtcd(program: Command, setExitCode: SetExitCode): void {
  addWatch(program)
  addLease(program)
  addHolding(program, setExitCode)
  addMembers(program, setExitCode)
  addSnapshot(program)
}

const revision = (flag: string) => number(flag, 0, Number.MAX_SAFE_INTEGER)

function addWatch(program: Command): void {
  storeOptions(program.command('watch').description('watch a key or a range of keys for changes'))
    .usage('[options] KEY [RANGE_END] [-- COMMAND...]')
    .argument(
      '[words...]',
      'COMMAND runs for each event, which it receives in ETCD_WATCH_... variables',
    )
    .option('--rev <n>', 'first revision to print (default: the next)', revision('--rev'))
    .option('--prefix', 'all keys that start with KEY')
    .option('--prev-kv', 'also print the previous key and value')
    .option('--progress-notify', 'print the current revision periodically while the watch is idle')
    .option('-i, --interactive', 'read watches from stdin, one per line: watch [flags] KEY')
    .addOption(writeOutOption())
    .addOption(hexOption())
    .action(async (words: string[], options) => {
      await (await import('../commands/watch.js')).watch(withDashes(words), options)
    })
}

/** Restores the `--` that Commander removes, which separates a watch's range from its command. */
function withDashes(words: readonly string[]): readonly string[] {
  const at = process.argv.indexOf('--')
  if (at === -1) return words
  const behind = process.argv.length - at - 1
  const from = words.length - behind
  return [...words.slice(0, from), '--', ...words.slice(from)]
}

function addLease(program: Command): void {
  const lease = program.command('lease').description('create, renew, show and revoke leases')
  const sub = (name: string, description: string) =>
    storeOptions(lease.command(name).description(description)).addOption(writeOutOption())
  sub('grant', 'create a lease')
    .argument('<ttl>', 'time to live, in seconds')
    .action(async (ttl, options) => (await import('../commands/lease.js')).grant(ttl, options))
  sub('revoke', 'revoke a lease and delete its keys')
    .argument('<id>', 'ID in hex')
    .action(async (id, options) => (await import('../commands/lease.js')).revoke(id, options))
  sub('timetolive', 'show the remaining time of a lease')
    .argument('<id>', 'ID in hex')
    .option('--keys', 'also show its keys')
    .action(async (id, options) => (await import('../commands/lease.js')).timeToLive(id, options))
  sub('list', 'list all leases').action(async (options) =>
    (await import('../commands/lease.js')).list(options),
  )
  sub('keep-alive', 'renew a lease until interrupted')
    .argument('<id>', 'ID in hex')
    .option('--once', 'renew the lease once and exit')
    .action(async (id, options) => (await import('../commands/lease.js')).keepAlive(id, options))
}

function addHolding(program: Command, setExitCode: SetExitCode): void {
  storeOptions(
    program.command('lock').description('hold a lock until interrupted or while a command runs'),
  )
    .argument('<name>')
    .argument(
      '[command...]',
      'command to run; receives ETCD_LOCK_KEY and the fencing token ETCD_LOCK_REV',
    )
    .option(
      '--ttl <seconds>',
      'seconds until the lock is released if this process fails',
      number('--ttl', 0, 9e9),
      10,
    )
    .addOption(writeOutOption())
    .addOption(hexOption())
    .passThroughOptions()
    .action(async (name, command, options) => {
      setExitCode(await (await import('../commands/hold.js')).lock(name, command, options))
    })
  storeOptions(
    program.command('elect').description('campaign in a leader election, or observe one'),
  )
    .argument('<name>')
    .argument('[proposal]')
    .option('-l, --listen', 'print the current leader and each leader change')
    .addOption(writeOutOption())
    .addOption(hexOption())
    .action(async (name, proposal, options) => {
      setExitCode(await (await import('../commands/hold.js')).elect(name, proposal, options))
    })
}

function addMembers(program: Command, setExitCode: SetExitCode): void {
  const endpoint = program
    .command('endpoint')
    .description('show the status, health or hash of each endpoint')
  const ask = (name: string, description: string) =>
    nodesOptions(endpoint.command(name).description(description))
      .option('--cluster', 'use all cluster members instead of --endpoints')
      .addOption(writeOutOption())
  ask('status', 'show version, size, leader, term and index').action(async (options) => {
    setExitCode(await (await import('../commands/endpoint.js')).status(options))
  })
  ask(
    'health',
    'check that each endpoint serves linearizable reads and has no active alarm',
  ).action(async (options) => {
    setExitCode(await (await import('../commands/endpoint.js')).health(options))
  })
  ask('hashkv', 'show a hash of the store, to compare members at the same revision')
    .option('--rev <n>', 'hash up to this revision', revision('--rev'))
    .action(async (options) => {
      setExitCode(await (await import('../commands/endpoint.js')).hashKv(options))
    })
  const member = program
    .command('member')
    .description('list, add, remove and replace cluster members')
  operatorOptions(member.command('list').description('list all members and their addresses'))
    .option('--hex', 'print IDs in hex in all formats')
    .addOption(archiveOption())
    .addOption(writeOutOption())
    .action(async (_, command) =>
      withTarget(command, true, (await import('../commands/member.js')).list),
    )
  const changes = () => import('../commands/member-change.js')
  // Never run the node in the CLI for a membership change, since it would have no peer port.
  const change = (
    command: Command,
    run: (word: string, flags: ClientFlags) => Promise<void>,
    word: string,
  ) => withTarget(command, false, (flags) => run(word, flags))
  const peerUrls = () =>
    new Option('--peer-urls <urls>', 'peer URLs of the member, comma-separated')
  const keys = () => import('../commands/member-key.js')
  const signedChange = (name: string, description: string, file: string) =>
    submitterOptions(clientOptions(member.command(name).description(description))).option(
      '--change-file <file>',
      `PBFT: file that collects the signatures for this change (default: NAME-${file}.json)`,
    )
  const publicKey = () =>
    new Option('--public-key <hex>', 'PBFT: public key of the new replica, from quorate keygen')
  signedChange('add', 'add a member; run this before starting the new node', 'add')
    .argument('<name>')
    .addOption(peerUrls())
    .option('--learner', 'add as a learner, which does not vote until it is promoted')
    .addOption(publicKey())
    .option('--client-url <url>', 'PBFT: client URL of the new replica, or none')
    .action(async (name, options, command) => {
      const isPbft = (options.publicKey ?? options.clusterFile) !== undefined
      await change(command, isPbft ? (await keys()).addReplica : (await changes()).add, name)
    })
  nodesOptions(member.command('token').description('print a new join token for an added member'))
    .argument('<peer_url>', 'peer URL that the member was added with')
    .action(async (peerUrl, _, command) => change(command, (await changes()).token, peerUrl))
  signedChange('remove', 'remove a member permanently', 'remove')
    .argument('<member>', 'name, or ID in hex')
    .action(async (id, options, command) => {
      const isPbft = options.clusterFile !== undefined
      await change(command, isPbft ? (await keys()).removeReplica : (await changes()).remove, id)
    })
  nodesOptions(member.command('update').description('change the peer URLs of a member'))
    .argument('<member>', 'name, or ID in hex')
    .addOption(peerUrls())
    .action(async (id, _, command) => change(command, (await changes()).update, id))
  nodesOptions(member.command('promote').description('promote a learner to a voting member'))
    .argument('<member>', 'name, or ID in hex')
    .action(async (id, _, command) => change(command, (await changes()).promote, id))
  signedChange('replace', 'replace a member with a new one', 'key-change')
    .argument('<member>', 'name or ID')
    .addOption(peerUrls())
    .addOption(publicKey())
    .action(async (old, options, command) => {
      const isPbft = options.publicKey !== undefined
      await change(command, isPbft ? (await keys()).replaceKey : (await changes()).replace, old)
    })
  for (const command of member.commands) command.addOption(dataDirOption())
  addSignedChanges(member)
  nodesOptions(program.command('move-leader').description('transfer leadership to a member, by ID'))
    .argument('<member_id>', 'ID in hex')
    .action(async (id, options) => (await import('../commands/member.js')).moveLeader(id, options))
  operatorOptions(program.command('compaction').description('delete the history before a revision'))
    .argument('<revision>')
    .option('--physical', 'wait until the space has been freed')
    .action(async (rev, options) => {
      await (await import('../commands/maintenance.js')).compaction(rev, options)
    })
  nodesOptions(
    program.command('defrag').description('release the memory and disk space freed by compaction'),
  )
    .option('--cluster', 'use all cluster members instead of --endpoints')
    .action(async (options) => {
      setExitCode(await (await import('../commands/endpoint.js')).defrag(options))
    })
  const alarm = program.command('alarm').description('list and disarm alarms, such as NOSPACE')
  for (const verb of ['list', 'disarm'] as const)
    operatorOptions(
      alarm.command(verb).description(verb === 'list' ? 'list all alarms' : 'disarm all alarms'),
    )
      .addOption(writeOutOption())
      .action(async (options) => (await import('../commands/maintenance.js')).alarm(verb, options))
}

/** Adds etcdctl's `check perf` under `check`, which is otherwise the history checker. */
export function addPerf(check: Command, setExitCode: SetExitCode): void {
  clientOptions(check.command('perf').description("run etcdctl's performance check for a minute"))
    .addOption(
      new Option('--load <size>', 'workload: small, medium, large or xLarge')
        .choices(['s', 'small', 'm', 'medium', 'l', 'large', 'xl', 'xLarge'])
        .default('s'),
    )
    .option(
      '--prefix <prefix>',
      'prefix of the test keys, which are deleted afterwards',
      '/etcdctl-check-perf/',
    )
    .option('--auto-compact', 'compact afterwards')
    .option('--auto-defrag', 'defragment every endpoint afterwards')
    .action(async (options) => {
      setExitCode(await (await import('../commands/perf.js')).perf(options))
    })
}

function addSnapshot(program: Command): void {
  const snapshot = program
    .command('snapshot')
    .description("save, check and restore backups in etcd's format")
  clientOptions(snapshot.command('save').description("save a member's state to a file"))
    .addOption(
      env(new Option('--cluster-file <file>', 'PBFT: public keys of the replicas to trust')),
    )
    .addOption(
      env(
        new Option(
          '--signing-key <file>',
          "PBFT: root's private key, required for f+1 replicas to confirm the backup",
        ),
      ),
    )
    .argument(
      '<file>',
      'file, directory (for a timestamped, verified backup), s3://BUCKET/FILE, s3://BUCKET/FOLDER/, or - for stdout',
    )
    .option(
      '--keep <n>',
      'when saving to a directory, keep only the latest n backups',
      number('--keep', 1, 100_000),
    )
    .addOption(consistencyOption('stale saves a member without a quorum, which may lack writes'))
    .addOption(dataDirOption())
    .addOption(archiveOption())
    .action(async (file, _, command) => {
      const { save, saveStoppedReplica } = await import('../commands/snapshot-save.js')
      if (await saveStoppedReplica(file, targetFlags(command))) return
      await withTarget(command, true, (flags) => save(file, flags))
    })
  snapshot
    .command('status')
    .description('verify a backup and print its hash, revision and size')
    .argument(
      '<file>',
      'backup file or directory (uses the latest backup); a local path or s3://BUCKET/PATH',
    )
    .addOption(writeOutOption())
    .action(async (file, options) =>
      (await import('../commands/snapshot.js')).status(file, options),
    )
  const restore = snapshot
    .command('restore')
    .description("create a member's data directory from a Quorate or etcd backup")
    .argument(
      '<file>',
      'backup file, directory (uses the latest backup) or archive; a local path or s3://BUCKET/PATH',
    )
  for (const flag of RESTORE_FLAGS) {
    const shown = shownDefault(flag)
    const text = shown === '' ? flag.help : `${flag.help} (default: ${shown})`
    restore.option(`--${flag.name} <${flag.argument}>`, text)
  }
  restore
    .option('--wal-dir <dir>', 'no effect; the log is in --data-dir')
    .option(
      '--at <time>',
      'restore an archive to this time, such as 2030-01-01T12:00Z or "10m ago"',
    )
    .option(
      '--revision <n>',
      'restore an archive to this revision',
      number('--revision', 1, Number.MAX_SAFE_INTEGER),
    )
    .option('--branch <id>', 'branch to restore from a forked archive; see `snapshot list`')
    .option(
      '--skip-hash-check',
      "skip the checksum; required for a copy of etcd's db file, which has none",
    )
    .option(
      '--bump-revision <n>',
      'raise the restored revision at least by this number; 0 keeps the revisions and the history',
      revision('--bump-revision'),
    )
    .option('--mark-compacted', 'accepted as in etcdutl; the raise always compacts the history')
    .action(async (file, options, command: Command) => {
      const sourceOf = (name: string) => command.getOptionValueSource(name) ?? 'default'
      await (await import('../commands/snapshot-restore.js')).restore(file, options, sourceOf)
    })
  addArchive(snapshot)
  addTakeOver(snapshot)
}

function addArchive(snapshot: Command): void {
  const commands = () => import('../commands/snapshot-archive.js')
  snapshot
    .command('list')
    .description('list the points in time that an archive can restore')
    .argument('<archive>', 'a directory, or s3://BUCKET/PREFIX')
    .option('--verify', 'read all backups and archived changes, and verify the resulting states')
    .option('--json', 'print JSON')
    .action(async (place, options) => (await commands()).list(place, options))
  snapshot
    .command('renew')
    .description('ask the leader to save a new backup to its archive, for example after corruption')
    .argument('<archive>', 'a directory, or s3://BUCKET/PREFIX')
    .action(async (place) => (await commands()).renew(place))
  snapshot
    .command('forget')
    .description('resolve an archive fork by deleting the data that belongs only to one branch')
    .argument('<archive>', 'a directory, or s3://BUCKET/PREFIX')
    .requiredOption('--branch <id>', 'branch to delete; see `snapshot list`')
    .action(async (place, options) => (await commands()).forget(place, options))
  snapshot
    .command('detach')
    .description('detach a data directory from its archive, without changing the archive')
    .argument('<dir>', 'the data directory; its node may be running')
    .action(async (dir) => (await import('../commands/snapshot-detach.js')).detach(dir))
}

function addTakeOver(snapshot: Command): void {
  snapshot
    .command('salvage')
    .description('recover the readable keys of a stopped, corrupt node, and report the lost ones')
    .argument('<dir>', "the node's data directory, which is not changed")
    .argument('<file>', 'the backup to write')
    .action(async (dir, file) => {
      await (await import('../commands/snapshot-salvage.js')).salvage(dir, file)
    })
  snapshot
    .command('take-over')
    .description('convert a stopped etcd member into the first member of a Quorate cluster')
    .argument('<dir>', "etcd's data directory")
    .option('--dry-run', 'check and print everything, but write nothing')
    .addOption(
      new Option('--undo', "roll back to etcd by moving Quorate's files aside").conflicts('dryRun'),
    )
    .option(
      '--data-dir <dir>',
      "directory for Quorate's files (default: next to etcd's files, which are kept)",
    )
    .option('--wal-dir <dir>', "etcd's --wal-dir, if it had one")
    .option('--name <name>', "name of this member (default: as in etcd's data)")
    .option('--initial-cluster <members>', "name=url of every member (default: as in etcd's data)")
    .option('--initial-cluster-token <token>', 'name of the cluster (default: quorate-cluster)')
    .action(async (dir, options, command: Command) => {
      const sourceOf = (name: string) => command.getOptionValueSource(name) ?? 'default'
      await (await import('../commands/snapshot-take-over.js')).takeOver(dir, options, sourceOf)
    })
}

/** The flags of `serve` that identify a member. */
const RESTORE_FLAGS = SERVE_FLAGS.filter(({ name }) =>
  [
    'name',
    'data-dir',
    'initial-cluster',
    'initial-cluster-token',
    'initial-advertise-peer-urls',
    'protocol',
    'cluster-file',
  ].includes(name),
)
