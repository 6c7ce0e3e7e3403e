/**
 * Encodes and decodes the results of commands without the generated code, like command-codec.ts.
 * Rare rejections are left to the generated code.
 */
import { getTextEncoding } from '@bufbuild/protobuf/wire'
import { EMPTY } from '../base/bytes.js'
import { latin1Decode } from '../base/latin1.js'
import { writerAround } from '../base/margins.js'
import { Reader, varintLength, Writer } from '../base/varint.js'
import {
  QueryResponse,
  Result,
  SubmitCommandResponse,
  SubmitCommandsResponse,
  type VouchedAnswer,
  type VouchedAnswers,
  type Voucher,
} from '../gen/quorate/v1/quorate.js'
import type { Codec } from './types.js'
import {
  BYTES,
  chunkLength,
  numberLength,
  tag,
  VARINT,
  writeChunk,
  writeHead,
  writeNumber,
  writeOptional,
} from './wire.js'

function encodeOne(message: SubmitCommandResponse): Uint8Array {
  if (message.voucher !== undefined || message.blocked !== undefined || message.answer.length === 0)
    return SubmitCommandResponse.encode(message).finish()
  const out = new Uint8Array(chunkLength(message.answer.length))
  writeChunk(out, 0, 1, message.answer)
  return out
}

/** A large result is wrapped in place. The generated code would copy it twice. */
function encodeQueryResponse({ answer, appliedIndex }: QueryResponse): Uint8Array {
  const out = writerAround(chunkLength(answer.length) + numberLength(appliedIndex), answer)
  if (answer.length > 0) out.byte(tag(1, BYTES)).chunk(answer)
  if (appliedIndex !== 0) out.byte(tag(2, VARINT)).varint(appliedIndex)
  return out.finish()
}

/** The encodings of the messages that `encodedOnce` has returned. */
const ENCODED = new WeakMap<SubmitCommandsResponse, Uint8Array>()

/**
 * Returns an equal message that any number of streams can send without a copy. Its results are
 * views of its encoding, so it does not keep the original ones in memory.
 */
export function encodedOnce(message: SubmitCommandsResponse): SubmitCommandsResponse {
  const bytes = encodeBatch(message)
  const shared = decodeBatch(bytes)
  ENCODED.set(shared, bytes)
  return shared
}

function encodeBatch(message: SubmitCommandsResponse): Uint8Array {
  const known = ENCODED.get(message)
  if (known !== undefined) return known
  const { results, vouched } = message
  if (message.refused.length > 0) return SubmitCommandsResponse.encode(message).finish()
  const rare: (Uint8Array | null)[] = new Array(results.length)
  let total = 0
  results.forEach((result, i) => {
    const isPlain = result.outcome?.$case === 'answer' && result.blocked === undefined
    const encoded = isPlain ? null : Result.encode(result).finish()
    rare[i] = encoded
    total += chunkLength(encoded === null ? resultLength(result) : encoded.length)
  })
  const vouchers = vouched.map(({ voucher }) =>
    voucher === undefined ? null : encodeVoucher(voucher),
  )
  vouched.forEach((one, i) => {
    total += chunkLength(vouchedLength(one, vouchers[i] ?? null))
  })
  const out = Buffer.allocUnsafe(total)
  let at = 0
  results.forEach((result, i) => {
    const encoded = rare[i] ?? null
    at = encoded === null ? writeResult(out, at, result) : writeChunk(out, at, 1, encoded)
  })
  vouched.forEach((one, i) => {
    at = writeVouched(out, at, one, vouchers[i] ?? null)
  })
  return out
}

function encodeVoucher({ replica, view, seal }: Voucher): Uint8Array {
  const out = new Writer(32 + replica.length + seal.length)
  if (replica !== '') out.byte(tag(1, BYTES)).text(replica)
  if (view !== 0) out.byte(tag(2, VARINT)).varint(view)
  if (seal.length > 0) out.byte(tag(3, BYTES)).chunk(seal)
  return out.finish()
}

function resultLength({ session, seq, outcome }: Result): number {
  const answer = outcome?.$case === 'answer' ? chunkLength(outcome.value.length) : 0
  return numberLength(session) + numberLength(seq) + answer
}

function writeResult(out: Uint8Array, at: number, result: Result): number {
  const { session, seq, outcome } = result
  at = writeHead(out, at, 1, resultLength(result))
  at = writeNumber(out, at, 1, session)
  at = writeNumber(out, at, 2, seq)
  return outcome?.$case === 'answer' ? writeChunk(out, at, 3, outcome.value) : at
}

function vouchedLength({ answers }: VouchedAnswers, voucher: Uint8Array | null): number {
  let length = voucher === null ? 0 : chunkLength(voucher.length)
  for (const answer of answers) length += chunkLength(answerLength(answer))
  return length
}

function writeVouched(
  out: Uint8Array,
  at: number,
  vouched: VouchedAnswers,
  voucher: Uint8Array | null,
): number {
  at = writeHead(out, at, 3, vouchedLength(vouched, voucher))
  if (voucher !== null) at = writeChunk(out, at, 1, voucher)
  for (const answer of vouched.answers) at = writeAnswer(out, at, answer)
  return at
}

function answerLength({ session, seq, request, answer, readEpoch }: VouchedAnswer): number {
  return (
    numberLength(session) +
    numberLength(seq) +
    (request.length === 0 ? 0 : chunkLength(request.length)) +
    (answer.length === 0 ? 0 : chunkLength(answer.length)) +
    (readEpoch === undefined ? 0 : 1 + varintLength(readEpoch))
  )
}

function writeAnswer(out: Uint8Array, at: number, of: VouchedAnswer): number {
  const { session, seq, request, answer, readEpoch } = of
  at = writeHead(out, at, 2, answerLength(of))
  at = writeNumber(out, at, 1, session)
  at = writeNumber(out, at, 2, seq)
  if (request.length > 0) at = writeChunk(out, at, 3, request)
  if (answer.length > 0) at = writeChunk(out, at, 4, answer)
  return readEpoch === undefined ? at : writeOptional(out, at, 5, readEpoch)
}

/** Decodes a batch of results. The generated reader handles rejections and anything unusual. */
function decodeBatch(bytes: Uint8Array): SubmitCommandsResponse {
  return readBatch(bytes) ?? SubmitCommandsResponse.decode(bytes)
}

function readBatch(bytes: Uint8Array): SubmitCommandsResponse | null {
  const r = new Reader(bytes)
  const results: Result[] = []
  const refused: Uint8Array[] = []
  const vouched: VouchedAnswers[] = []
  while (r.left > 0) {
    const field = r.byte()
    const length = r.varint()
    const to = r.at + length
    if (field === tag(1, BYTES)) {
      const result = readResult(r, to)
      if (result === null) return null
      results.push(result)
    } else if (field === tag(2, BYTES)) refused.push(r.take(length))
    else {
      const one = field === tag(3, BYTES) ? readVouched(r, to) : null
      if (one === null) return null
      vouched.push(one)
    }
  }
  return r.ok ? { results, refused, vouched } : null
}

/** Decodes one result. Returns null if it is unusual, so that the generated reader takes over. */
function readResult(r: Reader, to: number): Result | null {
  let [session, seq] = [0, 0]
  let answer: Uint8Array | null = null
  while (r.at < to) {
    const field = r.byte()
    if (field === tag(1, VARINT)) session = r.varint()
    else if (field === tag(2, VARINT)) seq = r.varint()
    else if (field === tag(3, BYTES)) answer = r.chunk()
    else return null
  }
  if (answer === null || !r.ok || r.at !== to) return null
  return { session, seq, outcome: { $case: 'answer', value: answer } }
}

function readVouched(r: Reader, to: number): VouchedAnswers | null {
  let voucher: Voucher | undefined
  const answers: VouchedAnswer[] = []
  while (r.at < to) {
    const field = r.byte()
    if (field === tag(1, BYTES) && voucher === undefined) {
      const length = r.varint()
      const read = readVoucher(r, r.at + length)
      if (read === null) return null
      voucher = read
    } else {
      const length = r.varint()
      const answer = field === tag(2, BYTES) ? readAnswer(r, r.at + length) : null
      if (answer === null) return null
      answers.push(answer)
    }
  }
  return r.ok && r.at === to ? { voucher, answers } : null
}

function readVoucher(r: Reader, to: number): Voucher | null {
  let [name, view, seal] = [EMPTY, 0, EMPTY]
  while (r.at < to) {
    const field = r.byte()
    if (field === tag(1, BYTES)) name = r.chunk()
    else if (field === tag(2, VARINT)) view = r.varint()
    else if (field === tag(3, BYTES)) seal = r.chunk()
    else return null
  }
  if (!r.ok || r.at !== to) return null
  const isAscii = name.every((byte) => byte < 0x80)
  return { replica: isAscii ? latin1Decode(name) : getTextEncoding().decodeUtf8(name), view, seal }
}

function readAnswer(r: Reader, to: number): VouchedAnswer | null {
  let [session, seq] = [0, 0]
  let [request, answer] = [EMPTY, EMPTY]
  let readEpoch: number | undefined
  while (r.at < to) {
    const field = r.byte()
    if (field === tag(1, VARINT)) session = r.varint()
    else if (field === tag(2, VARINT)) seq = r.varint()
    else if (field === tag(3, BYTES)) request = r.chunk()
    else if (field === tag(4, BYTES)) answer = r.chunk()
    else if (field === tag(5, VARINT)) readEpoch = r.varint()
    else return null
  }
  return r.ok && r.at === to ? { session, seq, request, answer, readEpoch } : null
}

export const submitCommandResponseCodec: Codec<SubmitCommandResponse> = {
  encode: encodeOne,
  decode: (bytes) => SubmitCommandResponse.decode(bytes),
}

export const queryResponseCodec: Codec<QueryResponse> = {
  encode: encodeQueryResponse,
  decode: (bytes) => QueryResponse.decode(bytes),
}

export const resultBatchCodec: Codec<SubmitCommandsResponse> = {
  encode: encodeBatch,
  decode: decodeBatch,
}
