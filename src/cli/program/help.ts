/** The layout of `--help`: commands grouped by task, the order of flags, and examples. */
import { type Command, Help, Option } from 'commander'

/** The commands by task, in display order, with the most common tasks first. */
const TASKS: Readonly<Record<string, readonly string[]>> = {
  'Get started': ['dev', 'put', 'get', 'status'],
  'Work with data': [
    'del',
    'watch',
    'txn',
    'tables',
    'lease',
    'lock',
    'elect',
    'machine',
    'submit',
  ],
  'Deploy a cluster': ['serve', 'init', 'pki', 'keygen', 'cluster-file', 'gateway'],
  'Back up and maintain': ['snapshot', 'upgrade', 'compaction', 'defrag', 'alarm'],
  'Manage members': ['member', 'scale', 'transfer-leader', 'move-leader', 'relocate'],
  'Control access': ['auth', 'user', 'role'],
  Troubleshoot: ['endpoint', 'incident', 'wal'],
  'Test and benchmark': ['partition', 'heal', 'fault', 'sim', 'check', 'explore', 'bench'],
}
const ORDER: readonly string[] = Object.values(TASKS).flat()

/** The flags with which a client command reaches its cluster. */
const CONNECTION_FLAGS: ReadonlySet<unknown> = new Set([
  ...['--endpoints', '--data-dir', '--archive', '--command-timeout', '--dial-timeout'],
  ...[
    '--cacert',
    '--crl-file',
    '--cert',
    '--key',
    '--insecure-skip-tls-verify',
    '--insecure-transport',
  ],
  ...['--user', '--password', '--cluster-file', '--signing-key'],
])

const FOOTER = `
Examples:
  quorate dev                      # start three nodes; leave this running
  quorate put hello world          # in a second terminal
  quorate get hello
  quorate status
  quorate snapshot save backup.db

Run "quorate COMMAND --help" for the options of a command.`

/** The examples at the end of each command's help, by command. */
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
  del: ['quorate del hello', 'quorate del users/ --prefix'],
  status: ['quorate status', 'quorate status --cluster --check critical'],
  lease: ['quorate lease grant 60', 'quorate lease list'],
  member: [
    'quorate member list -w table',
    'quorate member add n4 --peer-urls http://127.0.0.1:2410 --learner',
  ],
  endpoint: ['quorate endpoint health --cluster', 'quorate endpoint status -w table'],
  snapshot: [
    'quorate snapshot save backup.db',
    'quorate snapshot status backup.db',
    'quorate snapshot restore backup.db --name n1 --data-dir restored',
  ],
  user: [
    'quorate user add alice --interactive=false < password.txt',
    'quorate user grant-role alice reader',
  ],
  role: ['quorate role add reader', 'quorate role grant-permission reader read config/ --prefix'],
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
    'quorate pki --nodes n1,n2,n3,n4 --protocol pbft --clients alice,bob --dir pki-pbft',
    'quorate pki renew --dir pki',
    'quorate pki revoke alice --dir pki',
  ],
  bench: [
    'quorate bench --only stream --seconds 8',
    'quorate bench --protocol pbft',
    'quorate bench --against etcd',
  ],
}

/** Installs the help layout. Call it after adding the commands, or they would inherit it. */
export function addHelp(program: Command): void {
  program.addHelpText('after', FOOTER).configureHelp({
    visibleCommands: sortedCommands,
    subcommandTerm: (command) => command.name(),
    formatItemList: (heading, items, helper) => {
      const lines = heading === 'Commands:' ? groupByTask(sortedCommands(program), items) : items
      return new Help().formatItemList(heading, lines, helper)
    },
  })
  for (const command of program.commands) addCommandHelp(command, command.name())
}

function sortedCommands(program: Command): Command[] {
  const rank = (command: Command): number => {
    const index = ORDER.indexOf(command.name())
    return index === -1 ? ORDER.length : index
  }
  return new Help().visibleCommands(program).sort((a, b) => rank(a) - rank(b))
}

/** Inserts a heading before each group. `items` has the formatted entry of each command. */
function groupByTask(commands: readonly Command[], items: readonly string[]): string[] {
  const tasks = commands.map(
    (command) =>
      Object.keys(TASKS).find((task) => TASKS[task]?.includes(command.name())) ?? 'Other',
  )
  // Scripts read the list from "Commands:" to the next empty line, so only a terminal gets gaps.
  const gap = process.stdout.isTTY ? [''] : []
  return items.flatMap((item, i) =>
    tasks[i] === tasks[i - 1] ? [item] : [...gap, ` ${tasks[i]}:`, item],
  )
}

function addCommandHelp(command: Command, path: string): void {
  if (command.options.some(({ long }) => long === '--endpoints'))
    command.configureHelp({ groupItems: withConnectionLast })
  const lines = EXAMPLES[path]
  if (lines !== undefined)
    command.addHelpText('after', ['', 'Examples:', ...lines.map((line) => `  ${line}`)].join('\n'))
  for (const child of command.commands) addCommandHelp(child, `${path} ${child.name()}`)
}

/**
 * Moves the connection flags into a last help group. Commander also calls this for subcommands, and
 * omits the group there because it is empty.
 */
function withConnectionLast<T extends Command | Option>(
  all: T[],
  visible: T[],
  headingOf: (item: T) => string,
): Map<string, T[]> {
  const connects = (item: T) => item instanceof Option && CONNECTION_FLAGS.has(item.long)
  const own = visible.filter((item) => !connects(item))
  return new Help()
    .groupItems(all, own, headingOf)
    .set('Connection options:', visible.filter(connects))
}
