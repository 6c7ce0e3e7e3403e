/** Tells the pure client core how the state machine's sessions are encoded, and their limits. */
import { EMPTY } from '../base/bytes.js'
import type { SessionCodec } from '../consensus/client/session.js'
import { decodeAnswer } from '../machine/answers.js'
import { MACHINE_LIMITS } from '../machine/limits.js'

export const SESSION_CODEC: SessionCodec = {
  openCommand: EMPTY,
  idleMsMax: MACHINE_LIMITS.sessionIdleMsMax,
  answersMax: MACHINE_LIMITS.sessionAnswersMax,
  answerBytesMax: MACHINE_LIMITS.sessionAnswerBytesMax,
  opened(bytes) {
    const answer = decodeAnswer(bytes)
    return answer?.type === 'SessionOpened' ? answer.session : null
  },
  refused(bytes) {
    const answer = decodeAnswer(bytes)
    if (answer?.type === 'SessionExpired') return 'expired'
    return answer?.type === 'Overloaded' ? 'overloaded' : null
  },
}
