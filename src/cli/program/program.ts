/** The commands with their flags and help. The code of a command is loaded when it runs. */
import { Command, Option } from 'commander'
import { VERSION } from '../../base/version.js'
import { complain, oneLine } from '../errors.js'
import { addServeOptions } from '../serve/flags.js'
import { addCluster, addIncident } from './cluster.js'
import { addEtcd } from './etcd.js'
import { addGateway } from './gateway.js'
import { addHelp } from './help.js'
import { addKeyValue } from './key-value.js'
import { addKeys } from './keys.js'
import { addMachine, machineOptions } from './machine.js'
import { env, LOCAL_NODES_MAX, number, type SetExitCode } from './options.js'
import { addTables } from './tables.js'
import { addTools } from './tools.js'
import { addUsers } from './users.js'

interface Group {
  readonly add: (program: Command, setExitCode: SetExitCode, args: readonly string[]) => void
  readonly names: readonly string[]
}

const GROUPS: readonly Group[] = [
  { add: () => {}, names: ['--version', '-V'] },
  { add: addServe, names: ['serve'] },
  { add: addDev, names: ['dev'] },
  { add: addGateway, names: ['gateway'] },
  { add: addKeyValue, names: ['put', 'get', 'del', 'txn', 'submit'] },
  {
    add: addEtcd,
    names: [
      ...['watch', 'lease', 'lock', 'elect', 'endpoint', 'member', 'move-leader', 'compaction'],
      ...['defrag', 'alarm', 'snapshot'],
    ],
  },
  { add: addMachine, names: ['machine'] },
  { add: addTables, names: ['tables'] },
  { add: addUsers, names: ['auth', 'user', 'role'] },
  {
    add: addCluster,
    names: [
      'init',
      'status',
      'partition',
      'heal',
      'scale',
      'relocate',
      'transfer-leader',
      'upgrade',
      'fault',
    ],
  },
  { add: addIncident, names: ['incident'] },
  { add: addTools, names: ['wal', 'bench', 'sim', 'check', 'explore'] },
  { add: addKeys, names: ['keygen', 'cluster-file', 'pki'] },
]

/**
 * Builds the command line parser. If `args` names a command, it defines only that command's group,
 * since defining all flags takes a fifth of a short command's CPU time.
 */
export function buildProgram(setExitCode: SetExitCode, args: readonly string[] = []): Command {
  const program = new Command('quorate')
    .description('Consensus for TypeScript: a replicated log and key-value store on Raft or PBFT')
    .version(VERSION, '-V, --version')
    .showSuggestionAfterError()
    // Flags after the command that `lock` runs belong to that command.
    .enablePositionalOptions()
    .hook('preAction', async (_, command) => {
      const { clusterFile } = command.opts<{ readonly clusterFile?: string }>()
      // Without --endpoints, those in the cluster file are used.
      if (clusterFile === undefined || command.getOptionValueSource('endpoints') !== 'default')
        return
      const { endpointsIn } = await import('../cluster-keys.js')
      command.setOptionValue('endpoints', endpointsIn(clusterFile) ?? command.opts().endpoints)
    })
  const called = GROUPS.filter(({ names }) => names.includes(args[0] ?? ''))
  for (const { add } of called.length === 0 ? GROUPS : called) add(program, setExitCode, args)
  addHelp(program)
  return harden(program)
}

/** Makes commander print errors in one line and throw, so only main.ts decides how to exit. */
function harden(command: Command): Command {
  for (const sub of command.commands) harden(sub)
  return command.exitOverride().configureOutput({
    outputError: (text) => complain(oneLine(text).replace(/^error: /, '')),
  })
}

function addServe(program: Command, _: SetExitCode, args: readonly string[]): void {
  const serve = program.command('serve').description('run a node')
  // Only `dev` passes this flag, when it starts all members with one module.
  serve.addOption(new Option('--with-all-members').hideHelp())
  machineOptions(addServeOptions(serve, args)).action(
    async (options: Record<string, unknown>, command: Command) => {
      const { serve } = await import('../commands/serve.js')
      await serve(options, (name: string) => command.getOptionValueSource(name) ?? 'default')
    },
  )
}

function addDev(program: Command): void {
  machineOptions(program.command('dev'))
    .description('run a local development cluster')
    .option('--nodes <n>', 'number of nodes', number('--nodes', 1, LOCAL_NODES_MAX))
    .option('--protocol <name>', 'raft or pbft')
    .option(
      '--base-port <port>',
      'client port of the first node; each further node adds 10; 0: use free ports',
      number('--base-port', 0, 65_000),
    )
    .addOption(
      env(
        new Option('--data-dir <dir>', 'data directory, reused on restart').default(
          process.env.QUORATE_DEFAULT_DATA_DIR ?? './.quorate',
        ),
      ),
    )
    .option('--no-restart', 'do not restart failed nodes')
    .action(async (options) => {
      const { dev } = await import('../commands/dev.js')
      await dev(options)
    })
}
