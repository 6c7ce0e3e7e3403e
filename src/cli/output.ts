/** Prints data to stdout and everything else to stderr. */
import { escapeBytes, escapeControls, escapeJsonControls } from './format/visible.js'

/** `printLines` writes once it has this many bytes, because each write costs a system call. */
const WRITE_BYTES = 64 * 1024
const NEWLINE = Buffer.from('\n')

export function print(line: string): void {
  write(process.stdout, line)
}

/** Prints bytes and a newline, like etcdctl. Control characters are escaped for a terminal. */
export function printBytes(bytes: Uint8Array): void {
  printLines([bytes])
}

/** Prints each line as `print` or `printBytes` would, but with few writes. */
export function printLines(lines: Iterable<string | Uint8Array>): void {
  const { stdout } = process
  let parts: Uint8Array[] = []
  let length = 0
  for (const line of lines) {
    const bytes = bytesFor(stdout, line)
    parts.push(bytes, NEWLINE)
    length += bytes.length + NEWLINE.length
    if (length < WRITE_BYTES) continue
    stdout.write(Buffer.concat(parts, length))
    parts = []
    length = 0
  }
  if (length > 0) stdout.write(Buffer.concat(parts, length))
}

function bytesFor(to: NodeJS.WriteStream, line: string | Uint8Array): Uint8Array {
  if (typeof line === 'string') return Buffer.from(escapedFor(to, line))
  return to.isTTY ? Buffer.from(escapeBytes(line)) : line
}

export function printJson(value: unknown): void {
  print(escapeJsonControls(JSON.stringify(value)))
}

export function note(line: string): void {
  write(process.stderr, line)
}

/** Escapes control characters for a terminal. A pipe or file gets the text unchanged. */
export function escapedFor(to: NodeJS.WriteStream, text: string): string {
  return to.isTTY ? escapeControls(text) : text
}

function write(to: NodeJS.WriteStream, line: string): void {
  to.write(`${escapedFor(to, line)}\n`)
}
