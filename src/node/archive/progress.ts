import { bytesText } from '../../base/bytes-text.js'
import type { ListedObject } from './objects.js'

const REPORT_MS = 5_000

/** Called with the number of bytes read since the previous call. */
export type Progress = (bytes: number) => void

type Report = (text: string) => void

/** Returns a callback that reports how much of these objects has been read. */
export function progressOf(objects: readonly ListedObject[], report: Report): Progress {
  const total = bytesText(objects.reduce((sum, { bytes }) => sum + bytes, 0))
  let done = 0
  return (bytes) => {
    done += bytes
    report(`read ${bytesText(done)} of ${total}`)
  }
}

/** Throttles `report` to one message per interval. Short operations report nothing. */
export function throttleReports(report?: Report): Report {
  let dueAt = performance.now() + REPORT_MS
  return (text) => {
    if (performance.now() < dueAt) return
    dueAt = performance.now() + REPORT_MS
    report?.(text)
  }
}
