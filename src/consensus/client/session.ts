/**
 * A client's session, as plain data: its id, the numbers used in it, and which of them have ended.
 * The next request acknowledges those, and the state machine drops their answers.
 */
import { nextInt, nextUint32, type RandomState } from '../../base/random.js'

/**
 * How the state machine encodes sessions. Injected, so that the client does not depend on the
 * machine.
 */
export interface SessionCodec {
  readonly openCommand: Uint8Array
  /** Returns the session's id from the answer to `openCommand`, or null. */
  opened(answer: Uint8Array): number | null
  /** Returns null if the request was executed, otherwise why it was not. */
  refused(answer: Uint8Array): 'expired' | 'overloaded' | null
  /** A session expires after so much time without requests (ms). */
  readonly idleMsMax: number
  /**
   * Maximum number and bytes of unacknowledged answers in a session. More requests are answered
   * with Overloaded.
   */
  readonly answersMax: number
  readonly answerBytesMax: number
}

export interface SessionState {
  /** 0 before the first session. */
  session: number
  /** When the newest answered request of the session was first sent. The session existed then. */
  sessionAliveAt: number
  lastSeq: number
  /** Ended seqs: all up to here, and some later ones with the size of their answers. */
  ackedThrough: number
  readonly endedBeyond: Map<number, number>
  /** Sum of these sizes. */
  beyondBytes: number
}

export function noSession(): SessionState {
  return {
    session: 0,
    sessionAliveAt: 0,
    lastSeq: 0,
    ackedThrough: 0,
    endedBeyond: new Map(),
    beyondBytes: 0,
  }
}

/** Returns a random seq for opening a session: 52 bits, above 0. */
export function nonce(random: RandomState): number {
  return 1 + nextInt(random, 0, 0xfffff) * 0x1_0000_0000 + nextUint32(random)
}

/** Begins a new session with new numbers. `aliveAt`: when the request for it was sent. */
export function beginSession(c: SessionState, session: number, aliveAt: number): void {
  c.session = session
  c.sessionAliveAt = aliveAt
  c.lastSeq = 0
  c.ackedThrough = 0
  c.endedBeyond.clear()
  c.beyondBytes = 0
}

/** Whether the next command needs a new session. Operations in progress continue in the old one. */
export function isUsedUp(c: SessionState, now: number, codec: SessionCodec): boolean {
  return hasIdled(c, now, codec) || isFull(c, codec)
}

/**
 * Whether the session may have expired. What an expired session rejects is indeterminate, so it
 * must not be used. Agreed time may be ahead of the client's clock, so half of the time is left as
 * a margin.
 */
function hasIdled(c: SessionState, now: number, { idleMsMax }: SessionCodec): boolean {
  return now - c.sessionAliveAt >= idleMsMax / 2
}

/**
 * Whether the session could soon be full. Half of the bytes are reserved for operations in
 * progress:
 * 1. One request is lost and not repeated before its attempt times out.
 * 2. Meanwhile a thousand others are answered. None can be acknowledged, as an earlier one is open.
 * 3. The session has no space for another answer. The lost request is rejected as well, and so are
 *    all others until its deadline.
 */
function isFull(c: SessionState, { answersMax, answerBytesMax }: SessionCodec): boolean {
  return c.lastSeq - c.ackedThrough >= answersMax || c.beyondBytes >= answerBytesMax / 2
}

/**
 * Records the end of a seq, whatever the outcome. A copy that is still under way will then be
 * rejected instead of executed later.
 */
export function seqEnded(c: SessionState, seq: number, answerBytes: number): void {
  if (seq === c.ackedThrough + 1) c.ackedThrough = seq
  else {
    c.endedBeyond.set(seq, answerBytes)
    c.beyondBytes += answerBytes
  }
  for (let next = c.ackedThrough + 1; c.endedBeyond.size > 0; next++) {
    const bytes = c.endedBeyond.get(next)
    if (bytes === undefined) return
    c.endedBeyond.delete(next)
    c.beyondBytes -= bytes
    c.ackedThrough = next
  }
}
