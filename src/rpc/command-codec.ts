/**
 * Encodes and decodes commands without the generated code, since they are most of the traffic. The
 * generated writer is slow on bytes, and the generated reader makes two objects and a string of
 * each number. Tests check that both codecs produce identical bytes.
 */
import { BinaryReader } from '@bufbuild/protobuf/wire'
import { EMPTY } from '../base/bytes.js'
import { Reader } from '../base/varint.js'
import {
  type Command,
  SubmitCommandRequest,
  SubmitCommandsRequest,
} from '../gen/quorate/v1/quorate.js'
import { Code, RpcError } from './status.js'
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

/**
 * Maximum number of commands in one message, including reply subscriptions. Clients send at most
 * 256 per message, and merge only a few messages. Without this limit a message of a million empty
 * commands would block the node for seconds.
 */
const COMMANDS_MAX = 16_384

function commandLength(command: Command): number {
  return (
    numberLength(command.session) +
    numberLength(command.seq) +
    numberLength(command.ackedThrough) +
    (command.command.length === 0 ? 0 : chunkLength(command.command.length)) +
    numberLength(command.timeoutMs) +
    (command.auth === undefined ? 0 : chunkLength(command.auth.length)) +
    (command.readOnly === undefined ? 0 : 2) +
    (command.manifest === undefined ? 0 : chunkLength(command.manifest.length)) +
    (command.unordered === undefined ? 0 : 2) +
    (command.keyValue === undefined ? 0 : 2)
  )
}

function writeCommand(out: Uint8Array, at: number, command: Command): number {
  at = writeNumber(out, at, 1, command.session)
  at = writeNumber(out, at, 2, command.seq)
  at = writeNumber(out, at, 3, command.ackedThrough)
  if (command.command.length > 0) at = writeChunk(out, at, 4, command.command)
  at = writeNumber(out, at, 5, command.timeoutMs)
  if (command.auth !== undefined) at = writeChunk(out, at, 6, command.auth)
  if (command.readOnly !== undefined) at = writeOptional(out, at, 7, Number(command.readOnly))
  if (command.manifest !== undefined) at = writeChunk(out, at, 8, command.manifest)
  if (command.unordered !== undefined) at = writeOptional(out, at, 9, Number(command.unordered))
  return command.keyValue === undefined ? at : writeOptional(out, at, 10, Number(command.keyValue))
}

function encodeOne(message: SubmitCommandRequest): Uint8Array {
  const typed = message.put ?? message.get ?? message.delete ?? message.raw
  if (message.command === undefined || typed !== undefined)
    return SubmitCommandRequest.encode(message).finish()
  const length = commandLength(message.command)
  const out = new Uint8Array(chunkLength(length))
  writeCommand(out, writeHead(out, 0, 1, length), message.command)
  return out
}

function encodeBatch(message: SubmitCommandsRequest): Uint8Array {
  const { commands } = message
  if (message.listen.length > 0) return SubmitCommandsRequest.encode(message).finish()
  let total = 0
  for (const command of commands) total += chunkLength(commandLength(command))
  const out = Buffer.allocUnsafe(total)
  let at = 0
  for (const command of commands)
    at = writeCommand(out, writeHead(out, at, 1, commandLength(command)), command)
  return out
}

/**
 * Decodes a batch, or passes an unusual one to the generated reader. Throws RpcError if it has too
 * many commands.
 */
function decodeBatch(bytes: Uint8Array): SubmitCommandsRequest {
  checkCount(bytes)
  const r = new Reader(bytes)
  const commands: Command[] = []
  const listen: Uint8Array[] = []
  while (r.left > 0) {
    const field = r.byte()
    if (field === tag(2, BYTES)) {
      listen.push(r.chunk())
      continue
    }
    const command = field === tag(1, BYTES) ? readCommand(r, r.varint()) : null
    if (command === null) return readGenerated(bytes)
    commands.push(command)
  }
  return r.ok ? { commands, listen } : readGenerated(bytes)
}

/** Counts the commands before decoding. Malformed bytes are left for the decoder to report. */
function checkCount(bytes: Uint8Array): void {
  // A short message cannot exceed the limit, because each command takes at least two bytes.
  if (bytes.length <= 2 * COMMANDS_MAX) return
  const reader = new BinaryReader(bytes)
  let count = 0
  try {
    for (; reader.pos < reader.len && count <= COMMANDS_MAX; count++)
      reader.skip(reader.uint32() & 7)
  } catch {
    return
  }
  refuseAbove(count)
}

function refuseAbove(count: number): void {
  if (count <= COMMANDS_MAX) return
  const text = `a message may have at most ${COMMANDS_MAX} commands and subscriptions`
  throw new RpcError(Code.INVALID_ARGUMENT, text)
}

function readGenerated(bytes: Uint8Array): SubmitCommandsRequest {
  const message = SubmitCommandsRequest.decode(bytes)
  refuseAbove(message.commands.length + message.listen.length)
  return message
}

/** Decodes one command. Returns null if it is unusual, so that the generated reader takes over. */
function readCommand(r: Reader, length: number): Command | null {
  const to = r.at + length
  let [session, seq, ackedThrough, timeoutMs] = [0, 0, 0, 0]
  let command = EMPTY
  let auth: Uint8Array | undefined
  let readOnly: boolean | undefined
  let manifest: Uint8Array | undefined
  let unordered: boolean | undefined
  let keyValue: boolean | undefined
  while (r.at < to && r.ok) {
    const field = r.byte()
    if (field === tag(1, VARINT)) session = r.varint()
    else if (field === tag(2, VARINT)) seq = r.varint()
    else if (field === tag(3, VARINT)) ackedThrough = r.varint()
    else if (field === tag(4, BYTES)) command = r.chunk()
    else if (field === tag(5, VARINT)) timeoutMs = r.varint()
    else if (field === tag(6, BYTES)) auth = r.chunk()
    else if (field === tag(7, VARINT)) readOnly = r.varint() !== 0
    else if (field === tag(8, BYTES)) manifest = r.chunk()
    else if (field === tag(9, VARINT)) unordered = r.varint() !== 0
    else if (field === tag(10, VARINT)) keyValue = r.varint() !== 0
    else return null
  }
  if (!r.ok || r.at !== to || timeoutMs > 0xffff_ffff) return null
  return {
    session,
    seq,
    ackedThrough,
    command,
    timeoutMs,
    auth,
    readOnly,
    manifest,
    unordered,
    keyValue,
  }
}

/** Throws on invalid UTF-8. The default reader replaces such bytes, which would change a key. */
class StrictReader extends BinaryReader {
  override string(): string {
    return super.string(true)
  }
}

export const submitCommandRequestCodec: Codec<SubmitCommandRequest> = {
  encode: encodeOne,
  // Skip the strict UTF-8 reader for a session's command (field 1), which has no strings.
  decode: (bytes) =>
    SubmitCommandRequest.decode(bytes[0] === tag(1, BYTES) ? bytes : new StrictReader(bytes)),
}

export const commandBatchCodec: Codec<SubmitCommandsRequest> = {
  encode: encodeBatch,
  decode: decodeBatch,
}
