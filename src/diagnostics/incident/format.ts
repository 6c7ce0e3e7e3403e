/**
 * The file format of a recording. Each frame has its own checksum, so corruption loses only the
 * affected frames. The first and last frames are the same header. Between them are numbered blocks:
 * a state of the core, then blocks of records, then the next state, and so on.
 *
 *     frame:   "QINC", checksum (4), length (4), number (4), kind (1), payload
 *     header:  JSON, the same in every format
 *     state:   time, the core's state unless it is too large
 *     records: time, then for each: tag, time since the one before, content
 */
import { crc32c } from '../../base/crc32c.js'
import type { Note } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'

/** Increase this whenever an encoding in this folder changes. */
export const FORMAT = 2
/** The oldest recording format. It is still readable, but lacks loop delays and long applies. */
export const FIRST_FORMAT = 1
export const EXTENSION = '.incident'
/** Times in blocks are tenths of a millisecond on the node's monotonic clock. */
export const UNITS_PER_MS = 10

export const FRAME = { header: 1, state: 2, records: 3 } as const

export const TAG = {
  tick: 1,
  receive: 2,
  propose: 3,
  persisted: 4,
  read: 5,
  otherInput: 6,
  /** A digest that the core computed for the preceding input. This record has no timestamp. */
  digest: 7,
  observation: 8,
} as const

export interface Frame {
  readonly kind: number
  /** The block's sequence number, counted from the node's startup. */
  readonly number: number
  readonly payload: Uint8Array
}

/** Why a recording was written. `saved` means that an operator requested it. */
export type Reason = 'election' | 'stepdown' | 'wait' | 'corrupt' | 'error' | 'saved'

export interface Header {
  readonly format: number
  readonly release: string
  readonly build: string
  readonly protocol: 'raft' | 'pbft'
  readonly node: NodeId
  readonly incarnation: number
  readonly members: readonly { readonly id: NodeId; readonly name: string; readonly uid: string }[]
  /** The node ids that the recording mentions. Blocks refer to them by position in this list. */
  readonly names: readonly NodeId[]
  readonly electionTimeoutMs: number
  readonly heartbeatMs: number
  readonly firstBlock: number
  readonly lastBlock: number
  /** The end of the recording on the node's monotonic clock, and on its wall clock. */
  readonly endMs: number
  readonly endWallMs: number
}

/** The part of a core's state that is shown without a replay. */
export interface Standing {
  readonly role: string
  readonly term: number
  readonly leader: NodeId | null
  readonly commitIndex: Index
}

/** An event that a node records besides its core's inputs. It is readable without a replay. */
export type Observation =
  | ({ readonly type: 'standing' } & Standing)
  | ({ readonly type: 'note' } & Note)
  /**
   * A slow log sync has ended, or is still running at the end of the recording. `loopMs` is the
   * part of the sync during which the event loop was delayed.
   */
  | {
      readonly type: 'sync'
      readonly ms: number
      readonly isOver: boolean
      readonly loopMs?: number
    }
  /** The event loop was delayed for the last `ms`, in which the process used `cpuMs` of CPU. */
  | { readonly type: 'delay'; readonly ms: number; readonly cpuMs?: number }
  /** An entry took long to apply. It finished `agoMs` before this record. */
  | { readonly type: 'apply'; readonly index: Index; readonly ms: number; readonly agoMs: number }
  /** `count` requests have finished after a long wait, the longest of which was `ms`. */
  | { readonly type: 'waits'; readonly count: number; readonly ms: number }
  | { readonly type: 'connection'; readonly peer: NodeId; readonly isOpen: boolean }
  | { readonly type: 'alarm'; readonly reason: 'corrupt' | 'error' }

const MAGIC = 0x51494e43
const CHECKED_FROM = 8
export const FRAME_HEAD_BYTES = 17

export function encodeFrame({ kind, number, payload }: Frame): Uint8Array {
  const bytes = new Uint8Array(FRAME_HEAD_BYTES + payload.length)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, MAGIC)
  view.setUint32(8, payload.length)
  view.setUint32(12, number)
  view.setUint8(16, kind)
  bytes.set(payload, FRAME_HEAD_BYTES)
  view.setUint32(4, crc32c(bytes, 0, CHECKED_FROM))
  return bytes
}

export function sizeOfFrames(frames: readonly Frame[]): number {
  return frames.reduce((sum, { payload }) => sum + FRAME_HEAD_BYTES + payload.length, 0)
}

/** Returns the intact frames. After corruption, it searches for the next frame. */
export function decodeFrames(bytes: Uint8Array): Frame[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const frames: Frame[] = []
  // Bound the checksum work, which a file full of false frame headers would make quadratic.
  let budgetBytes = 4 * bytes.length
  for (let at = 0; at + FRAME_HEAD_BYTES <= bytes.length && budgetBytes > 0; at++) {
    if (view.getUint32(at) !== MAGIC) continue
    const end = at + FRAME_HEAD_BYTES + view.getUint32(at + 8)
    if (end > bytes.length) continue
    budgetBytes -= end - at
    if (crc32c(bytes, 0, at + CHECKED_FROM, end) >>> 0 !== view.getUint32(at + 4)) continue
    const payload = bytes.subarray(at + FRAME_HEAD_BYTES, end)
    frames.push({ kind: view.getUint8(at + 16), number: view.getUint32(at + 12), payload })
    at = end - 1
  }
  return frames
}
