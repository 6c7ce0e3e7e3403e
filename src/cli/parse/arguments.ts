/**
 * Converts arguments in etcdctl's syntax into forms that commander knows: `--prefix=true`,
 * `-w=json`, flags before the command, and flags of `lock` after its name. What follows `--`, or
 * the command that `lock` runs, is not changed.
 */
import type { Command, Option } from 'commander'
import { usageError } from '../errors.js'

/** Booleans as Go reads them. */
const TRUE = new Set(['1', 't', 'T', 'true', 'True', 'TRUE'])
const FALSE = new Set(['0', 'f', 'F', 'false', 'False', 'FALSE'])
/** Flags that may precede the command, and whether a value follows. */
const GLOBAL: ReadonlyMap<string, boolean> = new Map([
  ['--endpoints', true],
  ['--command-timeout', true],
  ['--dial-timeout', true],
  ['-w', true],
  ['--write-out', true],
  ['--cluster-file', true],
  ['--key', true],
  ['--signing-key', true],
  ['--cacert', true],
  ['--crl-file', true],
  ['--cert', true],
  ['--insecure-skip-tls-verify', false],
  ['--insecure-transport', false],
  ['--hex', false],
])
/** `lock` is the only command whose second operand is a program with its own arguments. */
const RUNS = 'lock'

/** Rewrites `args`, without the program's name, for commander. Throws for an invalid boolean. */
export function normalizeArguments(program: Command, args: readonly string[]): string[] {
  const { verb, flags, rest } = parted(program, args)
  const leaf = verb.reduce<Command>((at, name) => subcommand(at, name) ?? at, program)
  return [...verb, ...plain(leaf, [...flags, ...rest])]
}

interface Parted {
  /** The names of the command and subcommand. Empty if none is given, which commander reports. */
  readonly verb: readonly string[]
  /** Flags found before the command. */
  readonly flags: readonly string[]
  readonly rest: readonly string[]
}

function parted(program: Command, args: readonly string[]): Parted {
  const verb: string[] = []
  const flags: string[] = []
  let at = program
  for (let i = 0; i < args.length; i++) {
    const word = args[i] ?? ''
    const next = subcommand(at, word)
    const withValue = GLOBAL.get(word.split('=', 1)[0] ?? '')
    if (next !== null) {
      verb.push(word)
      at = next
      if (at.commands.length === 0) return { verb, flags, rest: args.slice(i + 1) }
    } else if (withValue === undefined) {
      break
    } else {
      const count = withValue && !word.includes('=') ? 2 : 1
      flags.push(...args.slice(i, i + count))
      i += count - 1
    }
  }
  return { verb: [], flags: [], rest: args }
}

function subcommand(command: Command, name: string): Command | null {
  return command.commands.find((one) => one.name() === name) ?? null
}

function plain(leaf: Command, words: readonly string[]): string[] {
  const out: string[] = []
  /** The lock name given to `lock`. It is moved behind the flags, where commander expects it. */
  const operands: string[] = []
  for (let i = 0; i < words.length; i++) {
    const word = words[i] ?? ''
    const isFlag = word.startsWith('-') && word !== '-'
    const isCommand = leaf.name() === RUNS && !isFlag && operands.length === 1
    if (word === '--' || isCommand) return [...out, ...operands, ...words.slice(i)]
    if (!isFlag) {
      if (leaf.name() === RUNS) operands.push(word)
      else out.push(word)
      continue
    }
    const option = leaf.options.find((one) => names(one, word))
    out.push(...(option === undefined ? [word] : spelt(option, word)))
    if (option?.required === true && !word.includes('=') && i + 1 < words.length)
      out.push(words[++i] ?? '')
  }
  return [...out, ...operands]
}

function names({ short, long }: Option, word: string): boolean {
  const name = word.split('=', 1)[0]
  return name === short || name === long
}

function spelt(option: Option, word: string): string[] {
  const at = word.indexOf('=')
  if (at < 0) return [word]
  const name = word.slice(0, at)
  const value = word.slice(at + 1)
  if (!option.isBoolean()) return name.startsWith('--') ? [word] : [name, value]
  if (TRUE.has(value)) return [name]
  if (FALSE.has(value)) return []
  throw usageError(`${name}: expected true or false, got ${JSON.stringify(value)}`)
}
