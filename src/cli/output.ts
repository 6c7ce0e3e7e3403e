/** Prints data to stdout and everything else to stderr. */
import { escapeBytes, escapeControls, escapeJsonControls } from './format/visible.js'

export function print(line: string): void {
  write(process.stdout, line)
}

/** Prints bytes and a newline, like etcdctl. Control characters are escaped for a terminal. */
export function printBytes(bytes: Uint8Array): void {
  const { stdout } = process
  stdout.write(stdout.isTTY ? escapeBytes(bytes) : bytes)
  stdout.write('\n')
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
