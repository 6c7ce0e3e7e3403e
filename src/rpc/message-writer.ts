/**
 * Writes gRPC messages to an HTTP/2 stream, each with a prefix of five bytes that contains its
 * length. Earlier writes must have been sent, and the messages must not change until they are sent.
 */
import { IN_HEAP_BYTES_MAX, setBytes } from '../base/bytes.js'
import type { Stream } from './http2/stream.js'

const HEAD_BYTES = 5
/** A larger message is sent after its prefix without being copied. */
export const COPIED_BYTES_MAX: number = 16 * 1024

/** An outgoing stream message: its bytes, followed by its MAC (`seal`), which may be empty. */
export interface OutgoingMessage {
  readonly bytes: Uint8Array
  readonly seal: Uint8Array
}

export function sizeOf({ bytes, seal }: OutgoingMessage): number {
  return bytes.length + seal.length
}

/** Writes one large message, or several small ones so that they share frames. */
export function writeMessages(stream: Stream, messages: readonly OutgoingMessage[]): void {
  const [first] = messages
  if (first !== undefined && messages.length === 1 && sizeOf(first) > COPIED_BYTES_MAX) {
    const { bytes, seal } = first
    const head = Buffer.allocUnsafe(HEAD_BYTES)
    writeHead(head, 0, sizeOf(first))
    return stream.write(head, seal.length === 0 ? [bytes] : [bytes, seal])
  }
  let length = 0
  for (const message of messages) length += HEAD_BYTES + sizeOf(message)
  const out = length <= IN_HEAP_BYTES_MAX ? new Uint8Array(length) : Buffer.allocUnsafe(length)
  let at = 0
  for (const message of messages) {
    const { bytes, seal } = message
    at = writeHead(out, at, sizeOf(message))
    setBytes(out, at, bytes)
    if (seal.length > 0) setBytes(out, at + bytes.length, seal)
    at += sizeOf(message)
  }
  stream.write(out)
}

function writeHead(out: Uint8Array, at: number, length: number): number {
  out[at] = 0
  for (let i = 1; i < HEAD_BYTES; i++) out[at + i] = length >>> (8 * (HEAD_BYTES - 1 - i))
  return at + HEAD_BYTES
}
