/**
 * HPACK (RFC 7541) encodes header fields as indexes into two tables. The static one is fixed. The
 * dynamic one contains the fields that this connection has sent before, newest first, and both
 * sides must update it in the same order.
 */
import { Errors, Http2Error } from './errors.js'
import { type Field, type Fields, fieldBytes, HeaderList } from './fields.js'
import { decodeHuffman, encodeHuffman, huffmanLength } from './huffman.js'

/** HPACK's static table (RFC 7541, appendix A). */
const STATIC_TABLE: Fields = `
:authority | :method=GET | :method=POST | :path=/ | :path=/index.html | :scheme=http | :scheme=https |
:status=200 | :status=204 | :status=206 | :status=304 | :status=400 | :status=404 | :status=500 |
accept-charset | accept-encoding=gzip, deflate | accept-language | accept-ranges | accept |
access-control-allow-origin | age | allow | authorization | cache-control | content-disposition |
content-encoding | content-language | content-length | content-location | content-range | content-type |
cookie | date | etag | expect | expires | from | host | if-match | if-modified-since | if-none-match |
if-range | if-unmodified-since | last-modified | link | location | max-forwards | proxy-authenticate |
proxy-authorization | range | referer | refresh | retry-after | server | set-cookie |
strict-transport-security | transfer-encoding | user-agent | vary | via | www-authenticate
`
  .split('|')
  .map((text) => {
    const [name = '', value = ''] = text.trim().split('=')
    return { name, value }
  })
const DYNAMIC = STATIC_TABLE.length + 1

/** The default size of an HPACK dynamic table. We never request another size. */
export const TABLE_BYTES = 4_096
/** Maximum number of header blocks in a cache, and maximum length of each. */
const KNOWN_BLOCKS_MAX = 64
const KNOWN_BYTES_MAX = 256

const EVICTED: Field = { name: '', value: '' }

class DynamicTable {
  /** Incremented when entries move. An index names the same field only while this is unchanged. */
  moves = 0
  /** The table's entries, oldest first. */
  readonly #fields: Field[] = []
  #evicted = 0
  #bytes = 0
  #bytesMax: number

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get length(): number {
    return this.#fields.length - this.#evicted
  }

  /** Index 0 is the newest entry. */
  at(index: number): Field | undefined {
    return index < this.length ? this.#fields[this.#fields.length - 1 - index] : undefined
  }

  /** Adds an entry, evicting old ones. One larger than the table empties it (RFC 7541, 4.4). */
  add(field: Field): void {
    this.moves++
    this.#fields.push(field)
    this.#bytes += fieldBytes(field)
    this.#evict()
  }

  resize(bytesMax: number): void {
    this.moves++
    this.#bytesMax = bytesMax
    this.#evict()
  }

  #evict(): void {
    while (this.#bytes > this.#bytesMax) {
      this.#bytes -= fieldBytes(this.#fields[this.#evicted] ?? EVICTED)
      this.#fields[this.#evicted++] = EVICTED
    }
    if (this.#evicted > 2 * this.length + 32) {
      this.#fields.splice(0, this.#evicted)
      this.#evicted = 0
    }
  }
}

export class Decoder {
  readonly #table: DynamicTable
  readonly #tableBytesMax: number
  readonly #listBytesMax: number
  /** Caches decoded header blocks until the dynamic table changes. Clients repeat the same few. */
  readonly #known = new Map<string, HeaderList>()
  /** The most recent cache entry. Comparing against it allocates no string. */
  #lastKey = ''
  #lastList: HeaderList | null = null
  #bytes: Buffer = Buffer.alloc(0)
  #at = 0
  #end = 0

  /**
   * `listBytesMax`: maximum size of a list; fields beyond it are dropped. `tableBytesMax`: the
   * limit in our SETTINGS.
   */
  constructor(listBytesMax: number, tableBytesMax: number = TABLE_BYTES) {
    this.#listBytesMax = listBytesMax
    this.#tableBytesMax = tableBytesMax
    this.#table = new DynamicTable(tableBytesMax)
  }

  /**
   * Decodes a block. All blocks of a connection must be decoded in order. Throws Http2Error
   * (COMPRESSION_ERROR).
   */
  decode(bytes: Buffer, from: number, to: number): HeaderList {
    if (this.#lastList !== null && isText(this.#lastKey, bytes, from, to)) return this.#lastList
    const key = to - from <= KNOWN_BYTES_MAX ? bytes.toString('latin1', from, to) : null
    const known = key === null ? undefined : this.#known.get(key)
    this.#lastKey = key ?? ''
    this.#lastList = known ?? null
    if (known !== undefined) return known
    this.#bytes = bytes
    this.#at = from
    this.#end = to
    const { moves } = this.#table
    const list = this.#readList()
    if (this.#table.moves !== moves || this.#known.size === KNOWN_BLOCKS_MAX) this.#known.clear()
    else if (key !== null) this.#known.set(key, list)
    return list
  }

  #readList(): HeaderList {
    while (this.#at < this.#end && (this.#peek() & 0xe0) === 0x20) this.#readResize()
    const fields: Field[] = []
    let bytes = 0
    while (this.#at < this.#end) {
      const field = this.#readField()
      bytes += fieldBytes(field)
      if (bytes <= this.#listBytesMax) fields.push(field)
    }
    return new HeaderList(fields, bytes > this.#listBytesMax)
  }

  /** Reads one field, whose first bits determine its representation (RFC 7541, 6). */
  #readField(): Field {
    const first = this.#peek()
    if (first >= 0x80) return this.#field(this.#readInteger(7))
    if (first >= 0x40) {
      const field = this.#readLiteral(6)
      this.#table.add(field)
      return field
    }
    if (first >= 0x20) throw malformed('a table size within a block')
    return this.#readLiteral(4)
  }

  #readLiteral(prefix: number): Field {
    const index = this.#readInteger(prefix)
    const name = index === 0 ? this.#readText() : this.#field(index).name
    return { name, value: this.#readText() }
  }

  #readResize(): void {
    const bytesMax = this.#readInteger(5)
    if (bytesMax > this.#tableBytesMax) throw malformed('a table larger than allowed')
    this.#table.resize(bytesMax)
  }

  #field(index: number): Field {
    const field = index < DYNAMIC ? STATIC_TABLE[index - 1] : this.#table.at(index - DYNAMIC)
    if (field === undefined) throw malformed('an index without a field')
    return field
  }

  #peek(): number {
    return this.#bytes[this.#at] ?? 0
  }

  /** Reads an integer that starts in the low `prefix` bits of a byte (RFC 7541, 5.1). */
  #readInteger(prefix: number): number {
    const most = 2 ** prefix - 1
    let value = this.#peek() & most
    this.#at++
    if (value < most) return value
    for (let unit = 1; unit <= 2 ** 21; unit *= 128) {
      if (this.#at >= this.#end) throw malformed('an integer that does not end')
      const byte = this.#peek()
      this.#at++
      value += (byte & 0x7f) * unit
      if (byte < 0x80) return value
    }
    throw malformed('an integer that is too large')
  }

  #readText(): string {
    if (this.#at >= this.#end) throw malformed('a text is missing')
    const isHuffman = this.#peek() >= 0x80
    const length = this.#readInteger(7)
    const from = this.#at
    const to = from + length
    if (to > this.#end) throw malformed('a text that does not end')
    this.#at = to
    if (!isHuffman) return this.#bytes.toString('latin1', from, to)
    const text = decodeHuffman(this.#bytes, from, to)
    if (text === null) throw malformed('no Huffman code')
    return text
  }
}

function malformed(what: string): Http2Error {
  return new Http2Error(Errors.COMPRESSION_ERROR, `malformed header block: ${what}`)
}

const NONE: Fields = []

/** Encodes frequent fields as one index each, and all others as text. */
export class Encoder {
  readonly #table = new DynamicTable(TABLE_BYTES)
  /** Caches encoded header lists until the dynamic table changes. The same few recur. */
  readonly #known = new Map<Fields, string>()
  #tableBytes = TABLE_BYTES
  /** The smallest table size that the peer has set since the last block, or null if unchanged. */
  #resizedTo: number | null = null

  /**
   * Called with the peer's SETTINGS_HEADER_TABLE_SIZE. The next block announces the size in use.
   */
  resize(bytesMax: number): void {
    const bytes = Math.min(bytesMax, TABLE_BYTES)
    if (bytes === this.#tableBytes) return
    this.#tableBytes = bytes
    this.#resizedTo = Math.min(bytes, this.#resizedTo ?? bytes)
  }

  /**
   * Writes a block and returns the offset after it. Blocks must be sent in the order in which they
   * were encoded. `common`: fields that will be sent again, ideally in the same array. `own`:
   * fields of this block only.
   */
  encode(out: Buffer, from: number, common: Fields, own: Fields = NONE): number {
    let at = this.#resizedTo === null ? from : this.#writeResize(out, from)
    const known = this.#known.get(common)
    if (known !== undefined) for (let i = 0; i < known.length; i++) out[at++] = known.charCodeAt(i)
    else at = this.#encodeCommon(out, at, common)
    for (const field of own) at = writePlain(out, at, field)
    return at
  }

  #encodeCommon(out: Buffer, from: number, fields: Fields): number {
    const { moves } = this.#table
    let at = from
    for (const field of fields) {
      const index = this.#find(field, true)
      if (index > 0) at = writeInteger(out, at, { value: index, prefix: 7, first: 0x80 })
      else {
        at = writeLiteral(out, at, { field, name: this.#find(field, false), isIndexed: true })
        this.#table.add(field)
      }
    }
    if (this.#table.moves !== moves || this.#known.size === KNOWN_BLOCKS_MAX) this.#known.clear()
    else this.#known.set(fields, out.toString('latin1', from, at))
    return at
  }

  #writeResize(out: Buffer, from: number): number {
    let at = from
    for (const value of new Set([this.#resizedTo ?? 0, this.#tableBytes])) {
      this.#table.resize(value)
      at = writeInteger(out, at, { value, prefix: 5, first: 0x20 })
    }
    this.#resizedTo = null
    this.#known.clear()
    return at
  }

  /** Returns the index of the field, or of its name unless `whole` is set. 0 if it is absent. */
  #find({ name, value }: Field, whole: boolean): number {
    const isIt = (field: Field | undefined) =>
      field?.name === name && (!whole || field.value === value)
    const index = STATIC_TABLE.findIndex(isIt)
    if (index >= 0) return index + 1
    for (let i = 0; i < this.#table.length; i++) if (isIt(this.#table.at(i))) return DYNAMIC + i
    return 0
  }
}

/** Writes a literal without indexing or Huffman coding, which do not pay for a one-off field. */
function writePlain(out: Buffer, at: number, { name, value }: Field): number {
  out[at] = 0
  return writePlainText(out, writePlainText(out, at + 1, name), value)
}

function writeLiteral(
  out: Buffer,
  from: number,
  what: { readonly field: Field; readonly name: number; readonly isIndexed?: boolean },
): number {
  const { field, name: value, isIndexed = false } = what
  const kind = isIndexed ? { prefix: 6, first: 0x40 } : { prefix: 4, first: 0 }
  const at = writeInteger(out, from, { value, ...kind })
  return writeText(out, value === 0 ? writeText(out, at, field.name) : at, field.value)
}

function writeInteger(
  out: Buffer,
  from: number,
  { value, prefix, first }: { value: number; prefix: number; first: number },
): number {
  const most = 2 ** prefix - 1
  let at = from
  out[at++] = first | Math.min(value, most)
  if (value < most) return at
  let left = value - most
  for (; left >= 128; left = Math.floor(left / 128)) out[at++] = 128 + (left % 128)
  out[at++] = left
  return at
}

function writeText(out: Buffer, at: number, text: string): number {
  const length = huffmanLength(text)
  if (length < text.length)
    return encodeHuffman(
      text,
      out,
      writeInteger(out, at, { value: length, prefix: 7, first: 0x80 }),
    )
  return writePlainText(out, at, text)
}

function writePlainText(out: Buffer, at: number, text: string): number {
  const start = writeInteger(out, at, { value: text.length, prefix: 7, first: 0 })
  return start + out.write(text, start, 'latin1')
}

function isText(text: string, bytes: Buffer, from: number, to: number): boolean {
  if (text.length !== to - from) return false
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) !== bytes[from + i]) return false
  return true
}
