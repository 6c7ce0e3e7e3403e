/** Formats Raft's records. */
import type { Configuration, SnapshotMeta } from '../../consensus/contract.js'
import { protocols } from '../../consensus/protocols.js'
import { decodeRecords } from '../../consensus/raft/codec.js'
import type { WalRecord } from '../../consensus/raft/records.js'
import { type CommandView, commandJson, commandLines } from './commands.js'
import type { FormattedRecord, RecordFormatter } from './words.js'

export const raftFormatter: RecordFormatter = {
  protocol: 'raft',
  decode: (payload, view) => decodeRecords(payload)?.map((one) => shown(one, view)) ?? null,
  lost: (shape) => {
    const lost = protocols.raft.lost(shape)
    return lost === null ? null : shown(lost)
  },
  healing: 'a node with peers starts and asks them for what is missing',
}

function shown(record: WalRecord, view?: CommandView): FormattedRecord {
  const commands =
    view && 'entries' in record
      ? record.entries.flatMap(({ index, term, requests }) =>
          requests.flatMap((request) => commandLines(`${index}@${term}`, request, view)),
        )
      : []
  return { json: recordJson(record, view), line: recordLine(record), commands }
}

function recordJson(record: WalRecord, view?: CommandView): Record<string, unknown> {
  switch (record.type) {
    case 'HardState':
      return { ...record }
    case 'State':
      return {
        ...record,
        snapshot: record.snapshot === null ? null : snapshotJson(record.snapshot),
      }
    case 'SnapshotTaken':
    case 'SnapshotInstalled':
      return { type: record.type, snapshot: snapshotJson(record.snapshot) }
    case 'Bootstrap':
      return { ...record }
    case 'SnapshotLost':
    case 'Lost':
      return { ...record }
    case 'Append':
    case 'Filled':
      return {
        type: record.type,
        entries: record.entries.map((entry) => ({
          index: entry.index,
          term: entry.term,
          time: entry.time,
          bytes: entry.sizeBytes,
          requests: entry.requests.map((request) => ({
            session: request.session,
            seq: request.seq,
            ackedThrough: request.ackedThrough,
            bytes: request.command.length,
            ...(view && { command: commandJson(request, view) }),
          })),
          ...(entry.configuration === null ? {} : { voters: votersOf(entry.configuration) }),
        })),
      }
  }
}

function snapshotJson(snapshot: SnapshotMeta): Record<string, unknown> {
  const { index, term, time, digest, bytes } = snapshot
  return { index, term, time, digest, bytes, voters: votersOf(snapshot.configuration) }
}

function votersOf(configuration: Configuration): readonly string[] {
  return configuration.voters
}

function recordLine(record: WalRecord): string {
  switch (record.type) {
    case 'HardState':
      return `HardState term ${record.term} votedFor ${record.votedFor ?? '-'}`
    case 'State': {
      const { snapshot } = record
      const covered = snapshot === null ? '-' : `${snapshot.index}@${snapshot.term}`
      return `State term ${record.term} votedFor ${record.votedFor ?? '-'} snapshot ${covered}`
    }
    case 'SnapshotTaken':
    case 'SnapshotInstalled': {
      const { index, term, bytes } = record.snapshot
      return `${record.type} ${index}@${term} ${bytes} bytes`
    }
    case 'Bootstrap':
      return `Bootstrap ${record.members.map((member) => member.id).join(',')}`
    case 'Lost':
      return `Lost through ${record.shape.lastIndex} term ${record.shape.term}`
    case 'SnapshotLost':
      return record.type
    case 'Append':
    case 'Filled':
      return `${record.type} ${record.entries
        .map((entry) => {
          const what =
            entry.configuration === null
              ? `${entry.requests.length} requests`
              : `voters ${votersOf(entry.configuration).join(',')}`
          return `${entry.index}@${entry.term} (${what}, ${entry.sizeBytes} bytes)`
        })
        .join(', ')}`
  }
}
