/**
 * The outcomes of the cluster's latest backups. Any member may serve the next one, so members
 * gossip this in their handshakes. It is not stored, and lasts while any member runs.
 */

/** Truncates the error text, which a client chooses and every handshake carries. */
const ERROR_CHARS_MAX = 300
/** Times further ahead are ignored: a wrong clock would otherwise mask all later backups. */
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
    // Newer than every known outcome, even if another member's clock is ahead.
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
