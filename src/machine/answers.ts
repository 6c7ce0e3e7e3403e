/** Encodes the responses to ordered requests (`Answer`): one tag byte, then the body. */
import { restOf, setBytes } from '../base/bytes.js'
import { replaceHead } from '../base/margins.js'
import { SMALL_RESPONSE_BYTES_MAX } from '../base/response-size.js'
import { copyInto, type Steps } from '../base/steps.js'
import { Reader, varintLength, writeVarint } from '../base/varint.js'

export type Answer =
  /** Executed once. `result` is the state machine's. */
  | { readonly type: 'Ok'; readonly result: Uint8Array }
  | { readonly type: 'SessionOpened'; readonly session: number }
  /**
   * Not executed now: the session is unknown, or the client has acknowledged this response. Whether
   * an earlier attempt was executed is not known any more.
   */
  | { readonly type: 'SessionExpired' }
  /**
   * Not executed: the session has the maximum number of unacknowledged responses. Acknowledge some,
   * then retry.
   */
  | { readonly type: 'Overloaded' }

/** The prefix of a rejection by `check`. Unlike other rejections, members may disagree on it. */
export const REFUSED_BY_CHECK = 'the state machine refuses the command'

export const ANSWER_TAG = { Ok: 1, SessionOpened: 2, SessionExpired: 3, Overloaded: 4 } as const

/** A sentinel, compared by identity, for a read that was skipped or finishes later. */
export const NO_ANSWER: Uint8Array = new Uint8Array(0)

const OK_TAG = Uint8Array.of(ANSWER_TAG.Ok)

/** Whether this result of a request with `enables` is a denial. Any other lists the features. */
export function isUpgradeDenied(result: Uint8Array): boolean {
  return result.length === 0
}

/** Returns null unless the result is large, and has space for the tag before it. */
function okInPlace(result: Uint8Array): Uint8Array | null {
  return result.length > SMALL_RESPONSE_BYTES_MAX ? replaceHead(result, 0, OK_TAG) : null
}

export function encodeOk(result: Uint8Array): Uint8Array {
  const inPlace = okInPlace(result)
  if (inPlace !== null) return inPlace
  const out = new Uint8Array(1 + result.length)
  out[0] = ANSWER_TAG.Ok
  setBytes(out, 1, result)
  return out
}

export function* encodeOkInSteps(result: Uint8Array): Steps<Uint8Array> {
  const inPlace = okInPlace(result)
  if (inPlace !== null) return inPlace
  const out = new Uint8Array(1 + result.length)
  out[0] = ANSWER_TAG.Ok
  yield* copyInto(out, 1, result)
  return out
}

export function encodeAnswer(answer: Answer): Uint8Array {
  switch (answer.type) {
    case 'Ok':
      return encodeOk(answer.result)
    case 'SessionOpened': {
      const out = new Uint8Array(1 + varintLength(answer.session))
      out[0] = ANSWER_TAG.SessionOpened
      writeVarint(out, 1, answer.session)
      return out
    }
    case 'SessionExpired':
    case 'Overloaded':
      return Uint8Array.of(ANSWER_TAG[answer.type])
  }
}

/** Returns null if the bytes are malformed. The result may be a view. */
export function decodeAnswer(bytes: Uint8Array): Answer | null {
  if (bytes[0] === ANSWER_TAG.Ok) return { type: 'Ok', result: restOf(bytes, 1) }
  const reader = new Reader(bytes)
  switch (reader.byte()) {
    case ANSWER_TAG.SessionOpened: {
      const session = reader.varint()
      return reader.ok && reader.left === 0 && session > 0
        ? { type: 'SessionOpened', session }
        : null
    }
    case ANSWER_TAG.SessionExpired:
      return reader.left === 0 && reader.ok ? { type: 'SessionExpired' } : null
    case ANSWER_TAG.Overloaded:
      return reader.left === 0 && reader.ok ? { type: 'Overloaded' } : null
    default:
      return null
  }
}
