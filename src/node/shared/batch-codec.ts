/**
 * Encodes read batches and their responses, with gRPC's framing. A batch is a JSON array. A
 * response is a JSON array, a newline, and the entries' values, which thus need no escaping.
 */
import type { Query } from '../../tables/store/direct.js'
import type { BatchResponse, ReadBatch } from '../../tables/store/holder-store.js'

/**
 * The format version that the directory's lock holder publishes. Increase it for any format change,
 * since processes of different releases can share a directory.
 */
export const BATCH_FORMAT = 1
/** The first byte of each read batch, which distinguishes it from the HTTP/2 preface. */
export const FIRST_BYTE = 0
const HEAD_BYTES = 5

type WireEntry = [path: string, revision: number, textLength: number]
type WireAnswer = [id: number, revision: number, isConfirmed: boolean, results?: WireEntry[][]]

export function encodeBatch(id: number, batch: ReadBatch): Buffer {
  const { prefix, revision, isStale, timeoutMs } = batch
  const queries = batch.queries.map((query) => {
    if (query.type === 'Get') return query.path
    const { from, to } = query.span
    return query.type === 'Count' ? [from, to] : [from, to, query.limit, Boolean(query.reverse)]
  })
  // JSON encodes an infinite `revisionMin` as null.
  return framed(
    JSON.stringify([id, prefix, revision, isStale, batch.revisionMin, timeoutMs, queries]),
  )
}

/** Decodes a batch of reads. Throws if the message is malformed. */
export function decodeBatch(message: Buffer): { id: number; batch: ReadBatch } {
  const [id, prefix, revision, isStale, revisionMin, timeoutMs, queries] = JSON.parse(
    message.toString(),
  )
  const batch = {
    prefix: textOf(prefix),
    queries: queries.map(queryOf),
    revision: countOf(revision),
    isStale: isStale === true,
    revisionMin: revisionMin === null ? Number.POSITIVE_INFINITY : countOf(revisionMin),
    timeoutMs: countOf(timeoutMs),
  }
  return { id: countOf(id), batch }
}

export function encodeAnswer(id: number, answer: BatchResponse | null): Buffer {
  if (answer === null) return framed(`[${id}]\n`)
  let texts = ''
  const results = answer.results.map((entries) =>
    entries.map(({ path, revision, text }): WireEntry => {
      texts += text
      return [path, revision, text.length]
    }),
  )
  return framed(`${JSON.stringify([id, answer.revision, answer.isConfirmed, results])}\n${texts}`)
}

/** Decodes the response to a batch of reads. Throws if the message is malformed. */
export function decodeAnswer(message: Buffer): { id: number; answer: BatchResponse | null } {
  const whole = message.toString()
  let end = whole.indexOf('\n') + 1
  const [id, revision, isConfirmed, found]: WireAnswer = JSON.parse(whole.slice(0, end))
  const results = found?.map((entries) =>
    entries.map(([path, revision, length]) => {
      end += length
      return { path, text: whole.slice(end - length, end), revision }
    }),
  )
  if (end !== whole.length) throw new Error('the strings in a response have the wrong length')
  return { id, answer: results === undefined ? null : { revision, isConfirmed, results } }
}

function queryOf(query: unknown): Query {
  if (!Array.isArray(query)) return { type: 'Get', path: textOf(query) }
  const [from, to, limit, reverse] = query
  const span = { from: textOf(from), to: textOf(to) }
  if (limit === undefined) return { type: 'Count', span }
  return { type: 'Page', span, limit: countOf(limit), reverse: reverse === true }
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value
  throw new Error(`a batch has a ${typeof value} instead of a string`)
}

function countOf(value: unknown): number {
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new Error('a batch has a value that is not a non-negative integer')
}

function framed(text: string): Buffer {
  const length = Buffer.byteLength(text)
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + length)
  bytes[0] = FIRST_BYTE
  bytes.writeUInt32BE(length, 1)
  bytes.write(text, HEAD_BYTES)
  return bytes
}
