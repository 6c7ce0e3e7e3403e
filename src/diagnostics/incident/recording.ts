/** Opens a recording's file, and reports which parts are missing. */
import { utf8Decode } from '../../base/utf8.js'
import { decodeFrames, FIRST_FORMAT, FORMAT, FRAME, type Frame, type Header } from './format.js'

export interface Recording {
  readonly file: string
  readonly header: Header
  /** The intact blocks, in order. */
  readonly blocks: readonly Frame[]
  /** Which blocks are missing, as a phrase that follows the file name. Null if none is. */
  readonly damage: string | null
}

/** Returns the recording, or why it is unreadable, as a phrase that follows the file name. */
export function openRecording(file: string, bytes: Uint8Array): Recording | string {
  if (bytes.length === 0) return 'is empty'
  const frames = decodeFrames(bytes)
  const header = frames.flatMap((frame) => headerIn(frame) ?? [])[0]
  if (header === undefined) {
    const isOurs = frames.length > 0 || utf8Decode(bytes.subarray(0, 4)) === 'QINC'
    return isOurs ? 'is damaged or truncated, and has no header left' : 'is not a Quorate recording'
  }
  if (header.format !== FORMAT && header.format !== FIRST_FORMAT)
    return `was written by Quorate ${header.release} in a format that this release cannot read; open it with that release`
  if (!isComplete(header)) return 'has an invalid header'
  const blocks = frames.filter(({ kind }) => kind !== FRAME.header)
  return { file, header, blocks, damage: damageOf(header, blocks) }
}

function headerIn({ kind, payload }: Frame): Header | null {
  if (kind !== FRAME.header) return null
  try {
    const header: Header = JSON.parse(utf8Decode(payload))
    return typeof header.format === 'number' && typeof header.release === 'string' ? header : null
  } catch {
    return null
  }
}

function isComplete(h: Header): boolean {
  if (!Array.isArray(h.members) || !Array.isArray(h.names)) return false
  const members = h.members.flatMap((one) => [one?.id, one?.name, one?.uid])
  const texts = [h.build, h.node, ...h.names, ...members]
  const numbers = [h.incarnation, h.firstBlock, h.lastBlock, h.endMs, h.endWallMs]
  return (
    (h.protocol === 'raft' || h.protocol === 'pbft') &&
    texts.every((one) => typeof one === 'string') &&
    numbers.every((one) => Number.isFinite(one)) &&
    [h.electionTimeoutMs, h.heartbeatMs].every((ms) => Number.isFinite(ms) && ms > 0)
  )
}

function damageOf({ firstBlock, lastBlock }: Header, blocks: readonly Frame[]): string | null {
  const all = lastBlock - firstBlock + 1
  if (blocks.length >= all) return null
  const isPrefix = blocks.every(({ number }, i) => number === firstBlock + i)
  const missing = `${all - blocks.length} of its ${all} blocks`
  return isPrefix ? `is truncated: it lacks the last ${missing}` : `is damaged: it lacks ${missing}`
}
