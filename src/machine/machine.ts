/**
 * The replicated machine: a state machine with client sessions, so that each request is executed
 * once, however often it is ordered. It applies entries in log order and is identical on all nodes.
 */

import { assert } from '../base/assert.js'
import { EMPTY, equalBytes } from '../base/bytes.js'
import { finish, type Steps } from '../base/steps.js'
import { utf8Encode } from '../base/utf8.js'
import { principalOf, type RequestIdentity } from '../consensus/auth.js'
import type { Entry, Request, Voters } from '../consensus/contract.js'
import { type Features, NO_FEATURES } from '../consensus/features.js'
import type { Index } from '../consensus/ids.js'
import { voteIn } from '../consensus/maintenance-vote.js'
import { decodeRaiseCommand, type RaiseCommand } from '../consensus/raise-command.js'
import { encodeAnswer, encodeOk, encodeOkInSteps, NO_ANSWER } from './answers.js'
import { ClusterState } from './cluster-state.js'
import { Hasher } from './hash.js'
import { identityOf } from './identity.js'
import { isCustom } from './isolated.js'
import { MACHINE_LIMITS, type MachineLimits } from './limits.js'
import type { StoredPages } from './pages/files.js'
import type { RaiseState } from './raise.js'
import { type Sender, type Session, Sessions } from './sessions.js'
import { readSnapshot, type SnapshotPosition, writeSnapshot } from './snapshot.js'
import {
  type ApplyContext,
  type Checkpoint,
  demand,
  type MachineIdentity,
  type MachineSteps,
  pagesOf,
  type QueryMeter,
  type StateMachine,
  stepsOf,
} from './state-machine.js'
import type { Tally } from './tally.js'

/** Responses without a body, encoded once. Never modified. */
const EXPIRED = encodeAnswer({ type: 'SessionExpired' })
const OVERLOADED = encodeAnswer({ type: 'Overloaded' })
const DONE = encodeOk(EMPTY)
/** The response to a read for which the state machine threw. It is invalid on purpose. */
const UNANSWERED = Uint8Array.of(0)
const FULL_SEED = 0x71

export class SessionMachine {
  readonly identity: MachineIdentity
  /** Whether an application wrote the state machine. */
  readonly isCustom: boolean
  /**
   * Returns the hash that a snapshot of a custom machine records, or null to omit it. Only a Raft
   * member may replace this function, because PBFT replicas must write identical snapshots.
   */
  hashForSnapshot = (): string | null => this.hash()
  /**
   * Lets the host execute reads from the log, and finish them while later entries are applied.
   * Returns the response or NO_ANSWER. If null, each read finishes within its entry.
   */
  executeRead: ((request: Request) => Uint8Array) | null = null
  /**
   * Lets the host observe each command that is executed, or that is displaced: rejected because the
   * responses to earlier ones have filled its entry.
   */
  onCommand: ((request: Request, isDisplaced: boolean) => void) | null = null
  readonly #inner: StateMachine
  readonly #steps: MachineSteps
  readonly #hasher = new Hasher()
  readonly #limits: MachineLimits
  readonly #cluster: ClusterState
  #sessions: Sessions
  #appliedIndex: Index = 0
  #time = 0
  #ordinal = 0
  #executedHere = 0
  /** Bytes of the responses to reads in the current entry. */
  #readBytes = 0
  #commandBytes = 0
  #isBetweenEntries = true
  #mismatchedSnapshot: Index | null = null

  /** `features` are enabled from the first log entry on. */
  constructor(
    inner: StateMachine,
    limits: MachineLimits = MACHINE_LIMITS,
    features: Features = NO_FEATURES,
  ) {
    this.#inner = inner
    this.identity = identityOf(inner)
    this.isCustom = isCustom(inner)
    this.#steps = stepsOf(inner)
    this.#cluster = new ClusterState(this.#steps, this.identity.version, features)
    this.#limits = limits
    this.#sessions = new Sessions(limits)
  }

  get appliedIndex(): Index {
    return this.#appliedIndex
  }

  /** False while an entry is partly applied. The state must not be read then. */
  get isBetweenEntries(): boolean {
    return this.#isBetweenEntries
  }

  /** The index of the last restored snapshot if its state hash was not reproduced, or null. */
  get mismatchedSnapshot(): Index | null {
    return this.#mismatchedSnapshot
  }

  /** Agreed time of the newest entry (ms). It never decreases. */
  get time(): number {
    return this.#time
  }

  /** Number of requests applied so far. A revision raise increases it too. */
  get ordinal(): number {
    return this.#ordinal
  }

  /** Like `ordinal`, but without the requests of restored snapshots. It is not replicated. */
  get executedHere(): number {
    return this.#executedHere
  }

  /** The cluster features enabled so far. The object is replaced only when they change. */
  get features(): Features {
    return this.#cluster.features
  }

  /** The version of the state machine for the next entry. */
  get version(): number {
    return this.#cluster.version
  }

  /** The maintenance votes of PBFT's replicas. */
  get tally(): Tally {
    return this.#cluster.tally
  }

  /** The number of the next signed admin change. Undefined without the feature `governance`. */
  get nextChangeNumber(): number | undefined {
    return this.#cluster.nextChangeNumber
  }

  get raise(): RaiseState {
    return this.#cluster.raise
  }

  /** The number that a pending raise must exceed. */
  get highestNumber(): number {
    return this.#cluster.highestNumber
  }

  get hasPages(): boolean {
    return pagesOf(this.#inner) !== null
  }

  get sessionCount(): number {
    return this.#sessions.size
  }

  /**
   * Applies the next entry and returns one encoded response per request. An entry is never applied
   * twice: a repeated one returns the stored responses, or empty bytes where none is stored.
   */
  applyEntry(entry: Entry): Uint8Array[] {
    return finish(this.applyInSteps(entry))
  }

  /** Like `applyEntry`, in steps. Between steps the state is mid-entry (`isBetweenEntries`). */
  *applyInSteps(entry: Entry): Steps<Uint8Array[]> {
    if (entry.index <= this.#appliedIndex)
      return entry.requests.map((request) => this.storedAnswer(request) ?? EMPTY)
    assert(entry.index === this.#appliedIndex + 1, 'entries applied out of order')
    this.#isBetweenEntries = false
    // A null batch has no time of its own, and a custom machine is restored with its backup's.
    const hasNewTime = entry.time > this.#time
    this.#time = Math.max(this.#time, entry.time)
    this.#sessions.expire(this.#time)
    this.#sessions.isFair = this.#cluster.features.has('userSessions')
    const context = {
      index: entry.index,
      time: this.#time,
      features: this.#cluster.features,
      version: this.#cluster.version,
    }
    if (this.raise.pending?.clock === 'AgreedTime' && hasNewTime)
      this.#raiseTo(entry.time * 1_000, entry.index)
    // Expire nothing before the raise, because that would create a revision.
    const advancing = this.raise.pending === null ? this.#steps.advanceInSteps(context) : null
    if (advancing !== null) yield* advancing
    this.#readBytes = 0
    this.#commandBytes = 0
    const answers: Uint8Array[] = []
    for (const request of entry.requests) {
      // A custom command is a single step, and an entry may contain hundreds of them.
      if (this.isCustom && answers.length > 0) yield
      const vote = voteIn(request)
      const answer =
        vote === null
          ? this.#applyRequest(request, context, entry.voters)
          : this.#cluster.countVote(vote, principalOf(request.auth), entry.voters, context)
      answers.push(ArrayBuffer.isView(answer) ? answer : yield* answer)
    }
    if (!context.features.has('oldestCommands') && this.features.has('oldestCommands'))
      this.#sessions.endBlocked()
    this.#appliedIndex = entry.index
    this.#isBetweenEntries = true
    return answers
  }

  /** Throws what the state machine's `check` throws. */
  check(command: Uint8Array, version: number): void {
    if (typeof this.#inner.check === 'function') this.#inner.check(command, { version })
  }

  /** Runs a query. If clients sign, `signer` has the key whose permissions apply. */
  query(query: Uint8Array, signer: Pick<ApplyContext, 'principal'> = {}): Uint8Array {
    const result = this.queryInSteps(query, signer)
    return ArrayBuffer.isView(result) ? result : finish(result)
  }

  /** Runs a query, and returns steps if it takes long. Entries may be applied between steps. */
  queryInSteps(
    query: Uint8Array,
    signer: Pick<ApplyContext, 'principal'> = {},
    meter?: QueryMeter,
  ): Uint8Array | Steps<Uint8Array> {
    return this.#steps.queryInSteps(query, signer, meter)
  }

  /**
   * Returns the stored response to an executed, unacknowledged request, or null. It never returns
   * another client's response.
   */
  storedAnswer(request: RequestIdentity): Uint8Array | null {
    if (!this.mayUse(request)) return null
    return this.#sessions.get(request.session)?.answers.get(request.seq) ?? null
  }

  /**
   * Whether the responses to later seqs fill the session of an unexecuted request. Only an
   * acknowledgement that includes its seq frees them, so no copy of it can ever be executed.
   */
  isBlocked(request: RequestIdentity): boolean {
    const { seq } = request
    const session = this.mayUse(request) ? this.#sessions.get(request.session) : null
    if (session === null || seq <= session.ackedThrough) return false
    if (session.answers.get(seq) !== undefined || servesOldest(session, this.features)) return false
    return this.#sessions.isFilledAfter(session, seq)
  }

  /** Whether the session belongs to the sender. */
  mayUse({ session: id, auth, user }: Pick<Request, 'session' | 'auth' | 'user'>): boolean {
    const session = this.#sessions.get(id)
    if (session === null) return false
    if (session.user !== user && !mayTakeOver(session.user, user)) return false
    return equalBytes(session.owner?.principal ?? EMPTY, principalOf(auth))
  }

  /**
   * Returns the agreed time (ms) of the state machine's next expiry. Session timeouts do not count:
   * idle sessions expire whenever the next entry is applied.
   */
  nextDeadline(): number | null {
    const { pending } = this.raise
    if (pending !== null) return pending.clock === 'AgreedTime' ? this.#time : null
    return this.#inner.nextDeadline?.() ?? null
  }

  /** Hash of the state machine's data. Reads do not change it. */
  hash(): string {
    return this.#inner.hash()
  }

  /**
   * Hash of everything that affects later results: data, sessions with their responses, time and
   * ordinal.
   */
  fullHash(): string {
    const { a, b } = this.#sessions.hash()
    const outer = this.#hasher.begin(FULL_SEED).pair(a, b).number(this.#sessions.size)
    outer.number(this.#time).number(this.#ordinal)
    this.#cluster.addTo(outer)
    return `${this.#inner.hash()}:${outer.finish().hex()}`
  }

  /**
   * Returns the state as of this call in chunks of at most 256 KiB. Iterate to the end or call
   * `return`. Each chunk is valid until the next one is pulled.
   */
  snapshot(): IterableIterator<Uint8Array> {
    return this.#around(
      pagesOf(this.#inner)?.snapshot(this.#cluster.features) ?? this.#inner.snapshot(),
    )
  }

  /**
   * Starts an incremental snapshot, whose pages are stored separately. Returns null if the state
   * machine has no pages, or the feature `checkpoints` is off. `unreadable` has the digests of page
   * files that must be rewritten.
   */
  checkpoint(unreadable: ReadonlySet<string>): Checkpoint<IterableIterator<Uint8Array>> | null {
    const paged = pagesOf(this.#inner)
    if (paged === null || !this.#cluster.features.has('checkpoints')) return null
    const { pages, chunks } = paged.checkpointPages(unreadable)
    return { pages, chunks: this.#around(chunks) }
  }

  #around(inner: Iterable<Uint8Array>): IterableIterator<Uint8Array> {
    const hash =
      this.isCustom && this.#cluster.features.has('snapshotHashes') ? this.hashForSnapshot() : null
    const view = this.#sessions.capture()
    const sessions = this.#sessions
    const place: SnapshotPosition = {
      appliedIndex: this.#appliedIndex,
      time: this.#time,
      ordinal: this.#ordinal,
      ...this.#cluster.capture(),
      stateHash: hash === null ? null : shortHash(hash),
    }
    return writeSnapshot(place, { view, inner, onClose: () => sessions.close(view) }, this.#limits)
  }

  /**
   * Replaces the state by a snapshot, whose bytes may come in chunks of any size. Throws
   * SnapshotError and changes nothing if they are not a complete snapshot.
   */
  restore(chunks: Iterable<Uint8Array>): void {
    finish(this.restoreInSteps(chunks))
  }

  /** Restores in steps, between which no entry may be applied. `stored` has checkpoint pages. */
  *restoreInSteps(chunks: Iterable<Uint8Array>, stored?: StoredPages): Steps<void> {
    const restore = (inner: Iterable<Uint8Array>): Steps<void> => {
      if (stored === undefined) return this.#steps.restoreInSteps(inner)
      const paged = pagesOf(this.#inner)
      demand(paged !== null, 'a checkpoint of the key-value store, which is another state machine')
      return paged.restorePages(inner, stored)
    }
    const { place, sessions } = yield* readSnapshot(
      chunks,
      restore,
      this.#limits,
      this.identity.version,
    )
    this.#sessions = sessions
    this.#appliedIndex = place.appliedIndex
    this.#time = place.time
    this.#ordinal = place.ordinal
    this.#cluster.restore(place)
    this.#mismatchedSnapshot = this.#differsFrom(place.stateHash ?? null)
      ? place.appliedIndex
      : null
  }

  #differsFrom(savedHash: string | null): boolean {
    // Newer code may hash the same state differently.
    if (savedHash === null || this.#cluster.version !== this.identity.version) return false
    try {
      return shortHash(this.hash()) !== savedHash
    } catch {
      // `hash` worked on the saved state, so report a mismatch. Throwing would stop a Raft member.
      return true
    }
  }

  #applyRequest(
    request: Request,
    context: { index: Index; time: number; features: Features },
    voters: Voters | undefined,
  ): Uint8Array | Steps<Uint8Array> {
    if (this.raise.pending !== null && request.enables !== true) return OVERLOADED
    // Reads are executed in order and leave no trace in the state. A retried read runs again.
    if (request.readOnly === true) {
      const isEntryFull = this.#readBytes >= this.#limits.entryAnswerBytesMax
      if (this.executeRead === null || !this.#cluster.features.has('concurrentReads'))
        return isEntryFull ? OVERLOADED : this.#read(request)
      // Replicas skip different reads, so send no reply at the limit instead of Overloaded.
      return isEntryFull ? NO_ANSWER : this.#readWith(this.executeRead, request)
    }
    const ordinal = ++this.#ordinal
    this.#executedHere++
    const time = this.#time
    const { seq, ackedThrough } = request
    if (request.enables === true) {
      const raise = decodeRaiseCommand(request.command)
      if (raise === null) return this.#cluster.execute(request, voters)
      return this.#executeRaise(raise, context.index)
    }
    if (request.session === 0) return this.#openSession(request, ordinal)
    // Check the owner, or anybody could guess a session id, use its seqs, and read its responses.
    if (!this.mayUse(request)) return EXPIRED
    const user = this.#senderOf(request)
    const session = this.#sessions.touch(request.session, { time, ordinal, ackedThrough, user })
    if (session === null || seq <= session.ackedThrough) return EXPIRED
    const stored = session.answers.get(seq)
    if (stored !== undefined) return stored
    const { sessionAnswersMax, sessionAnswerBytesMax, entryAnswerBytesMax } = this.#limits
    if (session.answers.size >= sessionAnswersMax) return OVERLOADED
    const isExempt = seq === session.ackedThrough + 1 && servesOldest(session, context.features)
    if (session.answerBytes >= sessionAnswerBytesMax && !isExempt) return OVERLOADED
    const isDisplaced = this.#commandBytes >= entryAnswerBytesMax
    this.onCommand?.(request, isDisplaced)
    if (isDisplaced) return OVERLOADED
    const principal = principalOf(request.auth)
    const signed = principal.length === 0 ? context : { ...context, principal }
    const result = this.#steps.applyInSteps(request.command, signed)
    if (!ArrayBuffer.isView(result)) return this.#keepLater(session.id, seq, result)
    return this.#keep(session.id, seq, encodeOk(result))
  }

  #executeRaise(command: RaiseCommand, index: Index): Uint8Array {
    if (command.type === 'RequireRaise') this.#cluster.requireRaise()
    else this.#raiseTo(command.clockUs, index)
    return DONE
  }

  /** Also raises the session ids, or a client of a lost session could share one with a new client. */
  #raiseTo(clockUs: number, index: Index): void {
    this.#cluster.raiseTo(clockUs, index)
    this.#ordinal = Math.max(this.#ordinal, this.raise.raisedTo)
  }

  *#keepLater(session: number, seq: number, steps: Steps<Uint8Array>): Steps<Uint8Array> {
    const answer = this.#keep(session, seq, yield* encodeOkInSteps(yield* steps))
    // End the sessions of a deleted or added user. For an added user, they come from late requests
    // of a deleted user of the same name.
    const user = this.#steps.takeChangedUser?.() ?? null
    if (user !== null && this.#sessions.isFair) this.#sessions.endAllOf(user)
    return answer
  }

  #keep(session: number, seq: number, answer: Uint8Array): Uint8Array {
    this.#commandBytes += answer.length
    this.#sessions.store(session, seq, answer)
    return answer
  }

  /**
   * Executes a read and catches its exceptions. Otherwise a single query in the log could stop
   * every replica, and again at each restart.
   */
  *#read({ command, auth }: Request): Steps<Uint8Array> {
    let answer: Uint8Array = UNANSWERED
    try {
      const principal = principalOf(auth)
      const result = this.queryInSteps(command, principal.length === 0 ? {} : { principal })
      answer = yield* encodeOkInSteps(ArrayBuffer.isView(result) ? result : yield* result)
    } catch {}
    this.#readBytes += answer.length
    return answer
  }

  #readWith(execute: (request: Request) => Uint8Array, request: Request): Uint8Array {
    let answer: Uint8Array = UNANSWERED
    try {
      answer = execute(request)
    } catch {}
    this.#readBytes += answer.length
    return answer
  }

  /**
   * Opens a session. For a client that signs, one nonce gives one session, however often the
   * request is ordered. So a replica that repeats old requests cannot displace the client's
   * sessions.
   */
  #openSession(request: Request, ordinal: number): Uint8Array {
    const principal = principalOf(request.auth)
    if (principal.length === 0) {
      this.#sessions.open(ordinal, this.#time, this.#senderOf(request))
      return encodeAnswer({ type: 'SessionOpened', session: ordinal })
    }
    const owner = { principal: new Uint8Array(principal), nonce: request.seq }
    const known = this.#sessions.openedBy(owner)
    if (known === null) this.#sessions.open(ordinal, this.#time, null, owner)
    return encodeAnswer({ type: 'SessionOpened', session: known?.id ?? ordinal })
  }

  /** Returns the user to record in the session, or null before the feature `senders`. */
  #senderOf({ auth, user }: Request): Sender {
    return auth === undefined && this.#cluster.features.has('senders') ? user : null
  }
}

/**
 * Whether a full session still executes its oldest command, before which no later response can be
 * acknowledged. A Raft client takes a new seq instead, but a PBFT client cannot trust one replica's
 * word that the old seq is blocked.
 */
function servesOldest({ owner }: Session, features: Features): boolean {
  return owner !== undefined && features.has('oldestCommands')
}

/** Rehashes to a fixed length, because a custom machine's hash may be its whole state as text. */
function shortHash(hash: string): string {
  const bytes = utf8Encode(String(hash))
  return new Hasher().begin(0).bytes(bytes).finish().hex()
}

/**
 * Whether a session may pass to another sender. Clients keep their sessions when the feature
 * `senders` or authentication is enabled. The first sender to use the session then owns it.
 */
function mayTakeOver(from: Sender, to: string | undefined): boolean {
  // A session without a sender may belong to a member, whose responses a named user may not read.
  if (from === null) return to === undefined || to === ''
  return from === '' && to !== undefined
}
