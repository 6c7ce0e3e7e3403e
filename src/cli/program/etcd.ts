/** etcdctl's other verbs, over etcd's API: they work against etcd as well. */
import { type Command, Option } from 'commander'
import { SERVE_FLAGS, shownDefault } from '../serve-flags.js'
import type { ClientFlags } from '../session.js'
import {
  archiveOption,
  clientOptions,
  dataDirOption,
  env,
  hexOption,
  nodesOptions,
  number,
  operatorOptions,
  reaching,
  type SetExitCode,
  storeOptions,
  submitterOptions,
  writeOutOption,
} from './options.js'

export function addEtcd(program: Command, setExitCode: SetExitCode): void {
  addWatch(program)
  addLease(program)
  addHolding(program, setExitCode)
  addMembers(program, setExitCode)
  addSnapshot(program)
}

const revision = (flag: string) => number(flag, 0, Number.MAX_SAFE_INTEGER)

function addWatch(program: Command): void {
  storeOptions(
    program.command('watch').description('print the changes of a key or a range of keys'),
  )
    .usage('[options] KEY [RANGE_END] [-- COMMAND...]')
    .argument('[words...]', 'COMMAND runs for each change, described by variables ETCD_WATCH_...')
    .option('--rev <n>', 'first revision to print (default: the next)', revision('--rev'))
    .option('--prefix', 'all keys that start with KEY')
    .option('--prev-kv', 'also print the previous key and value')
    .option('--progress-notify', 'print the current revision regularly while nothing changes')
    .option('-i, --interactive', 'read watches from stdin, one per line: watch [flags] KEY')
    .addOption(writeOutOption())
    .addOption(hexOption())
    .action(async (words: string[], options) => {
      await (await import('../commands/watch.js')).watch(withDashes(words), options)
    })
}

/** Puts back the `--` that Commander removes. After it nothing is a flag. */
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
    .argument('<ttl>', 'seconds')
    .action(async (ttl, options) => (await import('../commands/lease.js')).grant(ttl, options))
  sub('revoke', 'end a lease and delete its keys')
    .argument('<id>', 'in hex')
    .action(async (id, options) => (await import('../commands/lease.js')).revoke(id, options))
  sub('timetolive', 'show the remaining time of a lease')
    .argument('<id>', 'in hex')
    .option('--keys', 'also show its keys')
    .action(async (id, options) => (await import('../commands/lease.js')).timeToLive(id, options))
  sub('list', 'list all leases').action(async (options) =>
    (await import('../commands/lease.js')).list(options),
  )
  sub('keep-alive', 'renew a lease until interrupted')
    .argument('<id>', 'in hex')
    .option('--once', 'renew it once')
    .action(async (id, options) => (await import('../commands/lease.js')).keepAlive(id, options))
}

function addHolding(program: Command, setExitCode: SetExitCode): void {
  storeOptions(
    program
      .command('lock')
      .description('acquire a lock, and hold it until interrupted or while a command runs'),
  )
    .argument('<name>')
    .argument('[command...]', 'runs with ETCD_LOCK_KEY and the fencing token ETCD_LOCK_REV')
    .option(
      '--ttl <seconds>',
      'seconds until the lock is free if this process fails',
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
    program.command('elect').description('take part in a leader election, or observe one'),
  )
    .argument('<name>')
    .argument('[proposal]')
    .option('-l, --listen', 'print the leader, and each new one')
    .addOption(writeOutOption())
    .addOption(hexOption())
    .action(async (name, proposal, options) => {
      setExitCode(await (await import('../commands/hold.js')).elect(name, proposal, options))
    })
}

function addMembers(program: Command, setExitCode: SetExitCode): void {
  const endpoint = program.command('endpoint').description('show the state of each endpoint')
  const ask = (name: string, description: string) =>
    nodesOptions(endpoint.command(name).description(description))
      .option('--cluster', 'all members of the cluster, instead of --endpoints')
      .addOption(writeOutOption())
  ask('status', 'show version, size, leader, term and index').action(async (options) => {
    setExitCode(await (await import('../commands/endpoint.js')).status(options))
  })
  ask('health', 'check that it serves linearizable reads, and that no alarm is active').action(
    async (options) => {
      setExitCode(await (await import('../commands/endpoint.js')).health(options))
    },
  )
  ask('hashkv', 'show a hash of the store, to compare members at the same revision')
    .option('--rev <n>', 'hash up to this revision', revision('--rev'))
    .action(async (options) => {
      setExitCode(await (await import('../commands/endpoint.js')).hashKv(options))
    })
  const member = program.command('member').description('list and change the members of the cluster')
  operatorOptions(member.command('list').description('list all members and their addresses'))
    .option('--hex', 'print ids in hex in all formats')
    .addOption(archiveOption())
    .addOption(writeOutOption())
    .action(async (_, command) =>
      reaching(command, true, (await import('../commands/member.js')).list),
    )
  const changes = () => import('../commands/member-change.js')
  // The node of a command has no peer port, so only a program's can change its members.
  const change = (
    command: Command,
    run: (word: string, flags: ClientFlags) => Promise<void>,
    word: string,
  ) => reaching(command, false, (flags) => run(word, flags))
  const peerUrls = () => new Option('--peer-urls <urls>', 'where the other members connect to it')
  const keys = () => import('../commands/member-key.js')
  const signedChange = (name: string, description: string, file: string) =>
    submitterOptions(clientOptions(member.command(name).description(description))).option(
      '--change-file <file>',
      `PBFT: the change to be signed (default: NAME-${file}.json)`,
    )
  const publicKey = () =>
    new Option('--public-key <hex>', 'PBFT: the key of the new replica, from quorate keygen')
  signedChange('add', 'add a member; then start it', 'add')
    .argument('<name>')
    .addOption(peerUrls())
    .option('--learner', 'without a vote until it is promoted')
    .addOption(publicKey())
    .option('--client-url <url>', 'PBFT: where clients connect to it, or none')
    .action(async (name, options, command) => {
      const isPbft = (options.publicKey ?? options.clusterFile) !== undefined
      await change(command, isPbft ? (await keys()).addReplica : (await changes()).add, name)
    })
  nodesOptions(member.command('token').description('print a new join token for an added member'))
    .argument('<peer_url>', 'the URL with which it was added')
    .action(async (peerUrl, _, command) => change(command, (await changes()).token, peerUrl))
  signedChange('remove', 'remove a member permanently', 'remove')
    .argument('<member>', 'name, or id in hex')
    .action(async (id, options, command) => {
      const isPbft = options.clusterFile !== undefined
      await change(command, isPbft ? (await keys()).removeReplica : (await changes()).remove, id)
    })
  nodesOptions(member.command('update').description('change the peer URLs of a member'))
    .argument('<member>', 'name, or id in hex')
    .addOption(peerUrls())
    .action(async (id, _, command) => change(command, (await changes()).update, id))
  nodesOptions(member.command('promote').description('give a learner its vote'))
    .argument('<member>', 'name, or id in hex')
    .action(async (id, _, command) => change(command, (await changes()).promote, id))
  signedChange('replace', 'replace a member by a new one', 'key-change')
    .argument('<member>', 'name or id')
    .addOption(peerUrls())
    .addOption(publicKey())
    .action(async (old, options, command) => {
      const isPbft = options.publicKey !== undefined
      await change(command, isPbft ? (await keys()).replaceKey : (await changes()).replace, old)
    })
  for (const command of member.commands) command.addOption(dataDirOption())
  member
    .command('sign')
    .description('PBFT: agree to a change of the replicas, also offline')
    .argument('<file>', 'from quorate member add, remove or replace')
    .option('--signing-key <file>', 'private key of a replica')
    .action(async (file, options) => {
      ;(await keys()).sign(file, options)
    })
  member
    .command('verify')
    .description('PBFT: check that the replicas have signed for the keys in a newer cluster file')
    .argument('<file>', 'the newer file')
    .option('--cluster-file <file>', 'the trusted file')
    .action(async (file, options) => {
      ;(await keys()).verify(file, options)
    })
  nodesOptions(program.command('move-leader').description('transfer leadership to another member'))
    .argument('<member_id>', 'in hex')
    .action(async (id, options) => (await import('../commands/member.js')).moveLeader(id, options))
  operatorOptions(program.command('compaction').description('delete the history before a revision'))
    .argument('<revision>')
    .option('--physical', 'wait until the space is free')
    .action(async (rev, options) => {
      await (await import('../commands/maintenance.js')).compaction(rev, options)
    })
  nodesOptions(
    program
      .command('defrag')
      .description('give back the memory and disk space that compactions have freed'),
  )
    .option('--cluster', 'all members of the cluster, instead of --endpoints')
    .action(async (options) => {
      setExitCode(await (await import('../commands/endpoint.js')).defrag(options))
    })
  const alarm = program.command('alarm').description('list and disarm alarms, such as NOSPACE')
  for (const verb of ['list', 'disarm'] as const)
    operatorOptions(
      alarm.command(verb).description(verb === 'list' ? 'list all alarms' : 'end all alarms'),
    )
      .addOption(writeOutOption())
      .action(async (options) => (await import('../commands/maintenance.js')).alarm(verb, options))
}

/** Below `check`, whose other meaning is the checker of histories: etcdctl's `check perf`. */
export function addPerf(check: Command, setExitCode: SetExitCode): void {
  clientOptions(check.command('perf').description("run etcdctl's performance check for a minute"))
    .addOption(
      new Option('--load <size>', 'workload: small, medium, large or xLarge')
        .choices(['s', 'small', 'm', 'medium', 'l', 'large', 'xl', 'xLarge'])
        .default('s'),
    )
    .option(
      '--prefix <prefix>',
      'prefix of the keys that it writes and deletes',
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
          "PBFT: root's private key, to have f+1 replicas confirm the backup",
        ),
      ),
    )
    .argument(
      '<file>',
      'a file, a folder for a dated and verified backup, s3://BUCKET/FILE, s3://BUCKET/FOLDER/, or - for stdout',
    )
    .option(
      '--keep <n>',
      'in a folder: afterwards delete all but the newest n backups',
      number('--keep', 1, 100_000),
    )
    .addOption(dataDirOption())
    .addOption(archiveOption())
    .action(async (file, _, command) => {
      const { save } = await import('../commands/snapshot-save.js')
      await reaching(command, true, (flags) => save(file, flags))
    })
  snapshot
    .command('status')
    .description('check a backup and show its contents')
    .argument('<file>', 'a backup, or a folder for its newest one; also as s3://BUCKET/PATH')
    .addOption(writeOutOption())
    .action(async (file, options) =>
      (await import('../commands/snapshot.js')).status(file, options),
    )
  const restore = snapshot
    .command('restore')
    .description("create a member's data directory from a backup, also of etcd")
    .argument(
      '<file>',
      'a backup, a folder for its newest one, or an archive; also as s3://BUCKET/PATH',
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
      'of an archive: its state at this time, such as 2030-01-01T12:00Z or "10m ago"',
    )
    .option(
      '--revision <n>',
      'of an archive: its state at this revision',
      number('--revision', 1, Number.MAX_SAFE_INTEGER),
    )
    .option('--branch <id>', 'of a forked archive: the branch that `snapshot list` shows')
    .option('--skip-hash-check', "for a copy of etcd's db file, which has no checksum")
    .option(
      '--bump-revision <n>',
      'increase the revision by this number',
      revision('--bump-revision'),
    )
    .option('--mark-compacted', 'with --bump-revision: make clients restart their old watches')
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
    .description('show the moments that an archive can restore')
    .argument('<archive>', 'a folder, or s3://BUCKET/PREFIX')
    .option('--verify', 'read every backup and piece, and check the states that they lead to')
    .option('--json', 'print JSON')
    .action(async (place, options) => (await commands()).list(place, options))
  snapshot
    .command('renew')
    .description('have the leader save a new backup in its archive, as after damage')
    .argument('<archive>', 'a folder, or s3://BUCKET/PREFIX')
    .action(async (place) => (await commands()).renew(place))
  snapshot
    .command('forget')
    .description('end a fork of an archive: delete what only one of its histories has')
    .argument('<archive>', 'a folder, or s3://BUCKET/PREFIX')
    .requiredOption('--branch <id>', 'the branch to delete, as `snapshot list` shows it')
    .action(async (place, options) => (await commands()).forget(place, options))
  snapshot
    .command('detach')
    .description('make a data directory forget its archive, which is not changed')
    .argument('<dir>', 'the data directory; its node may be running')
    .action(async (dir) => (await import('../commands/snapshot-detach.js')).detach(dir))
}

function addTakeOver(snapshot: Command): void {
  snapshot
    .command('salvage')
    .description('save the readable keys of a stopped, damaged node, and name the lost ones')
    .argument('<dir>', "the node's data directory, which is not changed")
    .argument('<file>', 'the backup to write')
    .action(async (dir, file) => {
      await (await import('../commands/snapshot-salvage.js')).salvage(dir, file)
    })
  snapshot
    .command('take-over')
    .description('make the first member of a cluster from a stopped member of etcd')
    .argument('<dir>', "etcd's data directory")
    .option('--dry-run', 'check and print everything, but write nothing')
    .addOption(
      new Option('--undo', "go back to etcd: move Quorate's files aside").conflicts('dryRun'),
    )
    .option('--data-dir <dir>', "where Quorate's files go (default: beside etcd's, which stay)")
    .option('--wal-dir <dir>', "etcd's --wal-dir, if it had one")
    .option('--name <name>', "name of this member (default: as in etcd's data)")
    .option('--initial-cluster <members>', "name=url of every member (default: as in etcd's data)")
    .option('--initial-cluster-token <token>', 'name of the cluster (default: quorate-cluster)')
    .action(async (dir, options, command: Command) => {
      const sourceOf = (name: string) => command.getOptionValueSource(name) ?? 'default'
      await (await import('../commands/snapshot-take-over.js')).takeOver(dir, options, sourceOf)
    })
}

/** Those of `serve` that say who a member is. */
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
