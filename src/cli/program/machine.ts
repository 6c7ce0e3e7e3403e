/** The commands for a state machine from `defineMachine`. */
import { type Command, Option } from 'commander'
import {
  clientOptions,
  consistencyOption,
  number,
  type SetExitCode,
  submitterOptions,
} from './options.js'

/** Adds flags that are not settings, so that no variable or file can make a node execute code. */
export function machineOptions(command: Command): Command {
  return command
    .option('--machine <file>', 'run the state machine that this module defines, not the store')
    .option('--accept-replayed-state', 'continue if changed code replays the log differently')
}

export function addMachine(program: Command, setExitCode: SetExitCode): void {
  const machine = program.command('machine').description('call and debug your own state machine')
  submitterOptions(clientOptions(machine.command('call').description('call a command or query')))
    .argument('<name>')
    .argument('[args...]', 'JSON; a UTC timestamp is a Date, and any other word is a string')
    .option('--trace', 'also print a trace of the command across all nodes')
    .addOption(consistencyOption())
    .option('--json', 'print JSON')
    .action(async (name, args, options) => {
      await (await import('../commands/machine-call.js')).call(name, args, options)
    })
  machine
    .command('state')
    .description('list the maps, or compare two states and exit with 5 if they differ')
    .argument('<source>', "a backup, or a node's data directory")
    .argument('[other]', 'a second backup or directory')
    .option('--machine <file>', "the module whose code replays a directory's log")
    .option('--map <name>', 'only this map')
    .option('--prefix <prefix>', 'only keys with this prefix')
    .option(
      '--at <index>',
      'the state after this entry',
      number('--at', 0, Number.MAX_SAFE_INTEGER),
    )
    .option('--json', 'print JSON lines')
    .action(async (source, other, options) => {
      const { state } = await import('../commands/machine-state.js')
      setExitCode(await state(other === undefined ? [source] : [source, other], options))
    })
  machine
    .command('replay')
    .description("execute a node's committed log offline, and print each command and its result")
    .argument('<dir>', "a node's data directory")
    .requiredOption('--machine <file>', 'the module whose code replays the log')
    .option('--map <name>', 'the map of --key')
    .option('--key <key>', 'print only the commands that changed this key, with its values')
    .addOption(
      new Option(
        '--against <file>',
        'the deployed module; exit with 5 at the first different result or write',
      ).conflicts(['map', 'key']),
    )
    .option('--json', 'print JSON lines')
    .action(async (dir, options) => {
      setExitCode(await (await import('../commands/machine-replay.js')).replay(dir, options))
    })
}
