/** The stored formats of values, calls and results (docs/internals/machine-format.md). */
import { isUtf8 } from 'node:buffer'
import { type Place, TablesError } from '../tables/api/errors.js'
import { serialize, withDates } from '../tables/format/json.js'
import { MachineError, UsageError } from './errors.js'

export const FORMAT = 1
export const NAME: RegExp = /^[A-Za-z_$][\w$]{0,63}$/
/** Larger calls are not parsed. It leaves space for the positions of dates beside 1 MiB of JSON. */
const CALL_BYTES_MAX = 1536 * 1024
/** Spreading a much longer array could overflow the stack, on some members only. */
const ARGUMENTS_MAX = 256
const CALL = /^1 ([\w$]{1,64}) (\[.*)$/s
const RESULT = /^(ok|rejected|invalid|unknown|failed)(?: (.+))?$/s

export interface Call {
  readonly name: string
  readonly args: readonly unknown[]
}

export const textOf = (bytes: Uint8Array): string =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString()

/** Throws UsageError unless a table would accept the value as a row. The result has no line break. */
export function encodeValue(value: unknown, place: Place): string {
  const serialized = serialize(value, true, place)
  if (serialized instanceof TablesError)
    // The names of classes differ between versions of Node, and between builds of an application.
    throw new UsageError(
      serialized.message.replace(/an instance of .*$/, 'not a plain object, an array or a Date'),
    )
  const { json, dates } = serialized
  return dates.length === 0 ? json : `${json}\t${JSON.stringify(dates)}`
}

export function decodeValue(text: string): unknown {
  const tab = text.indexOf('\t')
  if (tab < 0) return JSON.parse(text)
  return withDates(JSON.parse(text.slice(0, tab)), JSON.parse(text.slice(tab + 1)))
}

export function encodeCall({ name, args }: Call): Uint8Array {
  const given = args.slice(0, args.findLastIndex((arg) => arg !== undefined) + 1)
  const text = encodeValue(given, { table: `the arguments of ${name}` })
  return Buffer.from(`${FORMAT} ${name} ${text}`)
}

/** Returns null for malformed bytes, and for arguments beyond the limits of a value. */
export function decodeCall(bytes: Uint8Array): Call | null {
  if (bytes.length > CALL_BYTES_MAX || !isUtf8(bytes)) return null
  const [, name, text] = CALL.exec(textOf(bytes)) ?? []
  if (name === undefined || text === undefined) return null
  try {
    const args = decodeValue(text)
    const canonical = encodeValue(args, {})
    // A date in any other form than `toJSON` writes could depend on the member's time zone.
    if (text.includes('\t') && canonical !== text) return null
    return Array.isArray(args) && args.length <= ARGUMENTS_MAX ? { name, args } : null
  } catch {
    return null
  }
}

/** `text`: an encoded value. */
export function encodeResult(status: 'ok' | MachineError['reason'], text?: string): Uint8Array {
  return Buffer.from(text === undefined ? status : `${status} ${text}`)
}

/** Returns the result of the function `name`, or throws its MachineError. */
export function decodeResult(name: string, bytes: Uint8Array): unknown {
  const [, status, text] = RESULT.exec(textOf(bytes)) ?? []
  const value = text === undefined ? undefined : decodeValue(text)
  if (status === 'ok') return value
  const { message, code } = Object(value)
  switch (status) {
    case 'rejected':
      throw new MachineError(status, message, code)
    case 'invalid':
      throw new MachineError(status, `the cluster rejects the arguments of ${name}`)
    case 'unknown':
      throw new MachineError(
        status,
        `the cluster does not have ${name}, or has not activated the version that introduces it`,
      )
    case 'failed':
      throw new MachineError(
        status,
        `${name} has failed: ${message ?? 'it threw an unexpected error, which the nodes have logged'}`,
      )
    default:
      throw Object.assign(
        new Error(`cannot read the result of ${name}: the cluster runs another state machine`),
        { kind: 'Indeterminate', mayHaveEffect: true },
      )
  }
}
