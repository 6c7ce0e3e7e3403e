/**
 * Reads a file that was opened with O_DIRECT, to detect corruption on disk. The page cache would
 * keep returning the correct bytes until the machine restarts.
 */
import { read } from 'node:fs'

/** The offset, length and memory address of an O_DIRECT read must be multiples of this. */
const BLOCK_BYTES = 4_096

/** A resizable ArrayBuffer (Node 20). V8 maps its memory by pages, so its address is aligned. */
const Resizable = ArrayBuffer as unknown as new (
  bytes: number,
  options: { readonly maxByteLength: number },
) => ArrayBuffer & { resize?(bytes: number): void }

/** Fills `out`, except at the end of the file, and returns the number of bytes. */
export function readUncached(
  fd: number,
  out: Uint8Array,
  at: number,
  done: (error: NodeJS.ErrnoException | null, filled: number) => void,
): void {
  const skipped = at % BLOCK_BYTES
  const length = BLOCK_BYTES * Math.ceil((skipped + out.length) / BLOCK_BYTES)
  const memory = new Resizable(length, { maxByteLength: length })
  const blocks = new Uint8Array(memory, 0, length)
  const readFrom = (from: number): void =>
    read(fd, blocks, from, length - from, at - skipped + from, (error, count) => {
      const to = error ? 0 : from + count
      if (to > from && to < length && to % BLOCK_BYTES === 0) return readFrom(to)
      const bytes = blocks.subarray(skipped, Math.min(to, skipped + out.length))
      const filled = bytes.length
      out.set(bytes)
      // Free the buffer now, without waiting for the garbage collector.
      memory.resize?.(0)
      done(error, filled)
    })
  readFrom(0)
}
