/**
 * The frames of HTTP/2 (RFC 9113, 4 and 6): a head of nine bytes, then a payload.
 *
 *     length (24) | type (8) | flags (8) | 0 (1) | stream (31) | payload ...
 */
import { int32At } from '../../base/bytes.js'
import { type ErrorCode, Errors, Http2Error } from './errors.js'

/** The first bytes that a client sends (RFC 9113, 3.4). */
export const PREFACE: Buffer = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
export const HEAD_BYTES = 9
/** The maximum frame payload. We neither send nor permit larger frames, even if the peer does. */
export const PAYLOAD_BYTES_MAX = 16_384

export const FrameType = {
  DATA: 0,
  HEADERS: 1,
  PRIORITY: 2,
  RST_STREAM: 3,
  SETTINGS: 4,
  PUSH_PROMISE: 5,
  PING: 6,
  GOAWAY: 7,
  WINDOW_UPDATE: 8,
  CONTINUATION: 9,
} as const

/** The frame flags. The meaning of a bit depends on the frame type. */
export const Flag = { END_STREAM: 1, ACK: 1, END_HEADERS: 4, PADDED: 8, PRIORITY: 32 } as const

/**
 * A frame within the received bytes. The object is reused for the next one, so that reading
 * allocates nothing.
 */
export interface Frame {
  type: number
  flags: number
  stream: number
  length: number
  /** The offsets of the content: the payload without padding and priority fields. */
  from: number
  to: number
  /** Offset of the next frame. */
  end: number
}

export function emptyFrame(): Frame {
  return { type: 0, flags: 0, stream: 0, length: 0, from: 0, to: 0, end: 0 }
}

/** Reads the frame at `at`. Returns false if incomplete, and throws Http2Error if malformed. */
export function readFrame(bytes: Buffer, at: number, frame: Frame): boolean {
  if (bytes.length - at < HEAD_BYTES) return false
  const length = int32At(bytes, at) >>> 8
  if (length > PAYLOAD_BYTES_MAX) throw new Http2Error(Errors.FRAME_SIZE_ERROR, 'frame too large')
  frame.end = at + HEAD_BYTES + length
  if (frame.end > bytes.length) return false
  frame.type = bytes[at + 3] ?? 0
  frame.flags = bytes[at + 4] ?? 0
  frame.stream = int32At(bytes, at + 5) & 0x7fffffff
  frame.length = length
  frame.from = at + HEAD_BYTES
  frame.to = frame.end
  const problem = problemOf(frame)
  if (problem !== null) throw new Http2Error(problem, `malformed frame of type ${frame.type}`)
  const mayBePadded = frame.type <= FrameType.HEADERS || frame.type === FrameType.PUSH_PROMISE
  if (mayBePadded && (frame.flags & (Flag.PADDED | Flag.PRIORITY)) !== 0) strip(bytes, frame)
  return true
}

/** Returns how many bytes a partial frame lacks: to complete its header, or else its payload. */
export function bytesMissing(begun: Buffer): number {
  return HEAD_BYTES + (begun.length < HEAD_BYTES ? 0 : begun.readUIntBE(0, 3)) - begun.length
}

/**
 * Checks the stream id and length that the frame's type requires (RFC 9113, 6). Returns an error
 * code, or null. Unknown types always pass.
 */
function problemOf({ type, flags, stream, length }: Frame): ErrorCode | null {
  const { PROTOCOL_ERROR, FRAME_SIZE_ERROR } = Errors
  switch (type) {
    case FrameType.DATA:
    case FrameType.HEADERS:
    case FrameType.PUSH_PROMISE:
    case FrameType.CONTINUATION:
      return stream === 0 ? PROTOCOL_ERROR : null
    case FrameType.PRIORITY:
      // connection.ts checks PRIORITY's length, because a wrong one fails only the stream.
      return stream === 0 ? PROTOCOL_ERROR : null
    case FrameType.RST_STREAM:
      if (stream === 0) return PROTOCOL_ERROR
      return length === 4 ? null : FRAME_SIZE_ERROR
    case FrameType.SETTINGS:
      if (stream !== 0) return PROTOCOL_ERROR
      if ((flags & Flag.ACK) !== 0) return length === 0 ? null : FRAME_SIZE_ERROR
      return length % 6 === 0 ? null : FRAME_SIZE_ERROR
    case FrameType.PING:
      if (stream !== 0) return PROTOCOL_ERROR
      return length === 8 ? null : FRAME_SIZE_ERROR
    case FrameType.GOAWAY:
      if (stream !== 0) return PROTOCOL_ERROR
      return length >= 8 ? null : FRAME_SIZE_ERROR
    case FrameType.WINDOW_UPDATE:
      return length === 4 ? null : FRAME_SIZE_ERROR
    default:
      return null
  }
}

/**
 * Narrows the frame's content to exclude padding, and the priority fields of HEADERS, which RFC
 * 9113 no longer uses.
 */
function strip(bytes: Buffer, frame: Frame): void {
  if ((frame.flags & Flag.PADDED) !== 0) {
    if (frame.from === frame.to) throw new Http2Error(Errors.FRAME_SIZE_ERROR, 'no padding length')
    frame.to -= bytes[frame.from] ?? 0
    frame.from++
  }
  const hasPriority = frame.type === FrameType.HEADERS && (frame.flags & Flag.PRIORITY) !== 0
  if (hasPriority) frame.from += 5
  if (frame.from > frame.to)
    throw new Http2Error(Errors.PROTOCOL_ERROR, 'more padding than payload')
}

/** Writes the header of a frame with this payload length. Returns the offset of the payload. */
export function writeHead(
  out: Buffer,
  at: number,
  length: number,
  type: number,
  flags: number,
  stream: number,
): number {
  out[at] = length >>> 16
  out[at + 1] = length >>> 8
  out[at + 2] = length
  out[at + 3] = type
  out[at + 4] = flags
  out[at + 5] = stream >>> 24
  out[at + 6] = stream >>> 16
  out[at + 7] = stream >>> 8
  out[at + 8] = stream
  return at + HEAD_BYTES
}

/** Returns a frame with 32-bit numbers as its payload: RST_STREAM, WINDOW_UPDATE or GOAWAY. */
export function numbersFrame(type: number, stream: number, ...numbers: number[]): Buffer {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + 4 * numbers.length)
  let at = writeHead(frame, 0, 4 * numbers.length, type, 0, stream)
  for (const number of numbers) at = frame.writeUInt32BE(number, at)
  return frame
}

/** Returns a frame that applies to the whole connection: PING or SETTINGS. */
export function connectionFrame(type: number, flags: number, payload: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEAD_BYTES + payload.length)
  frame.set(payload, writeHead(frame, 0, payload.length, type, flags, 0))
  return frame
}
