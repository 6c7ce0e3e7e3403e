/** `-w`: etcdctl's formats, with exactly its names, order and omissions. */
import { usageError } from '../../errors.js'
import { escapedFor, print, printLines } from '../../output.js'
import type { WriteOut } from './write-out-names.js'

export interface WriteOutFlag {
  readonly writeOut?: WriteOut
}

export interface Printers {
  readonly simple: () => void
  readonly json: () => Json
  readonly fields?: () => readonly Field[]
  readonly table?: () => { readonly head: readonly string[]; readonly rows: readonly string[][] }
}

export function writeOut(flags: WriteOutFlag, printers: Printers): void {
  const { fields, table } = printers
  const format = flags.writeOut ?? 'simple'
  if (format === 'simple') return printers.simple()
  if (format === 'json') return print(jsonText(printers.json()))
  if (format === 'fields' && fields !== undefined)
    return printLines(fields().map(([name, value]) => (name === '' ? '' : `"${name}" : ${value}`)))
  if (format === 'table' && table !== undefined) {
    const { head, rows } = table()
    // Escape the cells before the columns are measured, because escaping makes them wider.
    const cells = rows.map((row) => row.map((text) => escapedFor(process.stdout, text)))
    return print(boxed(head, cells))
  }
  // The environment variable applies to all commands, so fall back if this one lacks the format.
  if (process.env.QUORATE_WRITE_OUT === format) return printers.simple()
  throw usageError(`-w ${format}: not supported for this command`)
}

export type Field = readonly [name: string, value: string | number | bigint | boolean]

/** An empty line between several results. */
export const GAP: Field = ['', '']

export type Json =
  | null
  | boolean
  | number
  | bigint
  | string
  | readonly Json[]
  | { readonly [name: string]: Json | undefined }

/** Serializes JSON with 64-bit ids as plain numbers, which JSON.stringify cannot do. */
export function jsonText(value: Json): string {
  if (typeof value === 'bigint') return value.toString()
  if (value === null || typeof value !== 'object') return JSON.stringify(value)
  if (isList(value)) return `[${value.map(jsonText).join(',')}]`
  const parts: string[] = []
  for (const [name, one] of Object.entries(value))
    if (one !== undefined) parts.push(`${JSON.stringify(name)}:${jsonText(one)}`)
  return `{${parts.join(',')}}`
}

function isList(value: Json): value is readonly Json[] {
  return Array.isArray(value)
}

/** Omits zero and empty values like Go's encoder. */
export function omitEmpty(fields: { readonly [name: string]: Json | undefined }): {
  [name: string]: Json
} {
  const kept: { [name: string]: Json } = {}
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined || value === null || value === false || value === '') continue
    if (value === 0 || value === 0n || (isList(value) && value.length === 0)) continue
    kept[name] = value
  }
  return kept
}

/** Draws a table like etcdctl, with centered headings and right-aligned cells. */
function boxed(head: readonly string[], rows: readonly string[][]): string {
  const widths = head.map((text, i) => Math.max(text.length, ...rows.map((row) => width(row[i]))))
  const line = `+${widths.map((one) => '-'.repeat(one + 2)).join('+')}+`
  const cells = (texts: readonly string[]) => `| ${texts.join(' | ')} |`
  const centred = head.map((text, i) => {
    const room = (widths[i] ?? 0) - text.length
    return ' '.repeat(Math.floor(room / 2)) + text + ' '.repeat(Math.ceil(room / 2))
  })
  const body = rows.map((row) => cells(row.map((text, i) => text.padStart(widths[i] ?? 0))))
  return [line, cells(centred), line, ...body, line].join('\n')
}

function width(text: string | undefined): number {
  return text?.length ?? 0
}
