import { bytesText } from '../../base/bytes-text.js'
import type { Listed } from './objects.js'

const REPORT_MS = 5_000

/** Takes a number of bytes that were read. */
export type Progress = (bytes: number) => void

type Report = (text: string) => void

/** Reports how much of these objects has been read. */
export function progressOf(objects: readonly Listed[], report: Report): Progress {
  const total = bytesText(objects.reduce((sum, { bytes }) => sum + bytes, 0))
  let done = 0
  return (bytes) => {
    done += bytes
    report(`read ${bytesText(done)} of ${total}`)
  }
}

/** Drops all but a line now and then, so that short work reports nothing. */
export function everyFewSeconds(report?: Report): Report {
  let dueAt = performance.now() + REPORT_MS
  return (text) => {
    if (performance.now() < dueAt) return
    dueAt = performance.now() + REPORT_MS
    report?.(text)
  }
}
