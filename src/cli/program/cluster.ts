/** Commands that look at a running cluster, change it, or inject faults into it. */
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
  reaching,
  type SetExitCode,
  submitterOptions,
} from './options.js'

export function addCluster(program: Command, setExitCode: SetExitCode): void {
  const client = (name: string, description: string) =>
    nodesOptions(program.command(name).description(description))
  client('status', 'show what is wrong, and the state of all nodes')
    .option('--json', 'print JSON')
    .option('--cluster', 'also ask the members that are not among --endpoints')
    .addOption(
      new Option(
        '--check [severity]',
        'end with exit code 1 for a problem of at least this severity',
      )
        .choices(['warning', 'critical'])
        .preset('warning'),
    )
    .addOption(dataDirOption())
    .addOption(archiveOption())
    .action(async (options, command) => {
      const { status } = await import('../commands/status.js')
      // A check has to fail while the program is down.
      setExitCode(await reaching(command, options.check === undefined, status))
    })
  operatorOptions(
    program.command('partition').description('inject a network partition between groups of nodes'),
  )
    .argument('<groups...>', 'each comma-separated; other nodes stay connected to all')
    .option('--one-way', 'only drop messages from the first group to the others')
    .option('--ttl <duration>', 'end after this time, such as 30s', duration('--ttl'))
    .action(async (groups, options) => {
      await (await import('../commands/partition.js')).partition(groups, options)
    })
  addInit(program)
  addRelocate(program)
  addUpgrade(program)
  addFaults(program)
  operatorOptions(program.command('heal').description('end all partitions'))
    .argument('[names...]', 'only on these nodes')
    .action(async (names, options) => {
      await (await import('../commands/partition.js')).heal(names, options)
    })
  client('scale', 'set the wanted members, where nodes join by themselves')
    .argument('<members...>', 'their number, or their names; all others are removed')
    .addOption(
      new Option(
        '--from <members>',
        'the present ones; if they stay, a failure is only a warning',
      ).env('QUORATE_SCALE_FROM'),
    )
    .addOption(
      new Option('--if-deployed', 'do nothing without --from, as before a first deployment').env(
        'QUORATE_SCALE_IF_DEPLOYED',
      ),
    )
    .addOption(
      new Option('--grow-only', 'fail instead of removing a member').env('QUORATE_SCALE_GROW_ONLY'),
    )
    .action(async (members, options) => {
      await (await import('../commands/scale.js')).scale(members, options)
    })
  client('transfer-leader', 'transfer leadership to another node')
    .argument('<name>')
    .action(async (name, options) => {
      await (await import('../commands/transfer.js')).transfer(name, options)
    })
}

function addInit(program: Command): void {
  const init = program
    .command('init')
    .description('let nodes that wait with --auto-join form a cluster, or restore one')
  peerOptions(init)
    .option(
      '--restore-from <path>',
      'backup, or a folder for its newest one, on the node whose name sorts first',
    )
    .option(
      '--restore-bump-revision <number>',
      'continue so many revisions after that backup, and drop its history',
      number('--restore-bump-revision', 0, 2 ** 50),
    )
    .addOption(
      env(
        new Option('--command-timeout <duration>', 'time for the whole command')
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
    .description('tell members that wait at new addresses whether they have moved, or are copies')
  const kinds = {
    moved: 'go on as the same cluster; the members never run at their former addresses again',
    copy: 'make a cluster with a new id of copied data directories',
  } as const
  for (const kind of ['moved', 'copy'] as const)
    peerOptions(relocate.command(kind).description(kinds[kind]))
      .addOption(
        env(
          new Option('--command-timeout <duration>', 'time for the whole command')
            .default(60_000, '1m')
            .argParser(duration('--command-timeout')),
        ),
      )
      .action(async (urls, options) => {
        await (await import('../commands/relocate.js')).relocateCommand(kind, urls, options)
      })
}

/** With `--data-dir` the program has to run, since its release counts and not that of the command. */
function addUpgrade(program: Command): void {
  const upgrade = program
    .command('upgrade')
    .description('follow and finish an upgrade to a new release')
  nodesOptions(upgrade.command('status').description('show the release of each member'))
    .option('--json', 'print JSON')
    .addOption(dataDirOption())
    .action(async (_, command) => {
      await reaching(command, false, (await import('../commands/upgrade.js')).upgradeStatus)
    })
  const finish = upgrade
    .command('finish')
    .description('enable all features of the new release; members cannot return to an earlier one')
  submitterOptions(clientOptions(finish))
    .addOption(dataDirOption())
    .action(async (_, command) => {
      await reaching(command, false, (await import('../commands/upgrade.js')).finishUpgrade)
    })
}

function addFaults(program: Command): void {
  const fault = program
    .command('fault')
    .description('inject faults into the messages between nodes')
  const chance = (command: Command, name: string, description: string) =>
    command.option(`--${name} <p>`, `${description}, 0 to 1`, probability(`--${name}`))
  const network = fault
    .command('network')
    .description(
      'lose, delay, duplicate or reorder messages sent by these nodes; replaces earlier faults',
    )
    .argument('[names...]', 'names of the senders (default: all)')
    .option('--to <names>', 'only messages to these nodes, comma-separated')
    .option('--delay <duration>', 'delay each message', duration('--delay'))
    .option(
      '--jitter <duration>',
      'add a random delay up to this; the order is kept',
      duration('--jitter'),
    )
    .option('--ttl <duration>', 'end after this time, such as 30s', duration('--ttl'))
  chance(network, 'loss', 'probability of losing a message')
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
      'behaviours, such as equivocate (docs/faults.md); clear: none; default: show them',
    )
    .action(async (name, kinds, options) => {
      await (await import('../commands/fault.js')).faultByzantine(name, kinds, options)
    })
  operatorOptions(fault.command('clear').description('end all injected faults'))
    .argument('[names...]', 'only on these nodes')
    .action(async (names, options) => {
      await (await import('../commands/fault.js')).faultClear(names, options)
    })
}

export function addIncident(program: Command): void {
  const incident = program
    .command('incident')
    .description('save what the nodes have recorded, and see what happened')
  operatorOptions(incident.command('save').description('save the last minutes of every node'))
    .option('--dir <dir>', 'folder for the files', '.')
    .option('--stored', 'also save the incidents that the nodes have written themselves')
    .action(async (options) => {
      await (await import('../commands/incident-save.js')).saveIncident(options)
    })
  operatorOptions(
    incident.command('list').description('list the incidents that the nodes have written'),
  ).action(async (options) => {
    await (await import('../commands/incident-save.js')).listIncidents(options)
  })
  incident
    .command('open')
    .description('replay recordings, say what happened, and show it in the playground')
    .argument('<files...>', 'recordings of one or several nodes, or folders with them')
    .option('--text', 'only say what happened, and end')
    .option('--replay-all', 'also replay recordings of another build')
    .action(async (files, options) => {
      await (await import('../commands/incident-open.js')).openIncidentFiles(files, options)
    })
}
