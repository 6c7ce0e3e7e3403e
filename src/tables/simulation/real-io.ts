/** Blocks real I/O during a simulation, before it reaches a server, a file or a process. */
import childProcess from 'node:child_process'
import crypto from 'node:crypto'
import fs from 'node:fs'
import net from 'node:net'
import type { Replacements } from './replace.js'
import type { Runtime } from './runtime.js'

const FAKE = 'Put a fake into `outside`, and pass that to the program'
const LOGGER = 'If that is a logger, let it write to console.log, or turn it off'
const SYNCHRONOUS = 'Use its synchronous form, or a fake in `outside`'

/** The async_hooks resources that reveal I/O through an unpatched or saved function. */
export const REAL_RESOURCES: ReadonlyMap<string, string> = new Map([
  ...['FSREQCALLBACK', 'FSREQPROMISE', 'FSEVENTWRAP', 'STATWATCHER'].map(
    (type) => [type, 'uses a file'] as const,
  ),
  ...['GETADDRINFOREQWRAP', 'GETNAMEINFOREQWRAP', 'QUERYWRAP'].map(
    (type) => [type, 'looks up a host'] as const,
  ),
  ...['TCPWRAP', 'UDPWRAP', 'HTTP2STREAM'].map((type) => [type, 'uses the network'] as const),
  ['WORKER', 'starts a thread'],
])

/** Fails the seed. The returned error has the stack of the offending call. */
export function failOnRealIo(runtime: Runtime, what: string, advice = FAKE): Error {
  const cause = new Error(`the program ${what}`)
  const text = `${runtime.actor.process.name} ${what}, which cannot happen in simulated time. ${advice}`
  runtime.fail({ reason: 'RealIO', text, cause })
  return cause
}

export function blockRealIo(runtime: Runtime, replacements: Replacements): void {
  const throwing = (what: string, advice?: string) => (): never => {
    throw failOnRealIo(runtime, what, advice)
  }
  // Hang instead of rejecting, because a loop that catches the rejection would retry forever.
  const hanging = (what: string, advice?: string) => (): Promise<never> => {
    failOnRealIo(runtime, what, advice)
    return new Promise(() => {})
  }
  const each = (target: object, names: string[], make: (name: string) => unknown) =>
    replacements.set(target, Object.fromEntries(names.map((name) => [name, make(name)])))

  // Node opens these streams lazily, so access them before sockets are patched.
  const terminals: unknown[] = [process.stdout, process.stderr]
  const { write } = net.Socket.prototype
  replacements.set(net.Socket.prototype, {
    connect: throwing('opens a connection'),
    write(this: net.Socket, ...values: Parameters<typeof write>) {
      if (terminals.includes(this)) return write.apply(this, values)
      throw failOnRealIo(runtime, 'writes to a connection')
    },
  })
  replacements.set(net.Server.prototype, {
    listen: throwing('listens on a port', 'Let `instance` return the methods that `client` calls'),
  })
  each(process, ['kill', 'abort'], (name) => throwing(`calls process.${name}`))
  replacements.set(globalThis, { fetch: hanging('calls fetch') })
  replacements.set(childProcess.ChildProcess.prototype, { spawn: throwing('starts a process') })
  each(childProcess, ['spawnSync', 'execSync', 'execFileSync'], () => throwing('starts a process'))
  const files = Object.keys(fs.promises).filter((name) => `${name}Sync` in fs)
  each(fs.promises, files, (name) => hanging(`calls ${name} of node:fs/promises`))
  each(fs, [...files, 'read'], (name) => throwing(`calls ${name} of node:fs`))
  each(fs, ['write', 'writev'], (name) => throwing(`calls ${name} of node:fs`, LOGGER))
  each(crypto, ['scrypt', 'pbkdf2', 'hkdf', 'generateKey', 'generateKeyPair'], (name) =>
    throwing(`waits for a thread in crypto.${name}`, SYNCHRONOUS),
  )
  const { subtle } = crypto.webcrypto
  const methods = Object.getOwnPropertyNames(Object.getPrototypeOf(subtle))
  each(subtle, methods.slice(1), (name) =>
    hanging(
      `waits for a thread in crypto.subtle.${name}`,
      'Use node:crypto, or a fake in `outside`',
    ),
  )
}
