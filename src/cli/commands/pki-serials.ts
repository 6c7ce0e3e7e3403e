/**
 * The serial numbers that a PKI directory records: in NAME.serials those of the certificates that
 * `renew` has replaced, and in the revocation list those that are revoked.
 */
import { join } from 'node:path'
import { REVOCATION_LIST } from '../../crypto/certificate-names.js'
import { pathExists, readIfExists, replaceFileSync } from '../../node/host/small-file.js'
import { plainSerial, readRevoked, TlsError } from '../../rpc/tls/pem.js'
import { usageError } from '../errors.js'

const MODE = 0o644

const serialsFileOf = (dir: string, name: string): string => join(dir, `${name}.serials`)

/** Returns the serial numbers of the earlier certificates of `name`. Throws CliError. */
export function replacedSerials(dir: string, name: string): string[] {
  const file = serialsFileOf(dir, name)
  const serials = readIfExists(file)?.match(/\S+/g) ?? []
  const invalid = serials.find((one) => !/^[0-9a-f]{1,40}$/i.test(one))
  if (invalid !== undefined)
    throw usageError(`${file}: expected serial numbers in hex, got ${JSON.stringify(invalid)}`)
  return serials.map(plainSerial)
}

export function writeReplacedSerials(dir: string, name: string, serials: readonly string[]): void {
  const lines = [...new Set(serials.map(plainSerial))].map((one) => `${one}\n`)
  replaceFileSync(serialsFileOf(dir, name), lines.join(''), MODE)
}

/** Returns the serial numbers in the directory's revocation list, if it has one. Throws CliError. */
export function revokedSerials(dir: string): ReadonlySet<string> {
  const file = join(dir, REVOCATION_LIST)
  try {
    return pathExists(file) ? readRevoked({ file }) : new Set()
  } catch (error) {
    throw error instanceof TlsError ? usageError(error.message) : error
  }
}
