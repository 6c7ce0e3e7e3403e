/** Displays and edits binary keys and values: as text if possible, else escaped or in hex. */

export function fromBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (one) => one.charCodeAt(0))
}

export function toBase64(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return btoa(text)
}

export function encode(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

/** Returns null if the bytes are not UTF-8, or contain control characters. */
export function textOf(bytes: Uint8Array): string | null {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes)
    return /[^\P{Cc}\t\n\r]/u.test(text) ? null : text
  } catch {
    return null
  }
}

/** Characters that a browser does not show, or that change the direction of what follows. */
const HIDDEN = /[\r\p{Bidi_Control}\u00ad\u200b\u2028\u2029\u2060-\u2064\ufeff]/gu

/** Escapes hidden characters as JSON would. */
export function escapeInvisible(text: string): string {
  return text.replace(HIDDEN, (one) =>
    one === '\r' ? '\\r' : `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/**
 * Formats bytes on one line, with escapes such as `\x00` for anything that is not text. A backslash
 * is doubled, so that no two keys look the same.
 */
export function formatBytes(bytes: Uint8Array): string {
  const text = textOf(bytes)
  if (text === null) return Array.from(bytes, escapedByte).join('')
  return escapeInvisible(text.replace(/[\\\t\n]/g, (one) => JSON.stringify(one).slice(1, -1)))
}

/** The inverse of `formatBytes`. A backslash that starts no escape stands for itself. */
export function parseBytes(text: string): Uint8Array {
  const parts = text.split(/(\\(?:[\\nrt]|x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}))/)
  const bytes = parts.flatMap((part, i) => {
    if (i % 2 === 1 && part[1] === 'x') return Number.parseInt(part.slice(2), 16)
    return Array.from(encode(i % 2 === 1 ? JSON.parse(`"${part}"`) : part))
  })
  return Uint8Array.from(bytes)
}

function escapedByte(byte: number): string {
  if (byte === 0x5c) return '\\\\'
  return byte >= 0x20 && byte < 0x7f
    ? String.fromCharCode(byte)
    : `\\x${byte.toString(16).padStart(2, '0')}`
}

const LINE_BYTES = 16

/** Formats lines of an offset, the bytes in hex, and their ASCII characters. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = []
  for (let at = 0; at < bytes.length; at += LINE_BYTES) {
    const line = Array.from(bytes.subarray(at, at + LINE_BYTES))
    const hex = line.map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
    const text = line.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.'))
    const offset = at.toString(16).padStart(6, '0')
    lines.push(`${offset}  ${hex.padEnd(3 * LINE_BYTES)} ${text.join('')}`)
  }
  return lines.join('\n')
}

/** Matches the JSON tokens that matter for indenting: strings, `{}`, `[]`, punctuation, space. */
const JSON_PARTS = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g
/** The maximum indentation. Without it, the output could grow quadratically. */
const DEPTH_MAX = 32

/**
 * Indents a JSON object or array, or returns null for other text. It changes only whitespace,
 * because parsing would round numbers and drop duplicate names.
 */
export function indentJson(text: string): string | null {
  if (!/^\s*[[{]/.test(text)) return null
  let depth = 0
  const newLine = (step: number) => {
    depth += step
    return `\n${'  '.repeat(Math.min(depth, DEPTH_MAX))}`
  }
  try {
    JSON.parse(text)
    return text.replace(JSON_PARTS, (part) => {
      if (part === '{' || part === '[') return part + newLine(1)
      if (part === '}' || part === ']') return newLine(-1) + part
      if (part === ',') return part + newLine(0)
      if (part === ':') return ': '
      return part.startsWith('"') ? part : part.replace(/\s/g, '')
    })
  } catch {
    return null
  }
}

/** A value for a textarea, which converts line ends to LF. Unedited text keeps its bytes. */
export interface EditableText {
  readonly text: string
  readonly hasEscapes: boolean
  bytesOf(text: string): Uint8Array
}

export function toEditableText(value: Uint8Array): EditableText {
  const stored = textOf(value)
  const text = stored?.replaceAll('\r\n', '\n') ?? ''
  const end = ['\n', '\r\n'].find((one) => text.replaceAll('\n', one) === stored)
  if (end !== undefined && escapeInvisible(text) === text)
    return { text, hasEscapes: false, bytesOf: (now) => encode(now.replaceAll('\n', end)) }
  const escaped =
    stored === null
      ? Array.from(value, escapedByte).join('')
      : stored
          .replaceAll('\\', '\\\\')
          .replace(HIDDEN, (one) => Array.from(encode(one), escapedByte).join(''))
  return { text: escaped, hasEscapes: true, bytesOf: parseBytes }
}

export function formatSize(bytes: number): string {
  if (bytes < 1_000) return `${bytes} B`
  return bytes < 1_000_000
    ? `${(bytes / 1_000).toFixed(1)} KB`
    : `${(bytes / 1_000_000).toFixed(1)} MB`
}
