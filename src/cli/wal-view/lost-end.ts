/** Compares a log with the commit mark beside it. The log alone cannot tell that its end is missing. */
import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { AssertionError } from '../../base/assert.js'
import { decodeCommitMark } from '../../consensus/commit-mark.js'
import type { EntryId, Protocol } from '../../consensus/contract.js'
import { type ProtocolName, protocols } from '../../consensus/protocols.js'
import type { Inspection } from '../../wal/inspect.js'
import { endLostBefore, REPLACE_MEMBER, WalError } from '../../wal/refusal.js'

type Recovered = Inspection['recovered']

/** Returns the entry that the commit mark beside the folder `wal` names, or null. */
export function markBeside(dir: string): EntryId | null {
  const file = join(dirname(dir), 'committed')
  if (basename(dir) !== 'wal' || !existsSync(file)) return null
  return decodeCommitMark(readFileSync(file), 0)
}

/** Returns the error with which a node refuses a log without this entry, or null if it is there. */
export function lostEnd(
  recovered: Recovered,
  protocol: ProtocolName,
  mark: EntryId,
): WalError | null {
  const last = recovered.segments.at(-1)
  const hasEnd =
    protocol === 'raft'
      ? !isWithout(recovered, protocols.raft, mark)
      : !isWithout(recovered, protocols.pbft, mark)
  if (last === undefined || hasEnd) return null
  return new WalError({
    code: 'WAL_CORRUPT',
    file: last.name,
    offset: last.end,
    problem: endLostBefore(mark.index),
    entries: null,
    advice: REPLACE_MEMBER,
  })
}

function isWithout<R>(
  { items }: Recovered,
  protocol: Pick<Protocol<never, R, never>, 'decodeRecords' | 'lost' | 'hasLostEnd'>,
  mark: EntryId,
): boolean {
  const records = items.flatMap((item): readonly R[] => {
    if (item.kind === 'shape' || item.kind === 'mark') return []
    if (item.kind !== 'lost') return protocol.decodeRecords(item.payload) ?? []
    const lost = protocol.lost(item.shape)
    return lost === null ? [] : [lost]
  })
  try {
    return protocol.hasLostEnd(records, mark)
  } catch (error) {
    // Too much is damaged, which is reported anyway.
    if (error instanceof AssertionError) return false
    throw error
  }
}
