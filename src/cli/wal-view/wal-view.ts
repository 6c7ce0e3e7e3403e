/** Reads a node's log without opening it as a node, for `wal dump` and `wal verify`. */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { AssertionError } from '../../base/assert.js'
import { Sha256 } from '../../base/sha256.js'
import { decodeCommitMark } from '../../consensus/commit-mark.js'
import type { EntryId, Protocol } from '../../consensus/contract.js'
import { type ProtocolName, protocols } from '../../consensus/protocols.js'
import { parseIdentity } from '../../node/directory/data-dir.js'
import { IDENTITY_FILE } from '../../node/directory/files.js'
import { readOnlyFileSystem } from '../../node/host/file-system.js'
import { type Inspection, inspectWal } from '../../wal/inspect.js'
import { lostTailMessage, REPLACE_MEMBER, WalError } from '../../wal/refusal.js'
import { CliError, EXIT, usageError } from '../errors.js'
import type { CommandView } from './commands.js'
import { pbftFormatter } from './pbft.js'
import { raftFormatter } from './raft.js'
import type { FormattedRecord, RecordFormatter } from './words.js'

type Item = Inspection['recovered']['items'][number]
type Lost = Extract<Item, { readonly kind: 'lost' }>
export type RecoveredRecord = Exclude<Item, Lost>

export interface InspectedWal extends Inspection {
  /**
   * The error with which a node would refuse the log, or null if it would start, if necessary with
   * the help of its peers.
   */
  readonly refusal: WalError | null
}

/** Returns the directory of the WAL segments: `dir` or its subdirectory `wal`. Throws CliError. */
export function walFolder(dir: string): string {
  const path = resolve(dir)
  if (!existsSync(path)) throw usageError(`wal: there is no folder ${path}`)
  if (!statSync(path).isDirectory()) throw usageError(`wal: ${path} is a file, not a folder`)
  const inner = join(path, 'wal')
  return existsSync(inner) ? inner : path
}

/**
 * Reads a WAL without changing it. Throws CliError with exit code 8 if the log cannot be read, 7 if
 * this version does not support it, and 2 if there is none.
 */
export function inspect(dir: string): Promise<InspectedWal> {
  // Read the commit mark before the log, or a running node could move it past the log's end.
  const mark = markBeside(dir)
  return new Promise((done, reject) => {
    inspectWal(
      readOnlyFileSystem,
      dir,
      () => new Sha256(),
      (error, inspection) => {
        if (inspection !== null && inspection.recovered.segments.length > 0)
          done(withMark({ ...inspection, refusal: error }, mark))
        else if (error !== null) reject(new CliError(exitCodeOf(error), error.message))
        else
          reject(usageError(`wal: there is no log in ${dir}; name the data directory of one node`))
      },
    )
  })
}

/** Reports corruption if the log lacks an entry that the file `committed` shows was committed. */
function withMark(inspected: InspectedWal, mark: EntryId | null): InspectedWal {
  const { recovered, refusal } = inspected
  if (refusal !== null || mark === null) return inspected
  const error = lostEnd(recovered, detectFormatter(recovered.items).protocol, mark)
  if (error === null) return inspected
  const { file, offset } = error.refusal
  const before = recovered.damage?.stretches ?? []
  const stretches = [...before, { file, offset, error, outcome: 'hopeless' } as const]
  return { ...inspected, recovered: { ...recovered, damage: { error, stretches } }, refusal: error }
}

type Recovered = Inspection['recovered']

/** Returns the last committed entry according to the file `committed` beside the WAL, or null. */
export function markBeside(dir: string): EntryId | null {
  const file = join(dirname(dir), 'committed')
  if (basename(dir) !== 'wal' || !existsSync(file)) return null
  return decodeCommitMark(readFileSync(file), 0)
}

/** Returns the state machine's name from the node.json next to the WAL folder, if readable. */
export function readMachineName(dir: string): string | undefined {
  try {
    const text = readFileSync(join(dirname(dir), IDENTITY_FILE), 'utf8')
    return parseIdentity(dirname(dir), text).machine?.name
  } catch {
    return undefined
  }
}

/** Returns the error with which a node would refuse a log that lacks the entry `mark`, or null. */
function lostEnd(recovered: Recovered, protocol: ProtocolName, mark: EntryId): WalError | null {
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
    problem: lostTailMessage(mark.index),
    entries: null,
    advice: REPLACE_MEMBER,
  })
}

/** Decodes a log's records, with a placeholder record for each corrupted part. */
export function recordsOf<R>(
  { items }: Recovered,
  protocol: Pick<Protocol<never, R, never>, 'decodeRecords' | 'lost'>,
): R[] {
  return items.flatMap((item): readonly R[] => {
    if (item.kind === 'shape' || item.kind === 'mark') return []
    if (item.kind !== 'lost') return protocol.decodeRecords(item.payload) ?? []
    const lost = protocol.lost(item.shape)
    return lost === null ? [] : [lost]
  })
}

function isWithout<R>(
  recovered: Recovered,
  protocol: Pick<Protocol<never, R, never>, 'decodeRecords' | 'lost' | 'hasLostEnd'>,
  mark: EntryId,
): boolean {
  try {
    return protocol.hasLostEnd(recordsOf(recovered, protocol), mark)
  } catch (error) {
    // Assume no lost end if the log is too corrupted to tell, since that corruption is reported.
    if (error instanceof AssertionError) return false
    throw error
  }
}

function exitCodeOf(error: WalError): number {
  return error.refusal.code === 'WAL_IO' ? EXIT.disk : EXIT.dataRefused
}

const WORDS: readonly RecordFormatter[] = [raftFormatter, pbftFormatter]

/**
 * Returns the formatter of the protocol that can decode the longest prefix of the log. The log does
 * not name its protocol, but no record is valid in both.
 */
export function detectFormatter(items: readonly Item[]): RecordFormatter {
  const records = items.filter(holdsRecords)
  const understood = (words: RecordFormatter): number => {
    const first = records.findIndex((record) => words.decode(record.payload) === null)
    return first === -1 ? records.length : first
  }
  return WORDS.reduce((best, words) => (understood(words) > understood(best) ? words : best))
}

/** True if a WAL item contains protocol records, not the WAL's own metadata or a corrupted part. */
function holdsRecords(item: Item): item is RecoveredRecord {
  return item.kind !== 'lost' && item.kind !== 'shape' && item.kind !== 'mark'
}

/** Decodes a record. Throws if its bytes are invalid. */
export function formatRecord(
  record: RecoveredRecord,
  words: RecordFormatter,
  view?: CommandView,
): readonly FormattedRecord[] {
  if (!holdsRecords(record)) return []
  const shown = words.decode(record.payload, view)
  if (shown !== null) return shown
  throw new CliError(
    EXIT.dataRefused,
    `${record.file} at byte ${record.offset}: its checksum is correct, but it is not a ${words.protocol} record of this version; read it with the version that wrote it`,
  )
}

/** Returns the record that is shown in place of a corrupted part. */
export function lostRecord(item: Lost, words: RecordFormatter): FormattedRecord {
  const lost = words.lost(item.shape)
  if (lost !== null) return lost
  throw new CliError(
    EXIT.dataRefused,
    `the summary of a damaged part is not one of ${words.protocol}`,
  )
}
