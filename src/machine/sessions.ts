/**
 * Client sessions with their unacknowledged responses, so that a retry gets the stored response
 * instead of being executed again. All responses are kept, since retries and new requests arrive in
 * any order. With only the last response, requests 1..5 could be lost with a leader, 6..10 be
 * executed, and the retries of 1..5 look like duplicates.
 *
 * Deterministic: sessions are opened and expire only when entries are applied, by agreed time and
 * order.
 */
import { assert } from '../base/assert.js'
import { toHex } from '../base/bytes.js'
import { ShortLivedMap } from '../base/short-lived-map.js'
import { utf8Encode } from '../base/utf8.js'
import { Hasher } from './hash.js'
import type { MachineLimits } from './limits.js'

export interface Session {
  /** The ordinal (position among all applied requests) of the opening request. Never reused. */
  readonly id: number
  /** The agreed time (ms) and the ordinal of the session's last request. */
  lastTime: number
  lastOrdinal: number
  ackedThrough: number
  answers: ShortLivedMap<Uint8Array>
  answerBytes: number
  /**
   * The session's user, as in `Request.user`, or undefined for a member's internal session. Null if
   * it was last used before the feature `senders` was enabled, or if clients sign.
   */
  user: Sender
  /** If clients sign: the client's key, and the seq of the request that opened the session. */
  readonly owner?: SessionOwner
}

export type Sender = string | undefined | null

export interface SessionOwner {
  /** The client's public key. */
  readonly principal: Uint8Array
  readonly nonce: number
}

/** The total sessions and response bytes of one user or key. All members count as one user. */
interface Usage {
  /** The user's name, or the client's public key in hex. */
  readonly client: Sender
  sessions: number
  answerBytes: number
}

/** A session in the list that is ordered by last activity. */
interface Linked extends Session {
  newer: Linked | null
  older: Linked | null
  usage: Usage
  /** The number of the last `capture` for which this session needs no further copy. */
  keptAt: number
  /** The session's contribution to the sum of hashes. Valid while `hashed` is true. */
  hashA: number
  hashB: number
  hashed: boolean
}

/** A copy-on-write view of the sessions, which a snapshot reads while the live table changes. */
export class SessionsView {
  readonly number: number
  readonly #sessions: readonly Session[]
  readonly #kept = new Map<number, Session>()

  constructor(number: number, sessions: readonly Session[]) {
    this.number = number
    this.#sessions = sessions
  }

  get size(): number {
    return this.#sessions.length
  }

  /** Returns the session at a position, longest idle first. */
  at(position: number): Session {
    const session = this.#sessions[position]
    assert(session !== undefined, 'session out of range')
    return this.#kept.get(session.id) ?? session
  }

  /** Called before a session changes for the first time after the capture. */
  keep(session: Session): void {
    this.#kept.set(session.id, { ...session, answers: new ShortLivedMap(session.answers) })
  }
}

export class Sessions {
  /** If true (feature `userSessions`), a limit evicts from the client with the highest usage. */
  isFair = false
  readonly #usages = new Map<Sender, Usage>()
  readonly #byId = new Map<number, Linked>()
  readonly #owners = new Owners()
  #oldest: Linked | null = null
  #newest: Linked | null = null
  #answerBytes = 0
  #captures = 0
  readonly #views = new Set<SessionsView>()
  readonly #hasher = new Hasher()
  readonly #unhashed = new Set<Linked>()
  readonly #limits: MachineLimits
  #sumA = 0
  #sumB = 0

  constructor(limits: MachineLimits) {
    this.#limits = limits
  }

  get size(): number {
    return this.#byId.size
  }

  get(id: number): Session | null {
    return this.#byId.get(id) ?? null
  }

  /** Returns the session that this client opened with this nonce, or null. */
  openedBy(owner: SessionOwner): Session | null {
    const id = this.#owners.find(owner)
    return id === null ? null : this.get(id)
  }

  /**
   * Opens a session. If there are too many, the one that has been idle longest expires, first among
   * those of the same owner, or of the user that has the most.
   */
  open(id: number, time: number, user: Sender, owner?: SessionOwner): void {
    const own = owner === undefined ? [] : this.#owners.sessionsOf(owner.principal)
    if (own.length >= this.#limits.ownerSessionsMax) this.#expireOldestOf(this.#unusedOf(own))
    this.add({
      id,
      lastTime: time,
      lastOrdinal: id,
      ackedThrough: 0,
      answers: new ShortLivedMap(),
      answerBytes: 0,
      user,
      ...(owner === undefined ? {} : { owner }),
    })
    if (this.#byId.size <= this.#limits.sessionsMax) return
    // Evict from the user with the most sessions. If clients sign, evict the oldest instead: each
    // key has its own limit, and anonymous clients can create any number of keys.
    if (this.isFair && owner === undefined) this.#expireOfLargest(({ sessions }) => sessions, 0)
    else this.#expireOldest()
  }

  /** Adds a session at the end. Its last activity must be the newest. */
  add(session: Session): void {
    assert(!this.#byId.has(session.id), 'a session id is used again')
    const before = this.#newest
    assert(before === null || before.lastOrdinal < session.lastOrdinal, 'sessions out of order')
    const linked: Linked = {
      ...session,
      newer: null,
      older: before,
      usage: this.#count(session),
      keptAt: this.#captures,
      hashA: 0,
      hashB: 0,
      hashed: false,
    }
    if (before === null) this.#oldest = linked
    else before.newer = linked
    this.#newest = linked
    this.#byId.set(linked.id, linked)
    if (session.owner !== undefined) this.#owners.add(session.owner, session.id)
    this.#unhashed.add(linked)
    this.#answerBytes += linked.answerBytes
  }

  /**
   * Handles the arrival of a request: the session is active, and acknowledged responses are
   * dropped. Returns null if the session is unknown.
   */
  touch(id: number, now: SessionActivity): Session | null {
    const session = this.#byId.get(id)
    if (session === undefined) return null
    this.#willChange(session)
    session.lastTime = now.time
    session.lastOrdinal = now.ordinal
    if (session.user !== now.user) {
      this.#uncount(session)
      session.user = now.user
      session.usage = this.#count(session)
    }
    if (session !== this.#newest) this.#moveToEnd(session)
    if (now.ackedThrough > session.ackedThrough) this.#acknowledge(session, now.ackedThrough)
    return session
  }

  /** Stores a response. The session must have been touched for this request. */
  store(id: number, seq: number, answer: Uint8Array): void {
    const session = this.#byId.get(id)
    assert(session !== undefined && session === this.#newest, 'stores for a session not touched')
    session.answers.set(seq, answer)
    session.answerBytes += answer.length
    this.#answerBytes += answer.length
    session.usage.answerBytes += answer.length
    if (this.#answerBytes <= this.#limits.allAnswerBytesMax) return
    if (this.isFair) this.#freeOfLargest(session)
    else this.#freeOfOldest(session)
  }

  /** Ends a user's sessions. Sessions of signing keys stay, as a key cannot change its holder. */
  endAllOf(user: string): void {
    if (!this.#usages.has(user)) return
    for (const session of this.#byId.values()) if (session.user === user) this.#remove(session)
  }

  /** Whether the responses to the seqs after `seq` fill the session. */
  isFilledAfter({ answers }: Session, seq: number): boolean {
    let bytes = 0
    for (const [later, answer] of answers) if (later > seq) bytes += answer.length
    return bytes >= this.#limits.sessionAnswerBytesMax
  }

  /**
   * Ends the sessions of signing keys in which later responses block a seq. This must precede the
   * feature `oldestCommands`. Otherwise:
   * 1. A node finds that seq 1 is blocked, and sends its command again as seq 3.
   * 2. The feature is enabled, and a late copy of seq 1 is executed.
   * 3. Seq 3 executes the command a second time.
   */
  endBlocked(): void {
    for (const session of this.#byId.values()) {
      if (session.owner === undefined) continue
      let unexecuted = session.ackedThrough + 1
      while (session.answers.get(unexecuted) !== undefined) unexecuted++
      if (this.isFilledAfter(session, unexecuted)) this.#remove(session)
    }
  }

  /** Expires other sessions until the stored responses fit, or only this session has any. */
  #freeOfLargest({ usage, answerBytes }: Linked): void {
    const ofOthers = (one: Usage) => one.answerBytes - (one === usage ? answerBytes : 0)
    while (this.#answerBytes > Math.max(this.#limits.allAnswerBytesMax, answerBytes))
      this.#expireOfLargest(ofOthers, 1)
  }

  /**
   * Expires the longest idle session of the clients that hold the most. The order of `#usages` must
   * not decide a tie, because it differs after a snapshot.
   */
  #expireOfLargest(held: (usage: Usage) => number, answerBytesMin: number): void {
    let most = 0
    for (const usage of this.#usages.values()) most = Math.max(most, held(usage))
    let next = this.#oldest
    while (next !== null && (held(next.usage) < most || next.answerBytes < answerBytesMin))
      next = next.newer
    assert(next !== null, 'a client holds more than its sessions')
    this.#remove(next)
  }

  #count({ user, owner, answerBytes }: Session): Usage {
    const client = owner === undefined ? user : toHex(owner.principal)
    const usage = this.#usages.get(client) ?? { client, sessions: 0, answerBytes: 0 }
    this.#usages.set(client, usage)
    usage.sessions++
    usage.answerBytes += answerBytes
    return usage
  }

  #uncount({ usage, answerBytes }: Linked): void {
    usage.answerBytes -= answerBytes
    if (--usage.sessions === 0) this.#usages.delete(usage.client)
  }

  /** Evicts the oldest sessions to free response bytes, the rule before `userSessions`. */
  #freeOfOldest(session: Linked): void {
    while (this.#answerBytes > this.#limits.allAnswerBytesMax && this.#oldest !== session) {
      const own = this.#othersOf(session)
      if (own.length > 0) this.#expireOldestOf(own)
      else this.#expireOldest()
    }
  }

  /** Expires sessions that have been idle too long. */
  expire(time: number): void {
    const { sessionIdleMsMax } = this.#limits
    while (this.#oldest !== null && time - this.#oldest.lastTime >= sessionIdleMsMax)
      this.#expireOldest()
  }

  /**
   * Returns the current sessions. This copies one reference per session; close the view when done.
   */
  capture(): SessionsView {
    const sessions: Session[] = []
    for (let next = this.#oldest; next !== null; next = next.newer) sessions.push(next)
    const view = new SessionsView(++this.#captures, sessions)
    this.#views.add(view)
    return view
  }

  close(view: SessionsView): void {
    this.#views.delete(view)
  }

  /**
   * Returns the sum of the sessions' hashes. Only those that changed since the last call are hashed
   * again.
   */
  hash(): { readonly a: number; readonly b: number } {
    for (const session of this.#unhashed) {
      const { a, b } = hashSession(this.#hasher, session)
      session.hashA = a
      session.hashB = b
      session.hashed = true
      this.#sumA = (this.#sumA + a) | 0
      this.#sumB = (this.#sumB + b) | 0
    }
    this.#unhashed.clear()
    return { a: this.#sumA, b: this.#sumB }
  }

  /**
   * Returns the never-used sessions if they are over a quarter of `ids`, otherwise all. Replayed
   * open requests then evict each other's sessions instead of the client's real ones. A few unused
   * ones are tolerated, as the client may be about to use them.
   */
  #unusedOf(ids: readonly number[]): readonly number[] {
    const unused = ids.filter((id) => this.#byId.get(id)?.lastOrdinal === id)
    return 4 * unused.length > ids.length ? unused : ids
  }

  /** Returns the client's other sessions with stored responses, which are evicted first. */
  #othersOf({ id, owner }: Linked): number[] {
    if (owner === undefined) return []
    const all = this.#owners.sessionsOf(owner.principal)
    return all.filter((one) => one !== id && (this.#byId.get(one)?.answerBytes ?? 0) > 0)
  }

  #acknowledge(session: Linked, through: number): void {
    const answers = session.answers
    // A client may acknowledge far ahead, so iterate over the smaller of the seq range and the
    // stored responses.
    if (through - session.ackedThrough <= answers.size) {
      for (let seq = session.ackedThrough + 1; seq <= through; seq++) this.#forget(session, seq)
    } else {
      for (const [seq] of answers) if (seq <= through) this.#forget(session, seq)
    }
    session.ackedThrough = through
  }

  #forget(session: Linked, seq: number): void {
    const answer = session.answers.get(seq)
    if (answer === undefined) return
    session.answers.delete(seq)
    session.usage.answerBytes -= answer.length
    session.answerBytes -= answer.length
    this.#answerBytes -= answer.length
  }

  #expireOldest(): void {
    const session = this.#oldest
    assert(session !== null, 'no session to expire')
    this.#remove(session)
  }

  #expireOldestOf(ids: readonly number[]): void {
    let oldest: Linked | null = null
    for (const id of ids) {
      const session = this.#byId.get(id)
      if (session === undefined) continue
      if (oldest === null || session.lastOrdinal < oldest.lastOrdinal) oldest = session
    }
    if (oldest !== null) this.#remove(oldest)
  }

  #remove(session: Linked): void {
    this.#unhash(session)
    this.#unhashed.delete(session)
    if (session.older === null) this.#oldest = session.newer
    else session.older.newer = session.newer
    if (session.newer === null) this.#newest = session.older
    else session.newer.older = session.older
    this.#byId.delete(session.id)
    this.#uncount(session)
    if (session.owner !== undefined) this.#owners.remove(session.owner, session.id)
    this.#answerBytes -= session.answerBytes
  }

  /** Call before changing a session: open views get a copy, and its cached hash is dropped. */
  #willChange(session: Linked): void {
    if (session.keptAt < this.#captures) {
      for (const view of this.#views) if (view.number > session.keptAt) view.keep(session)
      session.keptAt = this.#captures
    }
    if (session.hashed) {
      this.#unhash(session)
      this.#unhashed.add(session)
    }
  }

  #unhash(session: Linked): void {
    if (!session.hashed) return
    session.hashed = false
    this.#sumA = (this.#sumA - session.hashA) | 0
    this.#sumB = (this.#sumB - session.hashB) | 0
  }

  #moveToEnd(session: Linked): void {
    const { newer, older } = session
    if (newer === null) return
    newer.older = older
    if (older === null) this.#oldest = newer
    else older.newer = newer
    session.older = this.#newest
    session.newer = null
    if (this.#newest !== null) this.#newest.newer = session
    this.#newest = session
  }
}

/** The time and position of an arriving request. */
export interface SessionActivity {
  readonly time: number
  readonly ordinal: number
  readonly ackedThrough: number
  readonly user: Sender
}

const SESSION_SEED = 0x61
const ANSWER_SEED = 0x62
const OWNED_SEED = 0x63
const USER_SEED = 0x64
const MEMBER_SEED = 0x65

/** Hashes a session. Its responses are added as a sum, as their order does not matter. */
function hashSession(hasher: Hasher, session: Session): Hasher {
  let a = 0
  let b = 0
  for (const [seq, answer] of session.answers) {
    hasher.begin(ANSWER_SEED).number(seq).bytes(answer).finish()
    a = (a + hasher.a) | 0
    b = (b + hasher.b) | 0
  }
  const { owner, user } = session
  if (owner !== undefined) hasher.begin(OWNED_SEED).bytes(owner.principal).number(owner.nonce)
  else if (user === null) hasher.begin(SESSION_SEED)
  else if (user === undefined) hasher.begin(MEMBER_SEED)
  else hasher.begin(USER_SEED).bytes(utf8Encode(user))
  return hasher
    .number(session.id)
    .number(session.lastTime)
    .number(session.lastOrdinal)
    .number(session.ackedThrough)
    .number(session.answers.size)
    .pair(a, b)
    .finish()
}

/** Sessions by the client's key and the nonce that each was opened with. */
class Owners {
  /** Maps a client key in hex to its session ids by nonce. */
  readonly #byPrincipal = new Map<string, Map<number, number>>()

  find({ principal, nonce }: SessionOwner): number | null {
    return this.#byPrincipal.get(toHex(principal))?.get(nonce) ?? null
  }

  sessionsOf(principal: Uint8Array): number[] {
    return [...(this.#byPrincipal.get(toHex(principal))?.values() ?? [])]
  }

  add({ principal, nonce }: SessionOwner, session: number): void {
    const key = toHex(principal)
    const own = this.#byPrincipal.get(key)
    if (own === undefined) this.#byPrincipal.set(key, new Map([[nonce, session]]))
    else own.set(nonce, session)
  }

  remove({ principal, nonce }: SessionOwner, session: number): void {
    const key = toHex(principal)
    const own = this.#byPrincipal.get(key)
    if (own?.get(nonce) !== session) return
    own.delete(nonce)
    if (own.size === 0) this.#byPrincipal.delete(key)
  }
}
