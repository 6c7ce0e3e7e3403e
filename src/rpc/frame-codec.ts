/**
 * Encodes and decodes frames between peers without the generated code, except for the rare Hello.
 * The number of messages is limited: a frame of 8 MiB could hold four million empty ones, which
 * would block the node for a second.
 */
import { EMPTY } from '../base/bytes.js'
import { isWorthWrappingInPlace, wrapInPlace } from '../base/margins.js'
import { Reader } from '../base/varint.js'
import { ExchangeRequest, type PeerFrame } from '../gen/quorate/peer/v1/peer.js'
import type { Codec } from './types.js'
import {
  BYTES,
  chunkLength,
  FIXED32,
  FIXED64,
  numberLength,
  tag,
  VARINT,
  writeChunk,
  writeHead,
  writeNumber,
} from './wire.js'

export const FRAME_MESSAGES_MAX = 1_024
/** Maximum size of a Hello, and so of everything that an unverified caller can send. */
export const HELLO_BYTES_MAX = 128 * 1024

const FRAME = tag(2, BYTES)

/** Reuses the encoded bytes of the last frame, since the same frame usually goes to all peers. */
const last: { frame: PeerFrame | null; bytes: Uint8Array } = { frame: null, bytes: EMPTY }

function encode(message: ExchangeRequest): Uint8Array {
  if (message.content?.$case !== 'frame') return ExchangeRequest.encode(message).finish()
  const frame = message.content.value
  if (last.frame === frame) return last.bytes
  last.bytes = encodeFrame(frame)
  last.frame = frame
  return last.bytes
}

function encodeFrame(frame: PeerFrame): Uint8Array {
  let length = numberLength(frame.configurationEpoch) + numberLength(frame.groupId)
  for (const bytes of frame.messages) length += chunkLength(bytes.length)
  if (frame.crc32c !== 0) length += 5
  // Avoid copying a message that makes up nearly all of the frame.
  const inner = frame.messages.find((bytes) => isWorthWrappingInPlace(bytes, length))
  const out = Buffer.allocUnsafe(chunkLength(length) - (inner?.length ?? 0))
  let innerAt = 0
  let at = writeHead(out, 0, 2, length)
  at = writeNumber(out, at, 1, frame.configurationEpoch)
  at = writeNumber(out, at, 2, frame.groupId)
  for (const bytes of frame.messages) {
    at = bytes === inner ? writeHead(out, at, 3, bytes.length) : writeChunk(out, at, 3, bytes)
    if (bytes === inner) innerAt = at
  }
  if (frame.crc32c !== 0) {
    out[at] = tag(4, FIXED32)
    out.writeUInt32LE(frame.crc32c, at + 1)
  }
  return inner === undefined
    ? out
    : wrapInPlace(out.subarray(0, innerAt), inner, out.subarray(innerAt))
}

/** Decodes a frame, as views of `bytes`, or a Hello. Throws if malformed or too large. */
function decode(bytes: Uint8Array): ExchangeRequest {
  if (bytes[0] !== FRAME) {
    if (bytes.length > HELLO_BYTES_MAX) throw new RangeError('no frame, and too large for a Hello')
    return ExchangeRequest.decode(bytes)
  }
  const r = new Reader(bytes, 1)
  const value = decodeFrame(r.chunk())
  while (r.ok && r.left > 0) {
    const field = r.varint()
    if (field < tag(3, VARINT)) throw new RangeError('not one frame')
    skip(r, field & 7)
  }
  if (!r.ok) throw new RangeError('malformed message')
  return { content: { $case: 'frame', value } }
}

function decodeFrame(bytes: Uint8Array): PeerFrame {
  const r = new Reader(bytes)
  const messages: Uint8Array[] = []
  let configurationEpoch = 0
  let groupId = 0
  let crc32c = 0
  while (r.ok && r.left > 0) {
    const field = r.varint()
    if (field === tag(1, VARINT)) configurationEpoch = r.varint()
    else if (field === tag(2, VARINT)) groupId = r.varint() >>> 0
    else if (field === tag(3, BYTES)) {
      if (messages.length === FRAME_MESSAGES_MAX) throw new RangeError('too many messages')
      messages.push(r.chunk())
    } else if (field === tag(4, FIXED32)) crc32c = readFixed32(r)
    else if (field < tag(1, VARINT)) throw new RangeError('malformed frame')
    else skip(r, field & 7)
  }
  if (!r.ok) throw new RangeError('malformed frame')
  return { configurationEpoch, groupId, messages, crc32c }
}

/** Returns the received part of a partial frame's first message, or null if it is not a frame. */
export function firstMessageOf(partial: Uint8Array): Uint8Array | null {
  if (partial[0] !== FRAME) return null
  const r = new Reader(partial, 1)
  r.varint()
  let field = r.varint()
  for (const number of [1, 2]) {
    if (field !== tag(number, VARINT)) continue
    r.varint()
    field = r.varint()
  }
  const length = r.varint()
  return r.ok && field === tag(3, BYTES) ? r.take(Math.min(length, r.left)) : null
}

/** Skips an unknown field, which a later release may have added. */
function skip(r: Reader, type: number): void {
  if (type === VARINT) r.varint()
  else if (type === FIXED64) r.take(8)
  else if (type === BYTES) r.chunk()
  else if (type === FIXED32) r.take(4)
  else r.fail()
}

function readFixed32(r: Reader): number {
  const [a = 0, b = 0, c = 0, d = 0] = r.take(4)
  return (a | (b << 8) | (c << 16) | (d << 24)) >>> 0
}

export const exchangeRequestCodec: Codec<ExchangeRequest> = { encode, decode }
