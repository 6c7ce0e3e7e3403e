/**
 * Marks commands that may bypass the NOSPACE alarm (the feature `reserve`). `quorate/tables` must
 * write in order to free space: deleting a row puts a commit receipt, and a job must be claimed
 * before it completes. etcd ignores the mark. The member that accepts a marked
 * command bounds the space that it may take (node/data/space-reserve.ts).
 */
import type { Compare, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Command } from './commands.js'

/** No key ever reaches this version, so the comparison "version < MARK_VERSION" always holds. */
const MARK_VERSION = 0x1f_7ab1_e5f0_0d00
/** The upper bits of the id of a lease that may bypass NOSPACE. The lower bits are random. */
const MARK_LEASE = 0x7a_b1e5n
const RANDOM_BITS = 40n
const LEASE_SECONDS_MAX = 600

/** Returns the comparison that lets a Txn bypass NOSPACE. The sender must be able to read `key`. */
export function reserveMark(key: Uint8Array): Compare {
  const targetUnion = { $case: 'version', value: MARK_VERSION } as const
  return { key, rangeEnd: new Uint8Array(), target: 0, result: 2, targetUnion }
}

/** Returns a lease id whose grant bypasses NOSPACE if TTL <= 600 s. `random` is below 2^40. */
export function reserveLeaseId(random: number): string {
  return String((MARK_LEASE << RANDOM_BITS) | BigInt(random))
}

export const isReserveLease = (id: string): boolean => BigInt(id) >> RANDOM_BITS === MARK_LEASE

export function mayBypassNoSpace(command: Command): boolean {
  if (command.type === 'Txn') return command.request.compare.some(isMark)
  if (command.type !== 'LeaseGrant') return false
  const { ID, TTL } = command.request
  return isReserveLease(ID) && Number(TTL) <= LEASE_SECONDS_MAX
}

function isMark({ target, result, targetUnion }: Compare): boolean {
  return target === 0 && result === 2 && targetUnion?.value === MARK_VERSION
}

/** Whether the Txn stores a value without a lease. A Txn that only deletes table rows does not. */
export function storesValues({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].some(({ request }) => {
    if (request?.$case === 'requestTxn') return storesValues(request.value)
    if (request?.$case !== 'requestPut') return false
    const { value, ignoreValue, lease } = request.value
    return lease === '0' && (value.length > 0 || ignoreValue)
  })
}
