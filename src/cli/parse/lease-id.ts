/** Parses and formats lease ids as etcdctl does: 64 bits in hex. */
import { usageError } from '../errors.js'

/** Converts a lease id from hex to the API's form, a signed decimal string. */
export function leaseIdOf(text: string, where: string): string {
  if (!/^[0-9a-fA-F]{1,16}$/.test(text))
    throw usageError(`${where}: expected an id in hex, got ${JSON.stringify(text)}`)
  return BigInt.asIntN(64, BigInt(`0x${text}`)).toString()
}

/** Converts a member id from hex to the API's form, an unsigned decimal string. */
export function memberIdOf(text: string): string {
  if (!/^[0-9a-fA-F]{1,16}$/.test(text))
    throw usageError(`expected a member's id in hex, got ${JSON.stringify(text)}`)
  return BigInt(`0x${text}`).toString()
}

/** Formats a lease id like etcdctl, with all sixteen digits. */
export function leaseText(id: string): string {
  return hexId(id).padStart(16, '0')
}

export function hexId(id: string): string {
  return BigInt.asUintN(64, BigInt(id)).toString(16)
}
