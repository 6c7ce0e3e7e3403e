/** Commands that inspect a running cluster, change it, or inject faults into it. */
import { type Command, Option } from 'commander'
import {
  archiveOption,
  clientOptions,
  dataDirOption,
  duration,
  env,
  nodesOptions,
  number,
  operatorOptions,
  peerOptions,
  probability,
  type SetExitCode,
  submitterOptions,
  withTarget,
} from './options.js'

export function addCluster(program: Command, setExitCode: SetExitCode): void {
  const client = (name: string, description: string) =>
    nodesOptions(program.command(name).description(description))
  client('status', 'show cluster problems and the state of each node')
    .option('--json', 'print JSON')
    .option('--cluster', 'also query members that are not in --endpoints')
    .addOption(
      new Option(
        '--check [severity]',
        'exit with 1 if there is a problem of at least this severity',
      )
        .choices(['warning', 'critical'])
        .preset('warning'),
    )
    .addOption(dataDirOption())
    .addOption(archiveOption())
    .action(async (options, command) => {
      const { status } = await import('../commands/status.js')
      // --check must fail while the application is down, so the CLI does not start the node for it.
      setExitCode(await withTarget(command, options.check === undefined, status))
    })
  operatorOptions(
    program.command('partition').description('inject a network partition between groups of nodes'),
  )
    .argument(
      '<groups...>',
      'groups of comma-separated node names; unlisted nodes stay connected to all groups',
    )
    .option('--one-way', 'only drop messages from the first group to the others')
    .option(
      '--ttl <duration>',
      'remove the fault after this duration, such as 30s',
      duration('--ttl'),
    )
    .action(async (groups, options) => {
      await (await import('../commands/partition.js')).partition(groups, options)
    })
  addInit(program)
  addRelocate(program)
  addUpgrade(program)
  addFaults(program)
  operatorOptions(program.command('heal').description('remove all injected partitions'))
    .argument('[names...]', 'only on these nodes')
    .action(async (names, options) => {
      await (await import('../commands/partition.js')).heal(names, options)
    })
  client('scale', 'set the desired members of an auto-join cluster')
    .argument('<members...>', 'number or names of the desired members; all others are removed')
    .addOption(
      new Option(
        '--from <members>',
        'current members; if they equal the desired members, a failure is only a warning',
      ).env('QUORATE_SCALE_FROM'),
    )
    .addOption(
      new Option(
        '--if-deployed',
        'do nothing unless --from is set, for example before the first deployment',
      ).env('QUORATE_SCALE_IF_DEPLOYED'),
    )
    .addOption(
      new Option('--grow-only', 'fail instead of removing a member').env('QUORATE_SCALE_GROW_ONLY'),
    )
    .action(async (members, options) => {
      await (await import('../commands/scale.js')).scale(members, options)
    })
  client('transfer-leader', 'transfer leadership to a node, by name')
    .argument('<name>')
    .action(async (name, options) => {
      await (await import('../commands/transfer.js')).transfer(name, options)
    })
}

function addInit(program: Command): void {
  const init = program
    .command('init')
    .description('bootstrap or restore a cluster of --auto-join nodes')
  peerOptions(init)
    .option(
      '--restore-from <path>',
      'backup file or directory (uses the latest backup) on the node whose name sorts first',
    )
    .option(
      '--restore-bump-revision <number>',
      'raise the restored revision at least by this number; 0 keeps the revisions and the history',
      number('--restore-bump-revision', 0, 2 ** 50),
    )
    .addOption(
      env(
        new Option('--command-timeout <duration>', 'timeout for the whole command')
          .default(60_000, '1m')
          .argParser(duration('--command-timeout')),
      ),
    )
    .action(async (urls, options) => {
      await (await import('../commands/init.js')).initCommand(urls, options)
    })
}

function addRelocate(program: Command): void {
  const relocate = program
    .command('relocate')
    .description('resume a cluster that was moved or copied to new addresses')
  const kinds = {
    moved: 'continue as the same cluster; the members must never run at their old addresses again',
    copy: 'create a cluster with a new ID from copied data directories',
  } as const
  for (const kind of ['moved', 'copy'] as const)
    peerOptions(relocate.command(kind).description(kinds[kind]))
      .addOption(
        env(
          new Option('--command-timeout <duration>', 'timeout for the whole command')
            .default(60_000, '1m')
            .argParser(duration('--command-timeout')),
        ),
      )
      .action(async (urls, options) => {
        await (await import('../commands/relocate.js')).relocateCommand(kind, urls, options)
      })
}

/** Adds `upgrade`. With `--data-dir` the application must run, since its release is what counts. */
function addUpgrade(program: Command): void {
  const upgrade = program.command('upgrade').description('monitor and finish a rolling upgrade')
  nodesOptions(upgrade.command('status').description('show the release of each member'))
    .option('--json', 'print JSON')
    .addOption(dataDirOption())
    .action(async (_, command) => {
      await withTarget(command, false, (await import('../commands/upgrade.js')).upgradeStatus)
    })
  const finish = upgrade
    .command('finish')
    .description('enable all features of the new release; members can no longer be downgraded')
  submitterOptions(clientOptions(finish))
    .addOption(dataDirOption())
    .action(async (_, command) => {
      await withTarget(command, false, (await import('../commands/upgrade.js')).finishUpgrade)
    })
}

function addFaults(program: Command): void {
  const fault = program.command('fault').description('inject network faults or Byzantine behaviour')
  const chance = (command: Command, name: string, description: string) =>
    command.option(`--${name} <p>`, `${description}, 0 to 1`, probability(`--${name}`))
  const network = fault
    .command('network')
    .description(
      'drop, delay, duplicate or reorder messages sent by these nodes; replaces earlier faults',
    )
    .argument('[names...]', 'names of the senders (default: all)')
    .option('--to <names>', 'only messages to these nodes, comma-separated')
    .option('--delay <duration>', 'delay each message', duration('--delay'))
    .option(
      '--jitter <duration>',
      'maximum additional random delay; preserves message order',
      duration('--jitter'),
    )
    .option(
      '--ttl <duration>',
      'remove the fault after this duration, such as 30s',
      duration('--ttl'),
    )
  chance(network, 'loss', 'probability of dropping a message')
  chance(network, 'duplicate', 'probability of sending a message twice')
  chance(network, 'reorder', 'probability of delivering a message late')
  operatorOptions(network).action(async (names, options) => {
    await (await import('../commands/fault.js')).faultNetwork(names, options)
  })
  operatorOptions(
    fault.command('byzantine').description('make a PBFT replica violate the protocol'),
  )
    .argument('<name>', 'name of the replica')
    .argument(
      '[kinds...]',
      'behaviours, such as equivocate (docs/faults.md); clear removes them; omit to show the active ones',
    )
    .action(async (name, kinds, options) => {
      await (await import('../commands/fault.js')).faultByzantine(name, kinds, options)
    })
  operatorOptions(fault.command('clear').description('remove all injected faults'))
    .argument('[names...]', 'only on these nodes')
    .action(async (names, options) => {
      await (await import('../commands/fault.js')).faultClear(names, options)
    })
}

export function addIncident(program: Command): void {
  const incident = program
    .command('incident')
    .description('save and replay recordings of incidents')
  operatorOptions(
    incident.command('save').description("save each node's recording of the last few minutes"),
  )
    .option('--dir <dir>', 'output directory', '.')
    .option('--stored', 'also save the incidents that the nodes stored automatically')
    .action(async (options) => {
      await (await import('../commands/incident-save.js')).saveIncident(options)
    })
  operatorOptions(
    incident.command('list').description('list the incidents stored on the nodes'),
  ).action(async (options) => {
    await (await import('../commands/incident-save.js')).listIncidents(options)
  })
  incident
    .command('open')
    .description('replay recordings, print a summary and show them in the playground')
    .argument('<files...>', 'recordings from one or more nodes, or directories that contain them')
    .option('--text', 'print the summary and exit')
    .option('--replay-all', 'also replay recordings made by a different build')
    .action(async (files, options) => {
      await (await import('../commands/incident-open.js')).openIncidentFiles(files, options)
    })
}
