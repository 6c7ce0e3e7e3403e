/** `quorate tables`: shows and mends the tables of a program. */
import { type Command, Option } from 'commander'
import { usageError } from '../errors.js'
import { parseDuration } from '../parse/duration.js'
import type { ImportFlags } from '../tables/import.js'
import type { TablesFlags } from '../tables/session.js'
import { archiveOption, dataDirOption, env, number, reaching, storeOptions } from './options.js'

const TIMEOUT_MS = 15_000
const rows = () => import('../tables/rows.js')
const jobs = () => import('../tables/jobs.js')
const overview = () => import('../tables/overview.js')

export function addTables(program: Command): void {
  const tables = program
    .command('tables')
    .description("show and mend a program's tables, queues and crons; by itself, count them")
  tablesOptions(tables)
    .allowExcessArguments()
    // The flags may also stand before the subcommand.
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
      await reaching(command, true, (await overview()).overview)
    })
  /** `load` returns a function that takes the flags, and then the arguments. */
  const sub = <Flags extends TablesFlags>(
    name: string,
    description: string,
    load: () => Promise<(flags: Flags, ...words: never[]) => Promise<void>>,
  ): Command => {
    const command = tables.command(name).description(description).allowExcessArguments(false)
    return command.action(async () => {
      const run = await load()
      await reaching(command, true, (flags: Flags) =>
        run(flags, ...(command.processedArgs as never[])),
      )
    })
  }
  const limit = (what: string) =>
    new Option('--limit <n>', `at most so many ${what}; 0: all`)
      .default(100)
      .argParser(whole('--limit'))
  const ifRevision = () =>
    new Option(
      '--if-revision <n>',
      'only if the row has this revision, from get --json; 0: if there is none',
    ).argParser(whole('--if-revision'))
  const states = (command: Command) =>
    command
      .option('--waiting', 'jobs that are due')
      .option('--delayed', 'jobs that are due later')
      .option('--running', 'jobs that a worker has')
      .option('--dead', 'jobs that have failed for good')
  const KEY = `a string, a number, or JSON such as '["ada",1]'`

  sub('list', 'list the rows of a table, by key or by an index', async () => (await rows()).list)
    .argument('<table>')
    .option('--index <name>', 'in the order of this index; the bounds are then its values')
    .addOption(
      new Option('--equals <value>', 'rows with this value, or with these first parts').conflicts([
        'from',
        'to',
      ]),
    )
    .option('--prefix <text>', 'rows whose key or value begins so')
    .option('--from <value>', 'from this key or value on')
    .option('--to <value>', 'up to this key or value')
    .option('--reverse', 'the last rows first')
    .addOption(limit('rows'))
    .option('--after <cursor>', 'go on where an earlier list has ended')
  sub('get', 'print a row', async () => (await rows()).get)
    .argument('<table>')
    .argument('<key>', KEY)
  sub('set', 'replace or add a row; no schema is checked', async () => (await rows()).set)
    .argument('<table>')
    .argument('<key>', KEY)
    .argument('[row]', 'as JSON (default: stdin)')
    .addOption(
      new Option('--ttl <duration>', 'it expires after this time, such as 24h')
        .argParser(ttl)
        .conflicts('expires'),
    )
    .option('--expires <time>', 'such as 2030-01-01T00:00Z, or never (default: as before)')
    .option(
      '--date <field>',
      'this field is a Date; can be repeated (default: as before)',
      (field, all: string[] = []) => [...all, field],
    )
    .addOption(ifRevision())
    .option('--create', 'also if the store does not know the table yet')
  sub('delete', 'delete a row', async () => (await rows()).remove)
    .argument('<table>')
    .argument('<key>', KEY)
    .addOption(ifRevision())
  states(sub('jobs', 'list the jobs of a queue', async () => (await jobs()).jobs))
    .argument('<queue>')
    .addOption(limit('of each state'))
  sub('retry', 'give dead jobs new attempts', async () => (await jobs()).retry)
    .argument('<queue>')
    .argument('[ids...]')
    .option('--all', 'all dead jobs')
    .addOption(new Option('--dead').hideHelp())
  states(sub('cancel', 'remove jobs', async () => (await jobs()).cancel))
    .argument('<queue>')
    .argument('[ids...]')
    .option('--all', 'all jobs of the named states')
  sub('crons', 'list the crons', async () => (await overview()).crons)
  sub(
    'remove-cron',
    'stop a cron on all instances',
    async () => (await overview()).removeCron,
  ).argument('<name>')
  sub('indexes', 'list the indexes', async () => (await overview()).indexes)
  sub('verify-index', 'compare an index with its table', async () => (await overview()).verifyIndex)
    .argument('<table>')
    .argument('<index>')
    .option('--repair', 'fill it again if it differs; its queries wait meanwhile')
  sub('drop-index', 'remove an index', async () => (await overview()).dropIndex)
    .argument('<table>')
    .argument('<index>')
  sub(
    'export',
    'write the tables as JSON lines, all of one revision',
    async () => (await import('../tables/export.js')).exportAll,
  )
    .argument('[file]', 'default: stdout')
    .option('--only <names>', 'these tables and queues, comma-separated')
  const importing = tables
    .command('import')
    .description('add or replace what an export has, or plain objects; no schema is checked')
    .allowExcessArguments(false)
    .argument('[file]', 'default: stdin')
    .option('--table <name>', 'the input is a JSON array or JSON lines of rows for this table')
    .action(async (file: string | undefined, flags: ImportFlags, command: Command) => {
      const keyField = flags.table === undefined ? undefined : takeKeyField(command)
      const { Import } = await import('../tables/import.js')
      const { run, prepare } = new Import({ ...flags, keyField }, file)
      await reaching(command, true, run, prepare)
    })
  sub(
    'dashboard',
    'serve a page on 127.0.0.1 that shows and edits the tables',
    async () => (await import('../tables/dashboard.js')).dashboard,
  )
    .addOption(
      new Option('--port <n>', 'its port; 0: any free one')
        .default(0)
        .argParser(number('--port', 0, 65_535)),
    )
    .option('--read-only', 'the page changes nothing')
  for (const command of tables.commands) tablesOptions(command)
  for (const option of importing.options.filter(({ long }) => long === '--key'))
    option.description = `with --table: the field that has the key of each row; else ${option.description}`
}

/** Elsewhere `--key` is the private key for TLS. Beside `--table`, only the variable names that. */
function takeKeyField(command: Command): string {
  const { key, cert } = command.opts<ImportFlags>()
  if (key === undefined || command.getOptionValueSource('key') !== 'cli')
    throw usageError('--table needs the field that has the key of each row, as in --key id')
  const file = process.env.QUORATE_KEY || undefined
  if (cert !== undefined && file === undefined)
    throw usageError(
      'with --table, --key is a field: name the private key for --cert in QUORATE_KEY',
    )
  command.setOptionValueWithSource('key', file, 'env')
  return key
}

export function tablesOptions(command: Command): Command {
  const prefix = new Option('--tables-prefix <prefix>', 'the option `prefix` of openTables')
  command
    .option('--json', 'print JSON')
    .addOption(dataDirOption())
    .addOption(archiveOption())
    .addOption(env(prefix.default('/tables/')))
  const timeout = storeOptions(command).options.find(({ long }) => long === '--command-timeout')
  if (timeout !== undefined)
    timeout.default(TIMEOUT_MS, '15s').description = 'time for each request or batch'
  return command.setOptionValueWithSource('commandTimeout', TIMEOUT_MS, 'default')
}

const whole = (flag: string) => number(flag, 0, Number.MAX_SAFE_INTEGER)

function ttl(text: string): number {
  const ms = parseDuration(text, Number.MAX_SAFE_INTEGER)
  if (ms !== null) return ms
  throw usageError(`--ttl: expected a duration such as 30m or 48h, got ${JSON.stringify(text)}`)
}
