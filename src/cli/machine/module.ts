/** Loads an application's state machine. That executes the file, so only a flag may name it. */
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { messageOf, systemCode } from '../../base/error-code.js'
import { type Log, MACHINE_LOG } from '../../base/log.js'
import type { DefinedMachine } from '../../define/api.js'
import { identityOf } from '../../machine/identity.js'
import type { MachineIdentity } from '../../machine/state-machine.js'
import { pathExists } from '../../node/host/small-file.js'
import { usageError } from '../errors.js'

type Definition = DefinedMachine<Record<string, unknown>, unknown>
export type Instance = ReturnType<Definition['create']>

export interface MachineModule {
  /** The path as the user wrote it, for messages. */
  readonly file: string
  readonly identity: MachineIdentity
  /** Returns an empty state machine that reports the exceptions of its functions to `log`. */
  create(log: Log): Instance
}

/** Loads the module that the flags of `serve` or `dev` name. Returns null for the store. */
export function machineOf(flags: {
  readonly machine?: unknown
  readonly acceptReplayedState?: unknown
}): MachineModule | null {
  if (typeof flags.machine === 'string') return loadMachine(flags.machine)
  if (flags.acceptReplayedState === true)
    throw usageError('--accept-replayed-state: it needs --machine')
  return null
}

/** Loads the module's default export, or else its only definition. Throws CliError. */
export function loadMachine(file: string, flag = '--machine'): MachineModule {
  const path = resolve(file)
  if (!pathExists(path)) throw usageError(`${flag}: there is no file ${path}`)
  let exported: unknown
  try {
    // Use `require`, which also loads ES modules, because a cached bundle cannot call `import()`.
    exported = createRequire(path)(path)
  } catch (error) {
    throw usageError(`${flag}: ${file} cannot be loaded: ${causeOf(error, path)}`)
  }
  const definition = definitionIn(exported, `${flag}: ${file}`)
  return {
    file,
    identity: identityOf(definition.create()),
    create: (log) => Object.assign(definition.create(), { [MACHINE_LOG]: log }),
  }
}

function causeOf(error: unknown, path: string): string {
  if (systemCode(error) === 'ERR_REQUIRE_ASYNC_MODULE')
    return 'it uses top-level await; move the definition into a module without one'
  const [message = ''] = messageOf(error).split('\n')
  const isSyntax = error instanceof SyntaxError || /UNKNOWN_FILE/.test(systemCode(error) ?? '')
  if (isSyntax && /\.[cm]?ts$/.test(path) && !Reflect.get(process.features, 'typescript'))
    return `${message}; TypeScript needs Node 22.18 or later, or compile the module first`
  const stack = error instanceof Error ? String(error.stack) : ''
  const [, rest = ''] = stack.replaceAll(pathToFileURL(path).href, path).split(`${path}:`)
  const line = Number.parseInt(rest, 10)
  return Number.isNaN(line) ? message : `${message} (line ${line})`
}

function definitionIn(exported: unknown, where: string): Definition {
  const exports: Readonly<Record<string, unknown>> = Object(exported)
  const main = [exported, exports.default].find(isDefinition)
  const [first, ...others] = new Set(main ? [main] : Object.values(exports).filter(isDefinition))
  if (first !== undefined && others.length === 0) return first
  const names = Object.keys(exports).filter((name) => isDefinition(exports[name]))
  throw usageError(
    first === undefined
      ? `${where} exports no state machine: export the result of defineMachine, without calling create()`
      : `${where} exports several state machines (${names.join(', ')}): make one the default export`,
  )
}

/** Checks the methods, because the module may have its own copy or release of this package. */
function isDefinition(value: unknown): value is Definition {
  return ['create', 'connect', 'operation'].every((key) => typeof Object(value)[key] === 'function')
}
