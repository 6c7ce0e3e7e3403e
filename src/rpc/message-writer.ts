/**
 * Writes gRPC messages to an HTTP/2 stream, each with a prefix of five bytes that contains its
 * length. What was written before must have been sent, and nothing may change until it is.
 */
import type { Stream } from './http2/stream.js'

const HEAD_BYTES = 5
/** A larger message is sent after its prefix without being copied. */
export const COPIED_BYTES_MAX: number = 16 * 1024

/** A message of a stream: its bytes, followed by its seal, which may be empty. */
export interface Outgoing {
  readonly bytes: Uint8Array
  readonly seal: Uint8Array
}

export function sizeOf({ bytes, seal }: Outgoing): number {
  return bytes.length + seal.length
}

/** Writes one large message, or several small ones so that they share frames. */
export function writeMessages(stream: Stream, messages: readonly Outgoing[]): void {
  const [first] = messages
  if (first !== undefined && messages.length === 1 && sizeOf(first) > COPIED_BYTES_MAX) {
    const { bytes, seal } = first
    const head = Buffer.allocUnsafe(HEAD_BYTES)
    writeHead(head, 0, sizeOf(first))
    return stream.write(head, seal.length === 0 ? [bytes] : [bytes, seal])
  }
  let length = 0
  for (const message of messages) length += HEAD_BYTES + sizeOf(message)
  const out = Buffer.allocUnsafe(length)
  let at = 0
  for (const message of messages) {
    const { bytes, seal } = message
    at = writeHead(out, at, sizeOf(message))
    out.set(bytes, at)
    if (seal.length > 0) out.set(seal, at + bytes.length)
    at += sizeOf(message)
  }
  stream.write(out)
}

function writeHead(out: Buffer, at: number, length: number): number {
  out[at] = 0
  return out.writeUInt32BE(length, at + 1)
}
