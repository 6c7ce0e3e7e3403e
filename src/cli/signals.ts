/** Lets a command handle signals if it has to clean up before it ends. */
import { closeSync } from 'node:fs'
import { isatty } from 'node:tty'

/** Makes SIGINT and SIGTERM end the process at once, until a command calls `handleSignals`. */
export function exitOnSignals(): void {
  process.once('SIGINT', () => process.exit(130))
  // The kernel ignores a signal for which PID 1, as in a container, has no handler. Other processes
  // keep the default action, which also ends them in the middle of synchronous work.
  if (process.pid === 1) process.once('SIGTERM', () => process.exit(143))
}

/**
 * Makes `listener` the handler of these signals, and removes their earlier handlers. It adds
 * `listener` first, because Node drops signals while they have no listener.
 */
export function handleSignals(
  names: readonly NodeJS.Signals[],
  listener: (signal: NodeJS.Signals) => void,
): void {
  for (const name of names) {
    const before = process.listeners(name)
    process.on(name, listener)
    for (const one of before) process.removeListener(name, one)
  }
}

const IS_WINDOWS = process.platform === 'win32'

/**
 * The signals that stop a server. On Windows they include Ctrl-Break and the closing of the
 * console, which kills its processes some seconds later.
 */
export const STOP_SIGNALS: readonly NodeJS.Signals[] = IS_WINDOWS
  ? ['SIGINT', 'SIGTERM', 'SIGBREAK', 'SIGHUP']
  : ['SIGINT', 'SIGTERM']

/**
 * Keeps a server running when its terminal is closed. `nohup` does not suffice, because Node resets
 * SIGHUP to its default action.
 */
export function outliveTerminal(): void {
  if (IS_WINDOWS) return
  process.on('SIGHUP', () => {})
  const terminals = [0, 1, 2].filter((fd) => isatty(fd))
  // Close dead terminals at exit. Node would try to reset them, and abort.
  process.on('exit', () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd)
  })
}
