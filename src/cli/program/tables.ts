/** `quorate tables`: inspects and edits an application's tables, queues and cron jobs. */
import { type Command, Option } from 'commander'
import { usageError } from '../errors.js'
import { parseDuration } from '../parse/duration.js'
import type { ImportFlags } from '../tables/import.js'
import type { TablesFlags } from '../tables/session.js'
import { archiveOption, dataDirOption, env, number, storeOptions, withTarget } from './options.js'

const TIMEOUT_MS = 15_000
const rows = () => import('../tables/rows.js')
const jobs = () => import('../tables/jobs.js')
const overview = () => import('../tables/overview.js')

export function addTables(program: Command): void {
  const tables = program
    .command('tables')
    .description('inspect and edit tables, queues and cron jobs')
    .addHelpText('after', '\nWithout a subcommand, prints an overview with row and job counts.')
  tablesOptions(tables)
    .allowExcessArguments()
    // Pass flags that precede the subcommand on to it.
    .hook('preSubcommand', (_, command) => {
      for (const [name, value] of Object.entries(tables.opts()))
        if (tables.getOptionValueSource(name) === 'cli')
          command.setOptionValueWithSource(name, value, 'cli')
    })
    .action(async (_, command: Command) => {
      const [word] = command.args
      if (word !== undefined) {
        const names = command.commands.map((one) => one.name()).join(', ')
        throw usageError(`unknown command ${JSON.stringify(word)}; tables has ${names}`)
      }
      await withTarget(command, true, (await overview()).overview)
    })
  /** Adds a subcommand. `load` imports its action, which takes the flags and then the arguments. */
  const sub = <Flags extends TablesFlags>(
    name: string,
    description: string,
    load: () => Promise<(flags: Flags, ...words: never[]) => Promise<void>>,
  ): Command => {
    const command = tables.command(name).description(description).allowExcessArguments(false)
    return command.action(async () => {
      const run = await load()
      await withTarget(command, true, (flags: Flags) =>
        run(flags, ...(command.processedArgs as never[])),
      )
    })
  }
  const limit = (what: string) =>
    new Option('--limit <n>', `maximum number of ${what}; 0: all`)
      .default(100)
      .argParser(whole('--limit'))
  const ifRevision = () =>
    new Option(
      '--if-revision <n>',
      'require this row revision, from get --json; 0: the row must not exist',
    ).argParser(whole('--if-revision'))
  const states = (command: Command) =>
    command
      .option('--waiting', 'jobs that are due')
      .option('--delayed', 'jobs that are due later')
      .option('--running', 'jobs that a worker has claimed')
      .option('--dead', 'jobs that have failed permanently')
  const KEY = `a string, a number, or JSON such as '["ada",1]'`

  sub('list', 'list the rows of a table, by key or by an index', async () => (await rows()).list)
    .argument('<table>')
    .option('--index <name>', 'sort by this index; range options then apply to its values')
    .addOption(
      new Option(
        '--equals <value>',
        'rows that match this value, or these leading parts of a compound value',
      ).conflicts(['from', 'to']),
    )
    .option('--prefix <text>', 'rows whose key or index value starts with this prefix')
    .option('--from <value>', 'first key or index value of the range')
    .option('--to <value>', 'end of the range of keys or index values')
    .option('--reverse', 'list in reverse order')
    .addOption(limit('rows'))
    .option('--after <cursor>', 'continue from the cursor of a previous list')
  sub('get', 'print a row', async () => (await rows()).get)
    .argument('<table>')
    .argument('<key>', KEY)
  sub('set', 'insert or replace a row, without schema validation', async () => (await rows()).set)
    .argument('<table>')
    .argument('<key>', KEY)
    .argument('[row]', 'the row as JSON (default: stdin)')
    .addOption(
      new Option('--ttl <duration>', 'expire the row after this duration, such as 24h')
        .argParser(ttl)
        .conflicts('expires'),
    )
    .option(
      '--expires <time>',
      'expiry time, such as 2030-01-01T00:00Z, or never (default: unchanged)',
    )
    .option(
      '--date <field>',
      'store this field as a Date; can be repeated (default: unchanged)',
      (field, all: string[] = []) => [...all, field],
    )
    .addOption(ifRevision())
    .option('--create', 'create the table if it does not exist')
  sub('delete', 'delete a row', async () => (await rows()).remove)
    .argument('<table>')
    .argument('<key>', KEY)
    .addOption(ifRevision())
  states(sub('jobs', 'list the jobs of a queue', async () => (await jobs()).jobs))
    .argument('<queue>')
    .addOption(limit('jobs per state'))
  sub('retry', 'retry dead jobs', async () => (await jobs()).retry)
    .argument('<queue>')
    .argument('[ids...]')
    .option('--all', 'all dead jobs')
  states(sub('cancel', 'remove jobs', async () => (await jobs()).cancel))
    .argument('<queue>')
    .argument('[ids...]')
    .option('--all', 'all jobs in the selected states')
  sub('crons', 'list cron jobs', async () => (await overview()).crons)
  sub(
    'remove-cron',
    'remove a cron job from all instances',
    async () => (await overview()).removeCron,
  ).argument('<name>')
  sub('indexes', 'list the indexes', async () => (await overview()).indexes)
  sub('verify-index', 'compare an index with its table', async () => (await overview()).verifyIndex)
    .argument('<table>')
    .argument('<index>')
    .option('--repair', 'rebuild the index if it differs; its queries wait for the rebuild')
  sub('drop-index', 'remove an index', async () => (await overview()).dropIndex)
    .argument('<table>')
    .argument('<index>')
  sub(
    'export',
    'export tables as JSON lines, at a single revision',
    async () => (await import('../tables/export.js')).exportAll,
  )
    .argument('[file]', 'default: stdout')
    .option('--only <names>', 'export only these tables and queues, comma-separated')
  const importing = tables
    .command('import')
    .description(
      'insert or replace data from an export or from plain objects, without schema validation',
    )
    .allowExcessArguments(false)
    .argument('[file]', 'default: stdin')
    .option('--table <name>', 'import a JSON array or JSON lines as rows of this table')
    .action(async (file: string | undefined, flags: ImportFlags, command: Command) => {
      const keyField = flags.table === undefined ? undefined : takeKeyField(command)
      const { Import } = await import('../tables/import.js')
      const { run, prepare } = new Import({ ...flags, keyField }, file)
      await withTarget(command, true, run, prepare)
    })
  sub(
    'dashboard',
    'serve a web UI on 127.0.0.1 for viewing and editing tables',
    async () => (await import('../tables/dashboard.js')).dashboard,
  )
    .addOption(
      new Option('--port <n>', 'port to listen on; 0: any free port')
        .default(0)
        .argParser(number('--port', 0, 65_535)),
    )
    .option('--read-only', 'disable editing')
  for (const command of tables.commands) tablesOptions(command)
  for (const option of importing.options.filter(({ long }) => long === '--key'))
    option.description = `with --table: the key field of each row; otherwise ${option.description}`
}

/** Returns the field that `--key` names with `--table`. The TLS key then comes from QUORATE_KEY. */
function takeKeyField(command: Command): string {
  const { key, cert } = command.opts<ImportFlags>()
  if (key === undefined || command.getOptionValueSource('key') !== 'cli')
    throw usageError('--table needs the key field of the rows, as in --key id')
  const file = process.env.QUORATE_KEY || undefined
  if (cert !== undefined && file === undefined)
    throw usageError(
      'with --table, --key is a field: name the private key for --cert in QUORATE_KEY',
    )
  command.setOptionValueWithSource('key', file, 'env')
  return key
}

export function tablesOptions(command: Command): Command {
  const prefix = new Option('--tables-prefix <prefix>', 'key prefix, as passed to openTables')
  command
    .option('--json', 'print JSON')
    .addOption(dataDirOption())
    .addOption(archiveOption())
    .addOption(env(prefix.default('/tables/')))
  const timeout = storeOptions(command).options.find(({ long }) => long === '--command-timeout')
  if (timeout !== undefined)
    timeout.default(TIMEOUT_MS, '15s').description = 'timeout for each request or batch'
  return command.setOptionValueWithSource('commandTimeout', TIMEOUT_MS, 'default')
}

const whole = (flag: string) => number(flag, 0, Number.MAX_SAFE_INTEGER)

function ttl(text: string): number {
  const ms = parseDuration(text, Number.MAX_SAFE_INTEGER)
  if (ms !== null) return ms
  throw usageError(`--ttl: expected a duration such as 30m or 48h, got ${JSON.stringify(text)}`)
}
