/**
 * The outcomes of the cluster's latest backups. Any member may serve a backup, so members gossip
 * the outcomes in their handshakes. They are not stored on disk, and are lost if all members stop.
 */

/** The maximum length of the error text, which a client chooses and every handshake carries. */
const ERROR_CHARS_MAX = 300
/** Backup times further in the future are ignored, or they would mask all later backups. */
const CLOCK_SKEW_MS_MAX = 3_600_000

/** The latest successful and failed backups. Times are ms since 1970, or 0 if none is known. */
export interface LastBackups {
  readonly savedAtMs: number
  readonly failedAtMs: number
  readonly error: string
}

export class BackupRecord {
  last: LastBackups = { savedAtMs: 0, failedAtMs: 0, error: '' }
  /** Called when this member has recorded the outcome of a backup. */
  onEnd: () => void = () => {}

  /** Records the outcome of a backup. `error` is null if the backup was saved. */
  ended(error: string | null): void {
    const { savedAtMs, failedAtMs } = this.last
    // Date this outcome after all known ones, even if another member's clock is ahead.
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
