/** Lets a command handle signals if it has to clean up before it ends. */
import { closeSync } from 'node:fs'
import { isatty } from 'node:tty'

/**
 * From now on only `listener` receives these signals. It is added before the default handlers are
 * removed, because Node drops signals without a listener.
 */
export function takeSignals(
  names: readonly NodeJS.Signals[],
  listener: (signal: NodeJS.Signals) => void,
): void {
  const before = process.listeners('SIGINT')
  for (const name of names) process.on(name, listener)
  for (const one of before) process.removeListener('SIGINT', one)
}

const IS_WINDOWS = process.platform === 'win32'

/**
 * The signals that stop a server. On Windows these are Ctrl-Break and a closed console, which ends
 * its processes after some seconds.
 */
export const STOP_SIGNALS: readonly NodeJS.Signals[] = IS_WINDOWS
  ? ['SIGINT', 'SIGTERM', 'SIGBREAK', 'SIGHUP']
  : ['SIGINT', 'SIGTERM']

/**
 * A server continues when its terminal is closed. Node resets SIGHUP to its default, even if
 * `nohup` had it ignored.
 */
export function outliveTerminal(): void {
  if (IS_WINDOWS) return
  process.on('SIGHUP', () => {})
  const terminals = [0, 1, 2].filter((fd) => isatty(fd))
  // At exit, Node resets the terminals that it started with, and aborts if one is gone.
  process.on('exit', () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd)
  })
}
