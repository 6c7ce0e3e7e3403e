/**
 * Writes gRPC messages to an HTTP/2 stream, each with a prefix of five bytes that contains its
 * length. Earlier writes must have been sent, and the messages must not change until they are sent.
 */
import { EMPTY, IN_HEAP_BYTES_MAX, setBytes } from '../base/bytes.js'
import type { Stream } from './http2/stream.js'

const HEAD_BYTES = 5
/** A larger message is sent after its prefix without being copied. */
export const COPIED_BYTES_MAX: number = 16 * 1024
/** The same for bytes that many messages share. A copy for each would burden the collector. */
const SHARED_COPIED_BYTES_MAX = 512

/** An outgoing stream message: its bytes, followed by its MAC (`seal`), which may be empty. */
export interface OutgoingMessage {
  /** Precedes `bytes`, if other messages share those. */
  readonly start?: Uint8Array
  readonly bytes: Uint8Array
  readonly seal: Uint8Array
}

export function sizeOf({ start, bytes, seal }: OutgoingMessage): number {
  return (start?.length ?? 0) + bytes.length + seal.length
}

/** Writes one large message, or several small ones so that they share frames. */
export function writeMessages(stream: Stream, messages: readonly OutgoingMessage[]): void {
  if (messages.some(isLarge)) return writeUncopied(stream, messages)
  let length = 0
  for (const message of messages) length += HEAD_BYTES + sizeOf(message)
  const out = length <= IN_HEAP_BYTES_MAX ? new Uint8Array(length) : Buffer.allocUnsafe(length)
  let at = 0
  for (const message of messages) {
    const { bytes, seal } = message
    at = writeHead(out, at, message)
    setBytes(out, at, bytes)
    if (seal.length > 0) setBytes(out, at + bytes.length, seal)
    at += bytes.length + seal.length
  }
  stream.write(out)
}

function isLarge(message: OutgoingMessage): boolean {
  const bytesMax = message.start === undefined ? COPIED_BYTES_MAX : SHARED_COPIED_BYTES_MAX
  return sizeOf(message) > bytesMax
}

function writeUncopied(stream: Stream, messages: readonly OutgoingMessage[]): void {
  const parts: Uint8Array[] = []
  for (const message of messages) {
    const head = Buffer.allocUnsafe(HEAD_BYTES + (message.start?.length ?? 0))
    writeHead(head, 0, message)
    parts.push(head)
    if (message.bytes.length > 0) parts.push(message.bytes)
    if (message.seal.length > 0) parts.push(message.seal)
  }
  stream.write(parts.shift() ?? EMPTY, parts)
}

/** Writes the prefix and the message's `start`. Returns the offset after them. */
function writeHead(out: Uint8Array, at: number, message: OutgoingMessage): number {
  const { start } = message
  const length = sizeOf(message)
  out[at] = 0
  for (let i = 1; i < HEAD_BYTES; i++) out[at + i] = length >>> (8 * (HEAD_BYTES - 1 - i))
  if (start === undefined) return at + HEAD_BYTES
  setBytes(out, at + HEAD_BYTES, start)
  return at + HEAD_BYTES + start.length
}
