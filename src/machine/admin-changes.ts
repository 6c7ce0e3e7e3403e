/**
 * Executes each signed change of users and roles at most once (consensus/admin-change.ts). The
 * changes are numbered by their own counter, not by the auth revision, because a stolen root key
 * could keep raising the auth revision.
 */
import { equalBytes } from '../base/bytes.js'
import { Sha256 } from '../base/sha256.js'
import { utf8Decode } from '../base/utf8.js'
import { Reader, Writer } from '../base/varint.js'
import { type AdminChange, adminChangeBytes } from '../consensus/admin-change.js'

/** The change that was executed last. Part of the replicated state. */
export interface LastAdminChange {
  readonly number: number
  readonly digest: Uint8Array
  /** The `seq` of the change's request. Without a session, a retry may be ordered again. */
  readonly nonce: number
  /** Why the change had no effect. Empty if it was applied. */
  readonly failure: string
}

/** Results encode a verdict by its index, so the order must not change. */
const VERDICTS = ['executed', 'replayed', 'wrong-number', 'wrong-epoch', 'not-enabled'] as const

export interface AdminResult {
  readonly verdict: (typeof VERDICTS)[number]
  /** The expected number or epoch, if the change had a wrong one. */
  readonly expected?: number
  /** Why an executed or replayed change had no effect. */
  readonly failure?: string
}

/** Returns null if the change may be executed, or else the result for a duplicate or stale one. */
export function resultWithoutExecution(
  change: AdminChange,
  nonce: number,
  { last, epoch }: { readonly last: LastAdminChange | null; readonly epoch: number },
): AdminResult | null {
  if (last?.number === change.number && equalBytes(last.digest, digestOf(change)))
    return { verdict: nonce === last.nonce ? 'executed' : 'replayed', failure: last.failure }
  const next = (last?.number ?? 0) + 1
  if (change.number !== next) return { verdict: 'wrong-number', expected: next }
  // Require the current epoch: old signatures still verify, but their keys may have been stolen.
  if (change.epoch !== epoch) return { verdict: 'wrong-epoch', expected: epoch }
  return null
}

export function adminChangeRecord(
  change: AdminChange,
  nonce: number,
  failure: string,
): LastAdminChange {
  return { number: change.number, digest: digestOf(change), nonce, failure }
}

function digestOf(change: AdminChange): Uint8Array {
  const hasher = new Sha256()
  hasher.update(adminChangeBytes('', change))
  return hasher.digest()
}

export function encodeLastChange({ number, digest, nonce, failure }: LastAdminChange): Uint8Array {
  return new Writer(64).varint(number).chunk(digest).varint(nonce).text(failure).finish()
}

/** Returns null if the bytes are malformed. */
export function decodeLastChange(bytes: Uint8Array): LastAdminChange | null {
  const r = new Reader(bytes)
  const [number, digest, nonce] = [r.varint(), new Uint8Array(r.chunk()), r.varint()]
  const failure = utf8Decode(r.chunk())
  return r.ok && r.left === 0 ? { number, digest, nonce, failure } : null
}

export function encodeAdminResult({
  verdict,
  expected = 0,
  failure = '',
}: AdminResult): Uint8Array {
  return new Writer(64).byte(VERDICTS.indexOf(verdict)).varint(expected).text(failure).finish()
}

export const ADMIN_CHANGES_DISABLED =
  'signed changes of users need a finished upgrade: run quorate upgrade finish'

/** Returns why the request with this result did not apply the change, or null if it did. */
export function adminRejection({ number, epoch }: AdminChange, result: Uint8Array): string | null {
  const r = new Reader(result)
  const [verdict, expected, failure] = [VERDICTS[r.byte()], r.varint(), utf8Decode(r.chunk())]
  if (!r.ok || verdict === undefined) return `the result of change ${number} is malformed`
  if (failure !== '') return `change ${number} failed, and had no effect: ${failure}`
  switch (verdict) {
    case 'executed':
      return null
    case 'replayed':
      return `change ${number} was already applied`
    case 'wrong-number':
      return number < expected
        ? `number ${number} was already used, by this change or another; the next is ${expected}`
        : `change ${number} is out of order: the next number is ${expected}`
    case 'wrong-epoch':
      return `change ${number} was signed for epoch ${epoch}, but the cluster is in epoch ${expected}`
    case 'not-enabled':
      return ADMIN_CHANGES_DISABLED
  }
}
