/** Lets a command handle signals if it has to clean up before it ends. */
import { closeSync } from 'node:fs'
import { isatty } from 'node:tty'

/**
 * Makes `listener` the handler of these signals, and removes the earlier SIGINT handlers. It adds
 * `listener` first, because Node drops signals while they have no listener.
 */
export function handleSignals(
  names: readonly NodeJS.Signals[],
  listener: (signal: NodeJS.Signals) => void,
): void {
  const before = process.listeners('SIGINT')
  for (const name of names) process.on(name, listener)
  for (const one of before) process.removeListener('SIGINT', one)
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
