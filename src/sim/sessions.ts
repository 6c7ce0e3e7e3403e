/** Decodes the session machine's responses for simulated clients. */

import { assert } from '../base/assert.js'
import { EMPTY } from '../base/bytes.js'
import { ANSWER_TAG, decodeAnswer } from '../machine/answers.js'
import { MACHINE_LIMITS } from '../machine/limits.js'
import type { SimSessionCodec } from './clients/client.js'
import { PRODUCTION_LIMITS } from './limits.js'
import type { SwarmOptions } from './swarm.js'

const ANSWERS: Omit<SimSessionCodec, 'idleMsMax' | 'answersMax' | 'answerBytesMax'> = {
  openCommand: EMPTY,
  opened: (bytes) => {
    const answer = decodeAnswer(bytes)
    return answer?.type === 'SessionOpened' ? answer.session : null
  },
  refused: (bytes) => {
    const answer = decodeAnswer(bytes)
    if (answer?.type === 'SessionExpired') return 'expired'
    return answer?.type === 'Overloaded' ? 'overloaded' : null
  },
  isContent: (bytes) => decodeAnswer(bytes)?.type === 'Ok',
  content: contentOf,
}

export function sessionCodec({
  limits = PRODUCTION_LIMITS,
  sessionIdleMs,
}: SwarmOptions): SimSessionCodec {
  const { sessionAnswersMax, sessionAnswerBytesMax } = limits.machine
  return {
    ...ANSWERS,
    idleMsMax: limits.isIdleKnown ? sessionIdleMs : MACHINE_LIMITS.sessionIdleMsMax,
    answersMax: sessionAnswersMax,
    answerBytesMax: sessionAnswerBytesMax,
  }
}

/**
 * Whether the request was permanently rejected: its session is unknown, or its response was already
 * acknowledged.
 */
export function isExpired(answer: Uint8Array | undefined): boolean {
  return answer?.length === 1 && answer[0] === ANSWER_TAG.SessionExpired
}

/** Unwraps a successful session response, and returns the state machine's result. */
export function contentOf(bytes: Uint8Array): Uint8Array {
  const answer = decodeAnswer(bytes)
  assert(answer?.type === 'Ok', 'an answer that the session machine did not give')
  return answer.result
}
