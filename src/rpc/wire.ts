/**
 * Writes protobuf fields without the generated code. Lengths are computed first; each write returns
 * the next offset.
 */
import { varintLength, writeVarint } from '../base/varint.js'

export const VARINT = 0
export const FIXED64 = 1
export const BYTES = 2
export const FIXED32 = 5

/** Returns a field's tag, which fits into one byte for field numbers up to 15. */
export const tag = (field: number, type: number): number => (field << 3) | type

export function numberLength(value: number): number {
  return value === 0 ? 0 : 1 + varintLength(value)
}

export function writeNumber(out: Uint8Array, at: number, field: number, value: number): number {
  return value === 0 ? at : writeOptional(out, at, field, value)
}

/** The encoded size of a length-delimited field, which is written even if it is empty. */
export function chunkLength(length: number): number {
  return 1 + varintLength(length) + length
}

export function writeHead(out: Uint8Array, at: number, field: number, length: number): number {
  out[at++] = tag(field, BYTES)
  return writeVarint(out, at, length)
}

export function writeChunk(out: Uint8Array, at: number, field: number, bytes: Uint8Array): number {
  at = writeHead(out, at, field, bytes.length)
  out.set(bytes, at)
  return at + bytes.length
}

/** Writes a number of an `optional` field, which is also written if it is 0. */
export function writeOptional(out: Uint8Array, at: number, field: number, value: number): number {
  out[at++] = tag(field, VARINT)
  return writeVarint(out, at, value)
}
