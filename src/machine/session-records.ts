/**
 * Encodes sessions in a snapshot: each session is followed by its stored responses, and several are
 * combined into a frame.
 */
import { ShortLivedMap } from '../base/short-lived-map.js'
import { utf8Decode } from '../base/utf8.js'
import { Reader, Writer } from '../base/varint.js'
import type { Sender, Session, SessionOwner, Sessions, SessionsView } from './sessions.js'
import { demand } from './state-machine.js'

const SESSION = 1
const ANSWER = 2
/** At most one of these three record kinds precedes a session, to say who owns it. */
const OWNER = 3
const USER = 4
const MEMBER = 5

/**
 * Writes the sessions of a view, longest idle first. A frame ends once it has `batchBytes`; its
 * last response may exceed that size.
 */
export function* writeSessions(view: SessionsView, batchBytes: number): Iterable<Uint8Array> {
  let out = new Writer()
  for (let i = 0; i < view.size; i++) {
    const { id, lastTime, lastOrdinal, ackedThrough, answers, user, owner } = view.at(i)
    if (owner !== undefined) out.byte(OWNER).chunk(owner.principal).varint(owner.nonce)
    else if (user === undefined) out.byte(MEMBER)
    else if (user !== null) out.byte(USER).text(user)
    out.byte(SESSION).varint(id).varint(lastTime).varint(lastOrdinal).varint(ackedThrough)
    out.varint(answers.size)
    // Copy the responses now, since the session may change while this generator is paused.
    for (const [seq, answer] of [...answers]) {
      if (out.length >= batchBytes) {
        yield out.finish()
        out = new Writer()
      }
      out.byte(ANSWER).varint(seq).chunk(answer)
    }
    if (out.length >= batchBytes) {
      yield out.finish()
      out = new Writer()
    }
  }
  if (out.length > 0) yield out.finish()
}

/** Reads a snapshot's session frames into an empty session table. Call `finish` at the end. */
export class SessionsReader {
  readonly #sessions: Sessions
  readonly #ordinal: number
  readonly #time: number
  #open: Session | null = null
  #owner: SessionOwner | null = null
  #user: Sender = null
  #answersDue = 0
  #lastOrdinal = 0

  /** `ordinal` and `time` are the snapshot's. A newer session is rejected as corrupted. */
  constructor(sessions: Sessions, ordinal: number, time: number) {
    this.#sessions = sessions
    this.#ordinal = ordinal
    this.#time = time
  }

  batch(bytes: Uint8Array): void {
    const reader = new Reader(bytes)
    while (reader.left > 0) {
      const kind = reader.byte()
      if (kind === SESSION) this.#session(reader)
      else if (kind === ANSWER) this.#answer(reader)
      else if (kind === OWNER) this.#ownerOfNext(reader)
      else if (kind === USER) this.#userOfNext(utf8Decode(reader.chunk()))
      else if (kind === MEMBER) this.#userOfNext(undefined)
      else demand(false, `session item of unknown kind ${kind}`)
    }
  }

  finish(): void {
    demand(this.#owner === null && this.#user === null, 'an owner without a session')
    this.#close()
  }

  #close(): void {
    demand(this.#answersDue === 0, 'a session lacks answers')
    if (this.#open !== null) this.#sessions.add(this.#open)
    this.#open = null
  }

  #session(reader: Reader): void {
    this.#close()
    const id = reader.varint()
    const lastTime = reader.varint()
    const lastOrdinal = reader.varint()
    const ackedThrough = reader.varint()
    this.#answersDue = reader.varint()
    demand(reader.ok && id >= 1, 'malformed session')
    demand(this.#sessions.get(id) === null, 'duplicate session')
    demand(id <= lastOrdinal && lastOrdinal <= this.#ordinal, 'impossible session')
    demand(lastOrdinal > this.#lastOrdinal && lastTime <= this.#time, 'sessions out of order')
    this.#lastOrdinal = lastOrdinal
    const owner = this.#owner
    const user = this.#user
    this.#owner = null
    this.#user = null
    this.#open = {
      id,
      lastTime,
      lastOrdinal,
      ackedThrough,
      answers: new ShortLivedMap(),
      answerBytes: 0,
      user,
      ...(owner === null ? {} : { owner }),
    }
  }

  #userOfNext(user: Sender): void {
    demand(this.#owner === null && this.#user === null, 'an owner without a session')
    this.#close()
    this.#user = user
  }

  #ownerOfNext(reader: Reader): void {
    demand(this.#owner === null && this.#user === null, 'an owner without a session')
    this.#close()
    const principal = new Uint8Array(reader.chunk())
    const nonce = reader.varint()
    demand(reader.ok && principal.length > 0, 'malformed owner')
    demand(this.#sessions.openedBy({ principal, nonce }) === null, 'a session opened twice')
    this.#owner = { principal, nonce }
  }

  #answer(reader: Reader): void {
    const session = this.#open
    const seq = reader.varint()
    const answer = new Uint8Array(reader.chunk())
    demand(reader.ok && session !== null && this.#answersDue > 0, 'malformed answer')
    demand(
      seq > session.ackedThrough && session.answers.get(seq) === undefined,
      'impossible answer',
    )
    this.#answersDue--
    session.answers.set(seq, answer)
    session.answerBytes += answer.length
  }
}
