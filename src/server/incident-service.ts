/** quorate.v1.Incidents: serves this node's incident recordings, in message-sized chunks. */
import { concat } from '../base/bytes.js'
import { encodeFrame, type Frame } from '../diagnostics/incident/format.js'
import type { ReadIncidentResponse, StoredIncident } from '../gen/quorate/v1/incidents.js'
import { incidents } from '../rpc/services.js'
import { Code, RpcError } from '../rpc/status.js'
import { type Route, unary } from '../rpc/types.js'

const PART_BYTES = 256 * 1024
/**
 * The maximum number of on-demand recordings kept for download. Each may hold as much memory as the
 * recorder. The oldest is evicted.
 */
const CAPTURES_MAX = 2
const CAPTURE_KEPT_MS = 60_000

export interface IncidentSource {
  readonly isRecording: boolean
  list(): Promise<readonly StoredIncident[]>
  /** Reads a chunk of a stored recording. Resolves with null if there is no such file. */
  read(name: string, at: number, bytesMax: number): Promise<Uint8Array | null>
  /** Returns a recording that ends now, or why there is none. */
  capture(): { readonly fileName: string; readonly frames: readonly Frame[] } | string
}

interface Capture {
  readonly frames: readonly Frame[]
  readonly timer: NodeJS.Timeout
  /** The read cursor: the next frame, the encoded bytes not yet sent, and their offset. */
  frame: number
  rest: Uint8Array
  position: number
}

export function incidentRoutes(source: IncidentSource): Route[] {
  const captures = new Map<string, Capture>()
  let count = 0
  const drop = (name: string) => {
    clearTimeout(captures.get(name)?.timer)
    captures.delete(name)
  }
  return [
    unary(incidents.listIncidents, async () => ({
      incidents: [...(await source.list())],
      isRecording: source.isRecording,
    })),
    unary(incidents.captureIncident, () => {
      const taken = source.capture()
      if (typeof taken === 'string')
        throw new RpcError(Code.FAILED_PRECONDITION, `this node has no recording: ${taken}`)
      const [oldest] = captures.keys()
      if (oldest !== undefined && captures.size >= CAPTURES_MAX) drop(oldest)
      const name = `capture-${++count}`
      const timer = setTimeout(drop, CAPTURE_KEPT_MS, name).unref()
      captures.set(name, { frames: taken.frames, timer, frame: 0, rest: concat([]), position: 0 })
      return { name, fileName: taken.fileName }
    }),
    unary(incidents.readIncident, async ({ name, position }) => {
      const capture = captures.get(name)
      if (capture !== undefined) {
        const read = nextPart(capture, position)
        if (read.next === 0) drop(name)
        else capture.timer.refresh()
        return read
      }
      const part = await source.read(name, position, PART_BYTES)
      if (part === null)
        throw new RpcError(
          Code.NOT_FOUND,
          'no such recording: it may have been replaced by a newer one',
        )
      return { part, next: part.length === 0 ? 0 : position + part.length }
    }),
  ]
}

/** Returns a recording's next chunk. Frames are encoded on demand, to spread the checksum work. */
function nextPart(capture: Capture, position: number): ReadIncidentResponse {
  if (position !== capture.position)
    throw new RpcError(
      Code.OUT_OF_RANGE,
      `a captured recording is read in order: expected position ${capture.position}`,
    )
  const pieces = [capture.rest]
  for (let bytes = capture.rest.length; bytes < PART_BYTES; capture.frame++) {
    const frame = capture.frames[capture.frame]
    if (frame === undefined) break
    pieces.push(encodeFrame(frame))
    bytes += frame.payload.length
  }
  const bytes = pieces.length === 1 ? capture.rest : concat(pieces)
  const part = bytes.subarray(0, PART_BYTES)
  capture.rest = bytes.subarray(part.length)
  capture.position += part.length
  const isLast = capture.rest.length === 0 && capture.frame === capture.frames.length
  return { part, next: isLast ? 0 : capture.position }
}
