/**
 * How the last backups of the cluster have ended. Any member may serve the next one, so the members
 * pass this on in their handshakes. It is in memory only, and lasts while one of them runs.
 */

/** Of a reason, which a client chooses and each handshake carries. */
const ERROR_CHARS_MAX = 300
/** A later time comes from a wrong clock, and would hide what happens until then. */
const CLOCK_SKEW_MS_MAX = 3_600_000

/** Times are ms since 1970, and 0 if none is known. */
export interface LastBackups {
  readonly savedAtMs: number
  readonly failedAtMs: number
  readonly error: string
}

export class BackupRecord {
  last: LastBackups = { savedAtMs: 0, failedAtMs: 0, error: '' }
  /** Called when a backup has ended here. */
  onEnd: () => void = () => {}

  /** `error`: null if it was saved. */
  ended(error: string | null): void {
    const { savedAtMs, failedAtMs } = this.last
    // Later than all that is known, even if the clock of another member is ahead.
    const atMs = Math.max(Date.now(), savedAtMs + 1, failedAtMs + 1)
    this.last =
      error === null
        ? { ...this.last, savedAtMs: atMs }
        : { savedAtMs, failedAtMs: atMs, error: oneLine(error) }
    this.onEnd()
  }

  heard({ savedAtMs, failedAtMs, error }: LastBackups): void {
    const atMsMax = Date.now() + CLOCK_SKEW_MS_MAX
    if (savedAtMs > this.last.savedAtMs && savedAtMs <= atMsMax)
      this.last = { ...this.last, savedAtMs }
    if (failedAtMs > this.last.failedAtMs && failedAtMs <= atMsMax)
      this.last = { ...this.last, failedAtMs, error: oneLine(error) }
  }
}

function oneLine(text: string): string {
  return text.slice(0, ERROR_CHARS_MAX).replace(/[\p{Cc}\p{Bidi_Control}\u2028\u2029]+/gu, ' ')
}
