/** Reads certificates, keys and revocation lists. */

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { messageOf, systemCode } from '../../base/error-code.js'
import { pemOrDer } from '../../os/text-file.js'

/** A TLS file is missing, malformed, or does not match the others. The message names the file. */
export class TlsError extends Error {
  override readonly name = 'TlsError'
}

/** PEM text, or the name of a file with it. */
export type Pem = { readonly file: string } | { readonly text: string | Uint8Array }

const FILE_BYTES_MAX = 4 * 1024 * 1024

/** Returns the PEM file's name for messages, or `what` if the PEM was given as text. */
export function nameOf(pem: Pem, what: string): string {
  return 'file' in pem ? pem.file : what
}

/** Returns the content of a PEM text or file. Throws TlsError. */
function read(pem: Pem): string {
  let bytes: Buffer
  if ('text' in pem) bytes = Buffer.from(pem.text)
  else
    try {
      bytes = readFileSync(pem.file)
    } catch (error) {
      const code = systemCode(error)
      const why = code === 'ENOENT' ? 'there is no such file' : String(error)
      throw new TlsError(`${pem.file}: ${why}`)
    }
  if (bytes.length > FILE_BYTES_MAX) throw new TlsError(`${nameOf(pem, 'PEM')} is too large`)
  return pemOrDer(bytes).toString('latin1')
}

/** Returns the PEM blocks with this label. Other text is ignored. */
function blocks(text: string, label: string): readonly string[] {
  // Allow single dashes in the content, because an encrypted key has them in its header lines.
  const content = '(?:(?!-----)[^])*'
  const pattern = new RegExp(`-----BEGIN ${label}-----${content}-----END ${label}-----`, 'g')
  return text.match(pattern) ?? []
}

/** Returns at least one certificate. Throws TlsError. */
export function readCertificates(pem: Pem): readonly X509Certificate[] {
  const found = blocks(read(pem), '(?:TRUSTED |X509 )?CERTIFICATE')
  const name = nameOf(pem, 'the certificate')
  if (found.length === 0) throw new TlsError(`${name}: expected a certificate in PEM, got none`)
  try {
    return found.map((block) => new X509Certificate(block))
  } catch (error) {
    throw new TlsError(`${name}: the certificate is malformed: ${reasonOf(error)}`)
  }
}

/** Returns the first key of a file as PKCS#8. Throws TlsError. */
export function readPrivateKey(pem: Pem): string {
  const text = read(pem)
  const [key] = blocks(text, '(?:[A-Z0-9]+ )*PRIVATE KEY')
  const name = nameOf(pem, 'the key')
  if (key === undefined)
    throw new TlsError(`${name}: expected a private key in PEM, got ${otherContent(text)}`)
  if (/^Proc-Type:.*ENCRYPTED|BEGIN ENCRYPTED/m.test(key))
    throw new TlsError(`${name}: the key has a passphrase: remove it with openssl pkey`)
  if (key.includes('BEGIN OPENSSH'))
    throw new TlsError(`${name}: expected a key as openssl writes it, got one of OpenSSH`)
  try {
    return String(parsedKey(key).export({ type: 'pkcs8', format: 'pem' }))
  } catch (error) {
    throw new TlsError(`${name}: the key is malformed: ${reasonOf(error)}`)
  }
}

function otherContent(text: string): string {
  if (text.startsWith('0')) return 'a binary file (DER or PKCS#12)'
  const [, label] = /-----BEGIN ([A-Z0-9 ]+)-----/.exec(text) ?? []
  return label === undefined ? 'none' : `a ${label.toLowerCase()}`
}

/** Parses a private key. As in etcd, all three formats are tried, whatever the PEM label says. */
function parsedKey(block: string): KeyObject {
  try {
    return createPrivateKey(block)
  } catch (error) {
    const key = derOf(block)
    for (const type of ['pkcs1', 'pkcs8', 'sec1'] as const)
      try {
        return createPrivateKey({ key, format: 'der', type })
      } catch {}
    throw error
  }
}

function derOf(block: string): Buffer {
  return Buffer.from(block.replace(/-----[^-]*-----/g, ''), 'base64')
}

export interface RevocationList {
  /** The list's file, for messages. */
  readonly name: string
  /** The name of the authority, in the format of `issuerOf`. */
  readonly issuer: string
  readonly serials: ReadonlySet<string>
  /** The bytes that the authority has signed. */
  readonly signed: Buffer
  /** The object identifier of the signature's algorithm, in hex. */
  readonly algorithm: string
  readonly signature: Buffer
}

/** Returns the serial numbers in all revocation lists of a PEM or DER file. Throws TlsError. */
export function readRevoked(pem: Pem): ReadonlySet<string> {
  return new Set(readRevocationLists(pem).flatMap(({ serials }) => [...serials]))
}

/** Returns all revocation lists of a PEM or DER file. Throws TlsError if any is unreadable. */
export function readRevocationLists(pem: Pem): readonly RevocationList[] {
  const text = read(pem)
  const found = blocks(text, 'X509 CRL')
  const name = nameOf(pem, 'the revocation list')
  if (found.length > 0 && hasUnreadableList(text))
    throw new TlsError(
      `${name}: a revocation list is incomplete or in another format: convert each list with openssl crl, and join the results`,
    )
  try {
    const parts = found.length === 0 ? [Buffer.from(text, 'latin1')] : found.map(derOf)
    if (parts.some(({ length }) => length === 0)) throw new Error('it is empty')
    return parts.flatMap(elementsOf).map(({ whole }) => listOf(whole, name))
  } catch (error) {
    throw new TlsError(`${name}: expected a certificate revocation list: ${reasonOf(error)}`)
  }
}

/** Whether a PEM file has more than whole lists, certificates, keys and comments. */
function hasUnreadableList(text: string): boolean {
  const known = blocks(text, '(?:X509 CRL|[A-Z0-9 ]*(?:CERTIFICATE|KEY|PARAMETERS))')
  const rest = known.reduce((left, block) => left.replace(block, ''), text)
  // Text in UTF-16 has zero bytes, and a list in DER has the tag of an object identifier.
  return ['-----BEGIN', '-----END', '\0', '\x06'].some((mark) => rest.includes(mark))
}

function listOf(der: Buffer, name: string): RevocationList {
  const serials = new Set(serialsIn(der).map(plainSerial))
  const [signed, algorithm, signature] = elementsOf(contentOf(elementsOf(der)[0]))
  const [identifier] = elementsOf(contentOf(algorithm))
  if (signed === undefined || identifier === undefined || signature === undefined)
    throw new Error('there is no signature')
  return {
    name,
    issuer: issuerOf(der),
    serials,
    signed: signed.whole,
    algorithm: identifier.content.toString('hex'),
    // The first byte of a bit string is the number of its unused bits.
    signature: signature.content.subarray(1),
  }
}

/** Returns the serial number of a certificate in DER, in the format of a list's `serials`. */
export function serialOf(der: Buffer): string {
  const serial = signedFieldsOf(der).find(({ tag }) => tag === INTEGER)
  return plainSerial(serial?.content.toString('hex') ?? '')
}

/** Returns the serial number in upper case without leading zeros. */
export function plainSerial(serial: string): string {
  return serial.toUpperCase().replace(/^0+(?=.)/, '')
}

function reasonOf(error: unknown): string {
  const text = messageOf(error)
  // Drop the error code, library and routine with which OpenSSL's messages begin.
  return text.split(':').at(-1)?.trim() || text
}

// We read DER ourselves, because `X509Crl` of @peculiar/x509 rejects a list of 5,000 entries by
// default. With its limit raised, 50,000 entries block the node for over a second, ten times as long.

const INTEGER = 0x02
const UTC_TIME = 0x17
const GENERALIZED_TIME = 0x18
const SEQUENCE = 0x30

interface Element {
  readonly tag: number
  readonly content: Buffer
  /** The tag, the length and the content. */
  readonly whole: Buffer
}

/**
 * Returns the serial numbers of a revocation list in DER (RFC 5280, section 5.1), in hex. Throws an
 * Error if the bytes are not a revocation list.
 */
export function serialsIn(der: Buffer): string[] {
  const fields = signedFieldsOf(der)
  const skip = (...tags: number[]): void => {
    if (tags.includes(fields[0]?.tag ?? 0)) fields.shift()
  }
  skip(INTEGER)
  const [, , thisUpdate] = fields.splice(0, 3)
  if (thisUpdate?.tag !== UTC_TIME && thisUpdate?.tag !== GENERALIZED_TIME)
    throw new Error('there is no date of issue')
  skip(UTC_TIME, GENERALIZED_TIME)
  const [revoked] = fields
  // The field is absent if no certificate is revoked.
  if (revoked?.tag !== SEQUENCE) return []
  return elementsOf(revoked.content).map((entry) => {
    const [serial] = elementsOf(contentOf(entry))
    if (serial?.tag !== INTEGER) throw new Error('an entry has no serial number')
    return serial.content.toString('hex')
  })
}

/**
 * Returns the issuer of a certificate or revocation list in DER, for comparisons. It omits the string
 * types, because tools choose different ones for the same name.
 */
export function issuerOf(der: Buffer): string {
  // In both formats, the first sequence is the signature algorithm and the second the issuer.
  const [, name] = signedFieldsOf(der).filter(({ tag }) => tag === SEQUENCE)
  return elementsOf(contentOf(name))
    .flatMap((part) => elementsOf(part.content))
    .flatMap((attribute) => elementsOf(attribute.content))
    .map(({ content }) => content.toString('hex'))
    .join()
}

function signedFieldsOf(der: Buffer): Element[] {
  const [whole] = elementsOf(der)
  const [signed] = elementsOf(contentOf(whole))
  return elementsOf(contentOf(signed))
}

function contentOf(element: Element | undefined): Buffer {
  if (element?.tag !== SEQUENCE) throw new Error('a sequence is missing')
  return element.content
}

function elementsOf(bytes: Buffer): Element[] {
  const elements: Element[] = []
  for (let at = 0; at < bytes.length;) {
    const [tag = 0, short = 0] = bytes.subarray(at, at + 2)
    // In DER, a length byte above 0x80 gives the number of bytes that hold the actual length.
    const more = short > 0x80 ? short - 0x80 : 0
    const start = at + 2 + more
    if (short === 0x80 || more > 4 || start > bytes.length) throw new Error('a length is wrong')
    const length = more === 0 ? short : bytes.readUIntBE(at + 2, more)
    if (start + length > bytes.length) throw new Error('the end is missing')
    const end = start + length
    elements.push({ tag, content: bytes.subarray(start, end), whole: bytes.subarray(at, end) })
    at = end
  }
  return elements
}
