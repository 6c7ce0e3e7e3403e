/**
 * `put`, `get`, `del`, `txn` and `submit`, which execute each command exactly once through
 * `quorate.v1`.
 */
import { type Command, Option } from 'commander'
import {
  clientOptions,
  consistencyOption,
  hexOption,
  number,
  type SetExitCode,
  submitterOptions,
  writeOutOption,
} from './options.js'

const SORT_BY = ['CREATE', 'KEY', 'MODIFY', 'VALUE', 'VERSION']
const TRACE = 'also print a trace of the command across all nodes'

export function addKeyValue(program: Command, setExitCode: SetExitCode): void {
  const client = (name: string, description: string) =>
    submitterOptions(clientOptions(program.command(name).description(description)))
  const ranged = (command: Command) =>
    command
      .option('--prefix', 'all keys that start with KEY')
      .option('--from-key', 'KEY and all keys after it')
      .option('--json', 'print JSON')
      .addOption(writeOutOption())
      .addOption(hexOption())
  client('put', 'write a key, with a value from an argument or stdin')
    .argument('<key>')
    .argument('[value]')
    .option('--lease <id>', 'ID of the lease to attach, in hex')
    .option('--prev-kv', 'also print the previous key and value')
    .option('--ignore-value', 'keep the current value')
    .option('--ignore-lease', 'keep the current lease')
    .option('--trace', TRACE)
    .option('--json', 'print JSON')
    .addOption(writeOutOption())
    .addOption(hexOption())
    .action(async (key, value, options) => {
      await (await import('../commands/kv.js')).put(key, value, options)
    })
  ranged(client('get', 'read a key or a range of keys'))
    .argument('<key>')
    .argument('[range_end]', 'end of the range, exclusive')
    .addOption(consistencyOption())
    .option('--limit <n>', 'maximum number of keys', number('--limit', 0, Number.MAX_SAFE_INTEGER))
    .option('--rev <n>', 'read at this revision', number('--rev', 0, Number.MAX_SAFE_INTEGER))
    .option('--keys-only', 'print only keys')
    .option('--count-only', 'print only the number of keys')
    .option('--stream', 'stream a range of any size in chunks, at a single revision')
    .option('--print-value-only', 'print only values')
    .addOption(new Option('--order <order>', 'sort order').choices(['ASCEND', 'DESCEND']))
    .addOption(new Option('--sort-by <target>', 'field to sort by').choices(SORT_BY))
    .action(async (key, end, options) => {
      await (await import('../commands/kv.js')).get(key, end, options)
    })
  ranged(client('del', 'delete a key or a range of keys, and print the count'))
    .argument('<key>')
    .argument('[range_end]', 'end of the range, exclusive')
    .option('--prev-kv', 'also print the deleted keys and values')
    .option('--trace', TRACE)
    .action(async (key, end, options) => {
      await (await import('../commands/kv.js')).del(key, end, options)
    })
  client('txn', "run a transaction, read from stdin in etcdctl's format")
    .option('-i, --interactive', 'prompt for each part')
    .option('--strict', 'exit with 5 if a comparison fails')
    .option('--trace', TRACE)
    .option('--json', 'print JSON')
    .addOption(writeOutOption())
    .addOption(hexOption())
    .action(async (options) => setExitCode(await (await import('../commands/kv.js')).txn(options)))
  client('submit', 'send a raw command to a custom state machine')
    .argument('<bytes>', 'text, or hex with --hex; -: read from stdin')
    .option('--hex', 'read and print hex')
    .option('--query', 'send a query instead of a command')
    .option('--trace', TRACE)
    .addOption(consistencyOption())
    .option('--json', 'print JSON')
    .action(async (bytes, options) => {
      await (await import('../commands/submit.js')).submit(bytes, options)
    })
}
