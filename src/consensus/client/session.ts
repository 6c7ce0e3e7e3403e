/**
 * A client's session, as plain data: its id, its sequence numbers, and which requests have
 * finished. The next request acknowledges the finished ones, so that the state machine can drop
 * their stored responses.
 */
import { nextInt, nextUint32, type RandomState } from '../../base/random.js'
import type { RequestId } from '../ids.js'

/** How the state machine encodes sessions. Injected, so the client need not import the machine. */
export interface SessionCodec {
  readonly openCommand: Uint8Array
  /** Returns the session id from the response to `openCommand`, or null. */
  opened(answer: Uint8Array): number | null
  /** Returns null if the request was executed, otherwise why it was not. */
  refused(answer: Uint8Array): 'expired' | 'overloaded' | null
  /** A session expires after this long without requests (ms). */
  readonly idleMsMax: number
  /**
   * Maximum count and bytes of a session's unacknowledged responses. More requests get Overloaded.
   */
  readonly answersMax: number
  readonly answerBytesMax: number
}

export interface SessionState {
  /** The session's id, or 0 before the first session is opened. */
  session: number
  /** When the newest successful request was first sent. The session was alive at that time. */
  sessionAliveAt: number
  lastSeq: number
  /** Finished seqs: all up to `ackedThrough`, and in the map later ones with response sizes. */
  ackedThrough: number
  readonly endedBeyond: Map<number, number>
  /** The sum of the response sizes in `endedBeyond`. */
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

/** Begins a new session and restarts its seqs. `aliveAt` is when the open request was sent. */
export function beginSession(c: SessionState, session: number, aliveAt: number): void {
  c.session = session
  c.sessionAliveAt = aliveAt
  c.lastSeq = 0
  c.ackedThrough = 0
  c.endedBeyond.clear()
  c.beyondBytes = 0
}

/** Whether the next command needs a new session. Operations in progress continue in the old one. */
export function needsNewSession(c: SessionState, now: number, codec: SessionCodec): boolean {
  return hasIdled(c, now, codec) || isFull(c, codec)
}

/**
 * True if the session may have expired. A request rejected by an expired session is indeterminate,
 * so the session is abandoned after half its timeout, in case agreed time runs ahead of this clock.
 */
function hasIdled(c: SessionState, now: number, { idleMsMax }: SessionCodec): boolean {
  return now - c.sessionAliveAt >= idleMsMax / 2
}

/**
 * True if the session could soon be full. Half of its bytes are reserved for operations in
 * progress. Otherwise:
 * 1. One request is lost, and is not retried until its attempt times out.
 * 2. Meanwhile a thousand later ones complete. None can be acknowledged before the lost request.
 * 3. The session has no space for another response. The retry is rejected, and so are all other
 *    requests until its deadline.
 */
function isFull(c: SessionState, { answersMax, answerBytesMax }: SessionCodec): boolean {
  return c.lastSeq - c.ackedThrough >= answersMax || c.beyondBytes >= answerBytesMax / 2
}

/**
 * Records that a seq has finished, whatever the outcome. Once it is acknowledged, a copy that is
 * still in flight is rejected instead of executed.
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

/**
 * Returns what a retry in an abandoned session acknowledges: all seqs before the session's oldest
 * request in flight. Their responses could otherwise fill the session until the retry's deadline.
 */
export function endedThrough({ session, seq }: RequestId, inFlight: Iterable<RequestId>): number {
  if (session === 0) return 0
  let oldest = seq
  for (const other of inFlight) if (other.session === session) oldest = Math.min(oldest, other.seq)
  return oldest - 1
}
