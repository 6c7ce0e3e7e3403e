/**
 * A capacity shared by several senders, limited in items and in bytes. Once it is half full, a
 * sender that holds 1/16 of it is rejected. A flooding sender therefore cannot lock out the others,
 * and neither can five faulty replicas out of sixteen.
 */
const SHARES = 16

export interface Usage {
  pieces: number
  bytes: number
}

/**
 * Whether another item of this size is accepted. `own` returns the sender's current usage, or null
 * if the sender is unknown, and is called only when needed. `shares` overrides the default of 16.
 */
export function fitsFairQuota(
  bytes: number,
  of: {
    readonly max: Usage
    readonly all: Usage
    readonly own: () => Usage | null
    readonly shares?: number
  },
): boolean {
  const { max, all, shares = SHARES } = of
  if (all.pieces >= max.pieces) return false
  // An oversized item is accepted when nothing else is queued. Otherwise it would never fit.
  if (all.pieces > 0 && all.bytes + bytes > max.bytes) return false
  const isHalfFull = 2 * all.pieces > max.pieces || 2 * (all.bytes + bytes) > max.bytes
  if (!isHalfFull) return true
  const own = of.own()
  if (own === null) return true
  return shares * own.pieces < max.pieces && shares * own.bytes < max.bytes
}

export const NO_USAGE: Readonly<Usage> = { pieces: 0, bytes: 0 }

export function addUsage(shares: Map<string, Usage>, who: string, bytes: number): void {
  const share = shares.get(who)
  if (share === undefined) {
    shares.set(who, { pieces: 1, bytes })
    return
  }
  share.pieces++
  share.bytes += bytes
}

export function removeUsage(shares: Map<string, Usage>, who: string, bytes: number): void {
  const share = shares.get(who)
  if (share === undefined) return
  share.pieces--
  share.bytes -= bytes
  if (share.pieces === 0) shares.delete(who)
}
