/** The settings of `serve` as flags. */
import { type Command, Option } from 'commander'
import { currentFlagName, ETCD_FLAGS } from './etcd-flags.js'
import { SETTINGS, type Setting } from './settings.js'

export interface ServeFlag extends Setting {
  /** The flag's name without dashes in front, which is also its key in the YAML file. */
  readonly name: string
}

export const SERVE_FLAGS: readonly ServeFlag[] = Object.entries<Setting>(SETTINGS).map(
  ([name, row]) => ({ ...row, name }),
)

export const DISCOVERY = ['discovery-srv', 'discovery-token', 'discovery-endpoints']

/** Returns a setting's default as a user would write it, or an empty string. */
export function shownDefault({ shown, default: value, argument }: Setting): string {
  if (shown !== undefined || value === undefined) return shown ?? ''
  if (Array.isArray(value)) return value.map(({ host, port }) => `http://${host}:${port}`).join()
  if (typeof value !== 'number' || argument !== 'duration') return String(value)
  return value % 60_000 === 0 ? `${value / 60_000}m` : `${value}ms`
}

export function envNameOf(flag: string, prefix = 'QUORATE'): string {
  return `${prefix}_${flag.replaceAll('-', '_').toUpperCase()}`
}

function etcdOption(name: string): Option {
  const today = currentFlagName(name)
  const option = new Option(`--${name} [value]`, `older name for --${today}`)
  if (today !== name) option.env(envNameOf(name))
  return option.hideHelp(today === name || name.startsWith('experimental-'))
}

/** Adds the flags of `serve` to the command. Of etcd's ignored flags, adds only those in `args`. */
export function addServeOptions(command: Command, args: readonly string[]): Command {
  for (const flag of SERVE_FLAGS) {
    const { name, argument, help, heading } = flag
    if (heading !== undefined) command.optionsGroup(heading)
    const shown = shownDefault(flag)
    const text = shown === '' ? help : `${help} (default: ${shown})`
    const flags = argument === undefined ? `--${name}` : `--${name} <${argument}>`
    command.addOption(new Option(flags, text).env(envNameOf(name)))
  }
  // Define only the etcd flags that were given, and aliases. The help shows no others anyway.
  const given = new Set(args.map((word) => word.split('=', 1)[0]))
  // The value of each etcd flag is optional, because etcd's boolean flags need none.
  for (const name of ETCD_FLAGS)
    if (currentFlagName(name) !== name || given.has(`--${name}`))
      command.addOption(etcdOption(name))
  command.addOption(new Option('--etcd-defaults', 'set by bin/etcd').hideHelp())
  command.option('--check-config', 'validate the configuration and exit, without changing anything')
  command.addHelpText(
    'after',
    '\nOther etcd flags are ignored or rejected, with a message that explains why.',
  )
  return command.addOption(
    new Option(
      '--config-file <file>',
      'YAML file with flag names as keys; flags and environment variables override it, except ETCD_* in bin/etcd',
    ).env('QUORATE_CONFIG_FILE'),
  )
}
