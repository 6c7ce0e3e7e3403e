/**
 * Validates the segment headers, and determines which log they belong to. A log of another node or
 * format is rejected here. A corrupt header is tolerated, because the file name, the neighbouring
 * segments and the record checksums contain the same information.
 */
import { corrupt, WalError } from './refusal.js'
import {
  FORMAT_VERSION,
  type Identity,
  readSegmentHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from './segment-header.js'

export interface SegmentFile {
  readonly name: string
  readonly number: number
  readonly bytes: Uint8Array
}

export interface SegmentWithHeader {
  readonly file: SegmentFile
  /** Null if the header is corrupt, or belongs to another segment. */
  readonly header: SegmentHeader | null
  /** The length that the file was created with, as far as it is known. */
  readonly capacity: number
  /** The problem with this file's header or length, or null. */
  readonly error: WalError | null
  /** True if none of the file's records can be trusted. */
  readonly isUntrusted: boolean
}

export interface HeaderOptions {
  /** The expected owner of the log. Null accepts any log. */
  readonly identity: Identity | null
  /** The current length of new segments; null if unknown. */
  readonly segmentBytes?: number | null
}

/** Throws WalError for another node's log, another format, or a log without an intact header. */
export function readHeaders(
  files: readonly SegmentFile[],
  options: HeaderOptions,
): { readonly headed: readonly SegmentWithHeader[]; readonly identity: Identity | null } {
  const headers = files.map((file) => headerOf(file, options.identity))
  const identity = options.identity ?? headers.find((header) => header !== null)?.identity ?? null
  const [first] = files
  if (identity === null && first !== undefined) throw damagedHeader(first)
  const lengths = new Set(headers.flatMap((header) => (header === null ? [] : [header.capacity])))
  if (options.segmentBytes) lengths.add(options.segmentBytes)
  const headed = files.map((file, i) => head(file, headers[i] ?? null, lengths))
  return { headed, identity }
}

function head(
  file: SegmentFile,
  header: SegmentHeader | null,
  lengths: ReadonlySet<number>,
): SegmentWithHeader {
  const { length } = file.bytes
  if (header === null) {
    // The header is corrupt, so the file's original length is unknown. Suspect truncation if no
    // other segment has this length.
    const isUntrusted = length < SEGMENT_HEADER_BYTES || !lengths.has(length)
    return { file, header, capacity: length, error: damagedHeader(file), isUntrusted }
  }
  const { capacity } = header
  if (header.number !== file.number) {
    const error = corrupt(file.name, 8, `this is segment ${header.number} under another name`)
    return { file, header: null, capacity, error, isUntrusted: true }
  }
  if (length >= capacity) return { file, header, capacity, error: null, isUntrusted: false }
  const problem = `the file was made ${capacity} bytes long, and ends here`
  return { file, header, capacity, error: corrupt(file.name, length, problem), isUntrusted: false }
}

function damagedHeader(file: SegmentFile): WalError {
  return corrupt(file.name, 0, 'the header of the segment is damaged')
}

/** Returns null if the header is corrupt. */
function headerOf(file: SegmentFile, identity: Identity | null): SegmentHeader | null {
  const read = readSegmentHeader(file.bytes)
  switch (read.type) {
    case 'newer':
    case 'older':
      throw otherFormat(file, read.type, read.version)
    case 'bad':
      return null
    case 'ok':
      if (identity !== null) checkIdentity(file, read.header.identity, identity)
      return read.header
  }
}

function otherFormat(file: SegmentFile, type: 'newer' | 'older', version: number): WalError {
  const isNewer = type === 'newer'
  return new WalError({
    code: isNewer ? 'WAL_NEWER_FORMAT' : 'WAL_OLDER_FORMAT',
    file: file.name,
    offset: 4,
    problem: isNewer
      ? `written in format ${version}, which this version does not know`
      : `written in format ${version}; this version reads ${FORMAT_VERSION} alone`,
    advice: isNewer
      ? 'Start it with the version that wrote it, or a later one'
      : 'Start it with the version that wrote it, which was not a release',
    entries: null,
  })
}

function checkIdentity(file: SegmentFile, found: Identity, wanted: Identity): void {
  for (const key of ['clusterId', 'nodeId', 'uid'] as const) {
    if (found[key] === wanted[key]) continue
    throw new WalError({
      code: 'WAL_FOREIGN',
      file: file.name,
      offset: 64,
      problem: `written by ${key} ${found[key]}, not ${wanted[key]}`,
      advice: 'Check --data-dir, --name, --initial-cluster and --initial-cluster-token',
      entries: null,
    })
  }
}
