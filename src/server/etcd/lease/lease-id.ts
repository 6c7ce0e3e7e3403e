import { randomBytes } from 'node:crypto'

/**
 * Chooses the id of a lease if the client does not. This happens before the command is ordered, as
 * applying it must not involve random numbers.
 */
export function randomLeaseId(): string {
  const id = BigInt.asUintN(63, randomBytes(8).readBigUInt64BE())
  return String(id === 0n ? 1n : id)
}
