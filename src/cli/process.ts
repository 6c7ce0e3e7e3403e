/** The signal handling of processes that run until they are stopped. */
import type { ProcessLog } from './serve/log/open-log.js'
import { serviceManager } from './serve/service-manager.js'
import { handleSignals, STOP_SIGNALS } from './signals.js'

/** Signals within this time count as one, because terminals and npm send them twice. */
const SIGNALS_ARE_ONE_MS = 500
const STOP_MS_MAX = 10_000

export interface StopHandlers {
  /** Notifies systemd, so that dependent services can start. */
  ready(): void
  /** `extraMs` is called at the stop's time limit, and extends it once. */
  whenAsked(action: () => Promise<void>, extraMs?: () => number): void
  /** Ends the process as after a successful stop. */
  exit(): never
}

/**
 * Installs the handlers for uncaught errors and stop signals. A stop signal runs the action that
 * was passed to the result's `whenAsked`. Before that call, there is nothing to close, so the
 * process exits at once.
 */
export function installStopHandlers(log: ProcessLog): StopHandlers {
  const die = (error: unknown): never => {
    log.fatal({ err: error }, 'unhandled error; exiting')
    process.exit(1)
  }
  process.on('uncaughtException', die)
  process.on('unhandledRejection', die)
  const manager = serviceManager(log)
  const exit = (): never => {
    log.info({}, 'stopped')
    process.exit(0)
  }
  let close: () => Promise<void> = exit
  let extraMs = (): number => 0
  let askedAt: number | null = null
  const ask = (why: string, signal: boolean) => {
    const now = performance.now()
    if (askedAt !== null) {
      if (signal && now - askedAt > SIGNALS_ARE_ONE_MS) process.exit(130)
      return
    }
    askedAt = now
    log.info({ why }, 'stopping')
    manager.stopping()
    const giveUp = (): never => {
      log.error({}, 'the stop took too long')
      process.exit(1)
    }
    setTimeout(() => setTimeout(giveUp, extraMs()).unref(), STOP_MS_MAX).unref()
    close().catch((error: unknown) => {
      log.fatal({ err: error }, 'the stop failed')
      process.exit(1)
    })
  }
  handleSignals(STOP_SIGNALS, (name) => ask(name, true))
  // Stop when the parent process exits or closes the IPC channel, which may already have happened.
  if (process.connected)
    process.once('disconnect', () => ask('the process that started this node has ended', false))
  else if (process.send !== undefined) ask('the process that started this node has ended', false)
  return {
    ready: () => manager.ready(),
    whenAsked(action, extra = extraMs) {
      close = action
      extraMs = extra
    },
    exit,
  }
}
