/** Shows progress on stderr. */
import cliProgress, { type SingleBar } from 'cli-progress'

/** Returns null if stderr is not a terminal. */
export function progressBar(what: string, total: number): SingleBar | null {
  if (process.stderr.isTTY !== true) return null
  const bar = new cliProgress.SingleBar({
    format: `{bar} {value}/{total} ${what}, {eta_formatted} left`,
    stream: process.stderr,
    clearOnComplete: true,
    hideCursor: true,
  })
  // Ctrl-C ends the process at once, which would leave the terminal without a cursor.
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

/** A bar on a terminal, otherwise lines. */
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
