/**
 * Escapes terminal control characters in stored keys and values, which could move the cursor,
 * change the window title, or reverse the text. Only output to a terminal is escaped, not a pipe.
 */
import { isUtf8 } from 'node:buffer'

/** Control characters except newline and tab, and characters that change the text direction. */
const CONTROLS = /[^\P{Cc}\n\t]|[\p{Bidi_Control}\u2028\u2029]/gu
/** The bytes to escape in data that is not valid UTF-8. */
const NO_TEXT = /[^\n\t -~]/g

export function escapeControls(text: string): string {
  return text.replace(CONTROLS, (one) => hexOf(Buffer.from(one)))
}

/** Escapes control characters in a line of JSON as `\uXXXX`, so that it keeps its value. */
export function escapeJsonControls(line: string): string {
  return line.replace(CONTROLS, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

export function escapeBytes(bytes: Uint8Array): string {
  if (isUtf8(bytes)) return escapeControls(Buffer.from(bytes).toString())
  return Buffer.from(bytes)
    .toString('latin1')
    .replace(NO_TEXT, (one) => hexOf([one.charCodeAt(0)]))
}

/** Returns each byte as `\x61`. */
export function hexOf(bytes: Iterable<number>): string {
  return Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('')
}
