/** Shows progress on stderr. */
import cliProgress, { type SingleBar } from 'cli-progress'

/** Starts a progress bar, or returns null if stderr is not a terminal. */
export function progressBar(what: string, total: number): SingleBar | null {
  if (process.stderr.isTTY !== true) return null
  const bar = new cliProgress.SingleBar({
    format: `{bar} {value}/{total} ${what}, {eta_formatted} left`,
    stream: process.stderr,
    clearOnComplete: true,
    hideCursor: true,
  })
  // Stop the bar at exit, or Ctrl-C would leave the terminal without a cursor.
  const restore = () => bar.stop()
  process.once('exit', restore)
  bar.once('stop', () => process.removeListener('exit', restore))
  bar.start(total, 0)
  return bar
}

const LINE_EVERY_MS = 15_000

export interface Progress {
  ended(): void
  stop(): void
}

/** Shows how many seeds have run: as a bar on a terminal, and otherwise as periodic lines. */
export function simProgress(total: number): Progress {
  const bar = progressBar('seeds', total)
  if (bar !== null) return { ended: () => bar.increment(), stop: () => bar.stop() }
  let done = 0
  let reportedAt = performance.now()
  return {
    ended: () => {
      done++
      const now = performance.now()
      if (now - reportedAt < LINE_EVERY_MS) return
      reportedAt = now
      process.stderr.write(`${done} of ${total} seeds\n`)
    },
    stop: () => {},
  }
}

const WORK_MS = { quiet: 1_000, terminal: 250, line: 5_000 }

/**
 * Shows progress for work that is usually short. After a second, it prints a line that is rewritten
 * on a terminal, or repeated every few seconds elsewhere. Without `update` it shows only the time.
 */
export function workProgress(
  what: string,
  total?: number,
): { update(done: number): void; stop(): void } {
  const { stderr } = process
  const startedAt = performance.now()
  let [done, isShown]: [number | undefined, boolean] = [undefined, false]
  const show = (): void => {
    const ms = performance.now() - startedAt
    if (ms < WORK_MS.quiet) return
    const of = total === undefined ? '' : ` of ${Math.max(total, done ?? 0).toLocaleString('en')}`
    const count = done === undefined ? '' : `${done.toLocaleString('en')}${of} `
    const line = `${count}${what}, ${Math.round(ms / 1_000)} s`
    // Return the cursor to the start of the line, so that a warning overwrites the progress.
    stderr.write(stderr.isTTY ? `\x1b[K${line}\r` : `${line}\n`)
    isShown = stderr.isTTY
  }
  const timer = setInterval(show, stderr.isTTY ? WORK_MS.terminal : WORK_MS.line).unref()
  return {
    update(now) {
      done = now
    },
    stop() {
      clearInterval(timer)
      if (isShown) stderr.write('\x1b[K')
      isShown = false
    },
  }
}
