/** The commands with their flags and help. The code of a command is loaded when it runs. */
import { Command, Help, Option } from 'commander'
import { VERSION } from '../../base/version.js'
import { complain, oneLine } from '../errors.js'
import { addServeOptions } from '../serve-flags.js'
import { addCluster, addIncident } from './cluster.js'
import { addEtcd } from './etcd.js'
import { addGateway } from './gateway.js'
import { addKeyValue } from './key-value.js'
import { addKeys } from './keys.js'
import { env, NODES_HERE_MAX, number, type SetExitCode } from './options.js'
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
 * If `args` start with one of these names, only its group is built, since all flags together take a fifth of
 * the CPU of a short command.
 */
export function buildProgram(setExitCode: SetExitCode, args: readonly string[] = []): Command {
  const program = new Command('quorate')
    .description('Consensus for TypeScript: a replicated log and key-value store on Raft or PBFT')
    .version(VERSION, '-V, --version')
    .showSuggestionAfterError()
    .configureHelp({ visibleCommands: inOrder })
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
    .addHelpText('after', '\nTry: quorate dev, and in a second terminal: quorate put hello world')
  const called = GROUPS.filter(({ names }) => names.includes(args[0] ?? ''))
  for (const { add } of called.length === 0 ? GROUPS : called) add(program, setExitCode, args)
  for (const command of program.commands) {
    const lines = EXAMPLES[command.name()]
    if (lines !== undefined)
      command.addHelpText(
        'after',
        ['', 'Examples:', ...lines.map((line) => `  ${line}`)].join('\n'),
      )
  }
  return harden(program)
}

/** The order of commands in the help; all others follow. */
const ORDER: readonly string[] = [
  ...['dev', 'serve', 'init', 'gateway', 'pki', 'keygen', 'cluster-file'],
  ...['put', 'get', 'del', 'txn', 'watch', 'lease', 'lock', 'elect', 'submit', 'tables'],
  ...[
    'status',
    'endpoint',
    'member',
    'scale',
    'relocate',
    'transfer-leader',
    'move-leader',
    'snapshot',
  ],
  ...['upgrade', 'alarm', 'compaction', 'defrag', 'wal', 'incident'],
  ...['partition', 'heal', 'fault', 'sim', 'check', 'explore', 'bench'],
]

function inOrder(command: Command): Command[] {
  const place = (one: Command) => {
    const at = ORDER.indexOf(one.name())
    return at === -1 ? ORDER.length : at
  }
  const commands = new Help().visibleCommands(command)
  return command.parent === null ? commands.sort((a, b) => place(a) - place(b)) : commands
}

/** Shown at the end of a command's help. */
export const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  serve: [
    'quorate serve --name n1 --data-dir /var/lib/quorate \\',
    '  --initial-cluster n1=http://127.0.0.1:2380,n2=http://127.0.0.1:2390,n3=http://127.0.0.1:2400',
    'quorate serve --config-file n1.yaml',
  ],
  init: [
    'quorate init http://10.0.0.1:2380 --cluster-secret-file cluster.secret',
    'quorate init --config-file n1.yaml --restore-from /var/backups/quorate',
  ],
  'relocate moved': [
    'quorate relocate moved http://10.1.0.1:2380 --cluster-secret-file cluster.secret',
  ],
  'relocate copy': ['quorate relocate copy --config-file n1.yaml'],
  dev: ['quorate dev', 'quorate dev --nodes 5 --base-port 0 --data-dir /tmp/quorate'],
  gateway: [
    'quorate gateway --cluster-file cluster.json --signing-key-file alice.key --listen 127.0.0.1:2379',
  ],
  put: ['quorate put hello world', 'quorate put config < config.json'],
  get: ['quorate get hello', 'quorate get users/ --prefix --json'],
  txn: ['printf \'value("k") = "1"\\n\\nput k 2\\n\\nget k\\n\' | quorate txn'],
  watch: ['quorate watch config/ --prefix', 'quorate watch jobs/ --prefix -- ./on-change.sh'],
  tables: [
    'quorate tables --data-dir .data',
    'quorate tables list users --limit 20 --data-dir .data',
    'quorate tables retry mail --all --endpoints 10.0.0.1:2379',
  ],
  lock: ['quorate lock nightly -- ./backup.sh'],
  incident: ['quorate incident save --dir last-night --stored', 'quorate incident open last-night'],
  partition: ['quorate partition n1 n2,n3', 'quorate partition n1 n2 --one-way --ttl 30s'],
  fault: [
    'quorate fault network n1 --to n2,n3 --loss 0.1 --delay 50ms --jitter 20ms --ttl 30s',
    'quorate fault byzantine n4 equivocate',
    'quorate fault clear',
  ],
  sim: [
    'quorate sim --seeds 1..1000',
    'quorate sim --seed 17 --trace',
    'quorate sim --seed 17 --open',
  ],
  check: ['quorate check history.jsonl', 'quorate check jepsen.log --html history.html'],
  explore: ['quorate explore --list', 'quorate explore --world elections'],
  keygen: ['quorate keygen alice.key', 'quorate keygen --public alice.key'],
  'cluster-file': [
    'quorate cluster-file show cluster.json',
    'quorate cluster-file add cluster.json --clients bob.pub',
  ],
  pki: [
    'quorate pki --nodes n1=10.0.0.1,n2=10.0.0.2,n3=10.0.0.3 --clients alice --dir pki',
    'quorate pki --nodes n1,n2,n3,n4 --protocol pbft --clients alice,bob --dir pki',
    'quorate pki renew --dir pki',
  ],
  bench: [
    'quorate bench --only stream --seconds 8',
    'quorate bench --protocol pbft',
    'quorate bench --against etcd',
  ],
}

/** Reports errors as exceptions in one line, so that only main decides how the process ends. */
function harden(command: Command): Command {
  for (const sub of command.commands) harden(sub)
  return command.exitOverride().configureOutput({
    outputError: (text) => complain(oneLine(text).replace(/^error: /, '')),
  })
}

function addServe(program: Command, _: SetExitCode, args: readonly string[]): void {
  const serve = program.command('serve').description('run a node')
  addServeOptions(serve, args).action(
    async (options: Record<string, unknown>, command: Command) => {
      const { serve } = await import('../commands/serve.js')
      await serve(options, (name: string) => command.getOptionValueSource(name) ?? 'default')
    },
  )
}

function addDev(program: Command): void {
  program
    .command('dev')
    .description('run a cluster on this machine, for development')
    .option('--nodes <n>', 'number of nodes', number('--nodes', 1, NODES_HERE_MAX))
    .option('--protocol <name>', 'raft or pbft')
    .option(
      '--base-port <port>',
      'client port of the first node; the next nodes use 10, 20 ... above; 0: free ports',
      number('--base-port', 0, 65_000),
    )
    .addOption(
      env(
        new Option('--data-dir <dir>', 'folder for its data, reused by the next start').default(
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
