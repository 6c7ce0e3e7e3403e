/** Header fields, and the rules for a valid request or response (RFC 9113, 8.2 and 8.3). */

/** A header field. Each character stands for one byte, so a value may be text in any encoding. */
export interface Field {
  readonly name: string
  readonly value: string
}

export type Fields = readonly Field[]

/** Returns the size of a field as it counts towards limits (RFC 7541, 4.1). */
export function fieldBytes({ name, value }: Field): number {
  return name.length + value.length + 32
}

/** The received fields of one HEADERS frame. Equal frames may share one object. */
export class HeaderList {
  readonly fields: Fields
  /** Whether fields were dropped because the list exceeded the size limit. */
  readonly isTruncated: boolean
  // Validation results are cached, because one object represents many equal lists.
  #isRequest: boolean | null = null
  #isResponse: boolean | null = null
  #isTrailers: boolean | null = null
  #contentLength: number | null = null

  constructor(fields: Fields, isTruncated: boolean) {
    this.fields = fields
    this.isTruncated = isTruncated
  }

  /** Returns the first value of a lower-case name. */
  get(name: string): string | undefined {
    for (const field of this.fields) if (field.name === name) return field.value
    return undefined
  }

  /** The value of the `content-length` header, or NaN if there is none. */
  get contentLength(): number {
    this.#contentLength ??= Number(this.get('content-length') ?? Number.NaN)
    return this.#contentLength
  }

  get isRequest(): boolean {
    this.#isRequest ??= isRequest(this)
    return this.#isRequest
  }

  get isResponse(): boolean {
    this.#isResponse ??=
      isWellFormed(this, [':status']) && /^[1-5]\d\d$/.test(this.get(':status') ?? '')
    return this.#isResponse
  }

  get isTrailers(): boolean {
    this.#isTrailers ??= isWellFormed(this, [])
    return this.#isTrailers
  }
}

function isRequest(headers: HeaderList): boolean {
  if (!isWellFormed(headers, [':method', ':scheme', ':path', ':authority'])) return false
  if (headers.isTruncated) return true
  const isConnect = headers.get(':method') === 'CONNECT'
  const names = isConnect ? [':authority'] : [':method', ':scheme', ':path']
  return names.every((name) => (headers.get(name) ?? '') !== '')
}

/** HTTP/1.1 fields about a single connection, which HTTP/2 forbids. */
const OF_A_CONNECTION = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])
/** Fields that must not repeat, because different parsers would pick different values. */
const ONCE = new Set(['content-length', 'host'])
const NAME = /^:?[!-9;-@[-~]+$/
/** A valid field value has no line breaks or zero bytes, and no white space at either end. */
const VALUE = /^(?![\t ])[^\0\r\n]*(?<![\t ])$/

/**
 * Whether all fields are valid. `pseudo` lists the permitted pseudo-header fields, each of which
 * may occur once, before all regular fields.
 */
function isWellFormed({ fields }: HeaderList, pseudo: readonly string[]): boolean {
  /** A bit set of the pseudo-header fields seen so far. */
  let seen = 0
  let isRegular = false
  for (const field of fields) {
    const { name, value } = field
    if (!NAME.test(name) || !VALUE.test(value)) return false
    if (name.charCodeAt(0) === 0x3a) {
      const at = pseudo.indexOf(name)
      if (isRegular || at < 0 || (seen & (1 << at)) !== 0) return false
      seen |= 1 << at
    } else {
      isRegular = true
      if (OF_A_CONNECTION.has(name) || (name === 'te' && value !== 'trailers')) return false
      if (ONCE.has(name) && fields.find((one) => one.name === name) !== field) return false
      if (name === 'content-length' && !/^\d+$/.test(value)) return false
    }
  }
  return true
}
