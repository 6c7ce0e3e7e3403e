/** Encodes the responses to ordered requests (`Answer`): one tag byte, then the body. */
import { setBytes, suffixOf } from '../base/bytes.js'
import { replaceHead } from '../base/margins.js'
import { SMALL_RESPONSE_BYTES_MAX } from '../base/response-size.js'
import { copyInto, type Steps } from '../base/steps.js'
import { Reader, varintLength, writeVarint } from '../base/varint.js'

export type Answer =
  /** The command was executed once, and the state machine returned `result`. */
  | { readonly type: 'Ok'; readonly result: Uint8Array }
  | { readonly type: 'SessionOpened'; readonly session: number }
  /**
   * The request was not executed now, because the session is unknown or the client has already
   * acknowledged the response. An earlier attempt may or may not have been executed.
   */
  | { readonly type: 'SessionExpired' }
  /**
   * Not executed: the session has the maximum number of unacknowledged responses. Acknowledge some,
   * then retry.
   */
  | { readonly type: 'Overloaded' }

/** Starts the error message if `StateMachine.check` rejects a command. Members may disagree. */
export const REFUSED_BY_CHECK = 'the state machine refuses the command'

export const ANSWER_TAG = { Ok: 1, SessionOpened: 2, SessionExpired: 3, Overloaded: 4 } as const

/** Stands in for the response of a read that was skipped or finishes later. Compare with `===`. */
export const NO_ANSWER: Uint8Array = new Uint8Array(0)

const OK_TAG = Uint8Array.of(ANSWER_TAG.Ok)

/** Whether a request to enable features was denied. Only a denial has an empty result. */
export function isUpgradeDenied(result: Uint8Array): boolean {
  return result.length === 0
}

/** Prepends the Ok tag without a copy. Returns null if the result is small or has no headroom. */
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
  if (bytes[0] === ANSWER_TAG.Ok) return { type: 'Ok', result: suffixOf(bytes, 1) }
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
