/** The replicated key-value store with etcd's rules, as a state machine. */

import { latin1Decode } from '../../base/latin1.js'
import { finish, type Steps } from '../../base/steps.js'
import type { UnsignedAdminChange } from '../../consensus/admin-change.js'
import type { Features } from '../../consensus/features.js'
import type { TokenListener } from '../auth/auth-commands.js'
import type { AuthStore } from '../auth/auth-store.js'
import { type Call, type Caller, callerOfKey, decodeCall } from '../auth/caller.js'
import { AUTH_ERRORS } from '../auth/errors.js'
import { permit, permitRange } from '../auth/permit.js'
import { isAuthQuery } from '../auth/requests.js'
import { STORE } from '../identity.js'
import type { StoredPages } from '../pages/files.js'
import type {
  ApplyContext,
  Checkpoint,
  MachineIdentity,
  MachineSteps,
  MaintenanceDecision,
  PagedMachine,
  QueryMeter,
  StateMachine,
} from '../state-machine.js'
import { runAdminCommands } from './admin-commands.js'
import { isAlarmQuery } from './alarm-commands.js'
import { ALARMS_MAX, type Alarm, VOTED_ALARM } from './alarms.js'
import { type BackupRequest, isBackupCommand, runBackup } from './backup-command.js'
import { readableChanges } from './changes.js'
import { CheckedCommands } from './checked-commands.js'
import { COMMAND_BYTES_MAX, type Command, CommandTag, decodeCommand } from './commands.js'
import { Counts } from './counts.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { FrozenStore } from './frozen.js'
import { expireLeases } from './lease-commands.js'
import type { Leases } from './leases.js'
import { KV_LIMITS, type KvLimits } from './limits.js'
import { plainPutsOf, runPlainPuts } from './plain-puts.js'
import { PutFields } from './put-fields.js'
import { type PartRequest, type RangePart, readPart } from './range-part.js'
import { encodeError, encodePutReply } from './replies.js'
import { restoreStore } from './restore.js'
import { RevisionReader } from './revision-reader.js'
import { type RunContext, runCommand, runRewindably } from './run-command.js'
import { checkpointOf, SnapshotView } from './snapshot.js'
import { type ChangedKeys, type KeyRange, Store } from './store.js'
import type { StoreSpace } from './store-space.js'
import { isReadOnly } from './txn.js'
import { checkCommand } from './validate.js'
import type { Bounds, Version, Versions } from './version.js'

export interface StoreListener {
  /** Called after new revisions. `keys`: the changed keys, if known; valid only during the call. */
  changed(keys?: ChangedKeys | null): void
  /** Called before a compaction: the last chance to read below this revision. */
  compacting?(revision: number): void
  /** Called when there is garbage to collect. */
  compacted?(): void
  restored(): void
}

/** Observes changes that the key history omits, such as users. It must not modify the store. */
export interface StoreFollower {
  /** Called on registration, and whenever a snapshot replaces the store. */
  begins(store: Store): void
  /** Called after each command that may have changed users or roles. */
  commanded(): void
  /** Called after the entry at `index` has raised the revision `from`. */
  raised(from: number, index: number): void
}

/** The read-only view of users and roles that code outside the machine gets. */
type AuthView = Pick<
  AuthStore,
  'enabled' | 'revision' | 'untouched' | 'user' | 'rightsOf' | 'actsAs' | 'capture'
>

function viewOf(current: () => AuthStore): AuthView {
  return {
    get enabled() {
      return current().enabled
    },
    get revision() {
      return current().revision
    },
    get untouched() {
      return current().untouched
    },
    user: (name) => current().user(name),
    rightsOf: (name) => current().rightsOf(name),
    actsAs: (name, role) => current().actsAs(name, role),
    capture: () => current().capture(),
  }
}
/** The state's hash is recorded once every this many log entries. */
const HASH_ENTRIES = 1_024
const HASHES_MAX = 8

export class KvMachine implements StateMachine, MachineSteps, PagedMachine {
  readonly identity: MachineIdentity = STORE
  /** Caches the last decoded Txn. It is not part of the replicated state. */
  readonly checked: CheckedCommands = new CheckedCommands()
  #store: Store
  #restores = 0
  readonly #newVersions: (() => Versions) | undefined
  readonly #put = new PutFields()
  #listener: StoreListener | null = null
  #follower: StoreFollower | null = null
  #tokens: TokenListener | null = null
  #backups: ((order: BackupRequest) => void) | null = null
  #changedUser: string | null = null
  /** Agreed time of the last entry (ms). */
  #time = 0
  /** Open snapshots, oldest first. */
  #views: SnapshotView[] = []
  #recentHashes: readonly { readonly index: number; readonly hash: string }[] = []
  #raiseHashes: { readonly before: string; readonly after: string } | null = null

  /** Users and roles. This object stays the same when a snapshot is restored. */
  readonly auth: AuthView

  /** `newVersions` replaces the paged implementation, so that tests can compare the two. */
  constructor(limits: KvLimits = KV_LIMITS, newVersions?: () => Versions) {
    this.#newVersions = newVersions
    this.#store = new Store(new Counts(), limits, newVersions?.())
    this.auth = viewOf(() => this.#store.auth)
  }

  /** Revision of the last change; 1 if nothing was ever written. */
  get revision(): number {
    return this.#store.revision
  }

  /** Reads below this revision are rejected. It is -1 before the first compaction. */
  get compactRevision(): number {
    return this.#store.compactRevision
  }

  /** The number of change events in memory, including compacted ones not yet collected. */
  get eventsHeld(): number {
    return this.#store.versions.eventsHeld
  }

  /** Number of keys that exist now. */
  get keys(): number {
    return this.#store.versions.existing
  }

  /** Bytes that all versions take in their pages, including garbage. */
  get bytesHeld(): number {
    return this.#store.versions.bytesHeld
  }

  /** `bytesHeld` without the deletions that only a watch from the compact revision can see. */
  get bytesInUse(): number {
    return Math.max(0, this.bytesHeld - this.#store.space.keptDeletionBytes)
  }

  /** The store's space accounting. A snapshot restore replaces this object. */
  get space(): StoreSpace {
    return this.#store.space
  }

  /** Whether `collect` has work. */
  get collectable(): boolean {
    return this.#store.versions.collectable
  }

  /** Whether a reader keeps garbage from being collected. */
  get isHeldBack(): boolean {
    return this.#store.isHeldBack
  }

  /** Number of readers that pin a revision. */
  get pins(): number {
    return this.#store.pins
  }

  /** Counters since the start of the process. */
  get counts(): Readonly<Counts> {
    return this.#store.counts
  }

  /** Active alarms, by type and member. */
  get alarms(): readonly Alarm[] {
    return this.#store.alarms.list()
  }

  /** Returns a lease's remaining time as of the last entry, or 0 if it does not exist. */
  leaseLeftMs(id: string): number {
    return Math.max(0, (this.#store.leases.get(id)?.deadline ?? 0) - this.#time)
  }

  /** A read-only view of the leases. */
  get leases(): Pick<Leases, 'size' | 'all'> {
    return this.#store.leases
  }

  /** Enables authentication with this hex key as a root user. Call before the first entry. */
  installRoot(name: string): void {
    this.#store.auth.installRoot(name)
  }

  /** Enables authentication without a root user. Call before the first entry. */
  enableWithoutRoot(): void {
    this.#store.auth.enableWithoutRoot()
  }

  administer(change: UnsignedAdminChange): string | null {
    const failure = runAdminCommands(this.#store, change)
    this.#follower?.commanded()
    return failure
  }

  /** Returns why the caller may not send the command now, or null. */
  permit(caller: Caller | null, command: Command): KvError | null {
    return permit(this.#store, caller, command)
  }

  /** Whether the client with this key may finish an upgrade now. */
  mayUpgrade(principal: Uint8Array): boolean {
    const { auth } = this.#store
    return !auth.enabled || auth.user(callerOfKey(principal, auth.revision).name) !== null
  }

  /** Returns why the caller may not watch the keys of a range now, or null. */
  permitWatch(caller: Caller | null, range: KeyRange): KvError | null {
    return permitRange(this.#store, caller, 'read', range)
  }

  /** Returns a 32-bit hash of all versions readable from the compact revision to `revision`. */
  hashAt(revision: number): number {
    return this.#store.hashAt(revision)
  }

  /** Sets the only listener, which is called after each change. */
  listen(listener: StoreListener): void {
    this.#listener = listener
  }

  /** Sets the only `StoreFollower`, and passes it the current store. */
  follow(follower: StoreFollower): void {
    this.#follower = follower
    follower.begins(this.#store)
  }

  /** Sets the only listener for logins, which are not part of the replicated state. */
  listenTokens(listener: TokenListener): void {
    this.#tokens = listener
  }

  /** Sets the only listener for applied backup commands. The listener may `freeze` the store. */
  listenBackups(listener: (order: BackupRequest) => void): void {
    this.#backups = listener
  }

  takeChangedUser(): string | null {
    const name = this.#changedUser
    this.#changedUser = null
    return name
  }

  advance(context: ApplyContext): void {
    const steps = this.advanceInSteps(context)
    if (steps !== null) finish(steps)
  }

  /** Expires leases that are due. If there are many, the next entry continues. */
  advanceInSteps(context: ApplyContext): Steps<void> | null {
    const { index, time } = context
    // Record the previous index's hash now, before this entry changes the state.
    if (index % HASH_ENTRIES === 1) this.#noteHash(index - 1)
    this.#time = time
    const { first } = this.#store.leases
    return first === null || first.deadline > time ? null : this.#expire(context)
  }

  *#expire(context: ApplyContext): Steps<void> {
    const before = this.#store.revision
    yield* expireLeases(this.#store, context)
    if (this.#store.revision !== before) this.#listener?.changed()
  }

  apply(bytes: Uint8Array, context: ApplyContext): Uint8Array {
    const result = this.applyInSteps(bytes, context)
    return result instanceof Uint8Array ? result : finish(result)
  }

  applyInSteps(bytes: Uint8Array, context: ApplyContext): Uint8Array | Steps<Uint8Array> {
    if (!isReadable(bytes, context.features)) return encodeError(unknownTo(bytes))
    const before = this.#store.revision
    const call = this.#callOf(bytes, context)
    if (isBackupCommand(bytes)) return runBackup(this.#store, call, context, this.#backups)
    const result = this.#applyPlainPut(call)
    if (result === null) return this.#applyInSteps(call, context)
    this.#applied(before)
    return result
  }

  get hasVotedAlarm(): boolean {
    return this.#store.alarms.has(VOTED_ALARM)
  }

  maintain(
    { isFull, compactRevision, snapshotAfter }: MaintenanceDecision,
    context: ApplyContext,
  ): void {
    const store = this.#store
    if (!isFull) store.alarms.remove(VOTED_ALARM)
    else if (store.alarms.size < ALARMS_MAX) store.alarms.add(VOTED_ALARM)
    const request = { revision: compactRevision, physical: false }
    const compact = { type: 'Compact', request } as const
    if (compactRevision > 0 && store.alarms.refusal(compact) === null)
      finish(runCommand(store, compact, this.#runContext(null, context, null)))
    // Request one snapshot per compaction at most: a faulty replica could raise the vote in steps.
    if (snapshotAfter > Math.max(0, store.space.snapshotAsked?.compactRevision ?? 0))
      store.space.snapshotAsked = { index: context.index, compactRevision: store.compactRevision }
  }

  raiseRevision(revision: number, index: number): void {
    const store = this.#store
    const [from, before] = [store.revision, store.hash()]
    this.#listener?.compacting?.(revision)
    store.revision = revision
    store.compact(revision)
    this.#raiseHashes = { before, after: store.hash() }
    this.#follower?.raised(from, index)
    this.#listener?.compacted?.()
    this.#listener?.changed()
  }

  #applied(revisionBefore: number): void {
    const store = this.#store
    store.collect(store.limits.collectPerCommand)
    const keys = store.takeKeys()
    if (store.revision !== revisionBefore) this.#listener?.changed(keys)
  }

  query(query: Uint8Array, signer: Pick<ApplyContext, 'principal'> = {}): Uint8Array {
    const result = this.queryInSteps(query, signer)
    return result instanceof Uint8Array ? result : finish(result)
  }

  /**
   * Runs a read-only command: Range, a read-only Txn, LeaseLeases, an Alarm listing, Changes, or a
   * query of users and roles.
   */
  queryInSteps(
    query: Uint8Array,
    signer: Pick<ApplyContext, 'principal'> = {},
    meter?: QueryMeter,
  ): Uint8Array | Steps<Uint8Array> {
    const steps = this.#query(query, signer, meter)
    const first = steps.next()
    if (first.done === true) return first.value
    const store = this.#store
    const { compactRevision } = store
    store.pin(compactRevision)
    const rest = this.#unpinned(steps, () => store.unpin(compactRevision))
    // Start the generator. Otherwise `return()` would skip its `finally` and leak the pin.
    rest.next()
    return rest
  }

  *#unpinned(steps: Steps<Uint8Array>, unpin: () => void): Steps<Uint8Array> {
    try {
      yield
      return yield* steps
    } finally {
      unpin()
      if (this.#store.versions.collectable) this.#listener?.compacted?.()
    }
  }

  *#query(
    query: Uint8Array,
    signer: Pick<ApplyContext, 'principal'>,
    meter: QueryMeter | undefined,
  ): Steps<Uint8Array> {
    const { caller, command: bytes } = this.#callOf(query, signer)
    const command = decodeCommand(bytes)
    const error = checkCommand(command)
    if (error !== null) return encodeError(error)
    const isQuery =
      command.type === 'Range' ||
      command.type === 'LeaseLeases' ||
      command.type === 'Changes' ||
      (command.type === 'Alarm' && isAlarmQuery(command.request)) ||
      (command.type === 'Auth' && isAuthQuery(command.request)) ||
      (command.type === 'Txn' && isReadOnly(command.request))
    if (!isQuery) return encodeError(KV_ERRORS.notAQuery)
    const store = this.#store
    const refusal = permit(store, caller, command) ?? store.alarms.refusal(command)
    if (refusal === AUTH_ERRORS.denied && command.type === 'Changes')
      return readableChanges(store, caller, bytes.subarray(1)) ?? encodeError(refusal)
    if (refusal !== null) return encodeError(refusal)
    const context = { index: 0, time: this.#time, ...signer }
    const run = this.#runContext(caller, context, store.revision)
    if (meter?.keepsRevision === true && (command.type === 'Range' || command.type === 'Txn'))
      return yield* runRewindably(store, command, run, meter)
    return yield* runCommand(store, command, run, meter)
  }

  snapshot(features?: Features): Iterable<Uint8Array> {
    const onClose = (): void => {
      this.#views = this.#views.filter((open) => open !== view)
    }
    const view = new SnapshotView(this.#store, onClose, features)
    this.#views.push(view)
    if (this.#views.length > this.#store.limits.snapshotsMax) this.#views[0]?.supersede()
    return view
  }

  checkpointPages(unreadable: ReadonlySet<string>): Checkpoint {
    return checkpointOf(this.#store, unreadable)
  }

  /** Returns a read-only view of the store as of now. Garbage is kept until the view is closed. */
  freeze(): FrozenStore {
    return new FrozenStore(this.#store)
  }

  restore(chunks: Iterable<Uint8Array>): void {
    finish(this.restoreInSteps(chunks))
  }

  restoreInSteps(chunks: Iterable<Uint8Array>): Steps<void> {
    return this.restorePages(chunks, null)
  }

  /** Set `isPartial` if versions were left out on purpose, to skip the check of the hash. */
  *restorePages(
    chunks: Iterable<Uint8Array>,
    stored: StoredPages | null,
    isPartial = false,
  ): Steps<void> {
    const store = new Store(this.#store.counts, this.#store.limits, this.#newVersions?.())
    yield* restoreStore(store, chunks, stored, isPartial)
    this.#store = store
    this.#restores++
    this.#time = 0
    this.#views = []
    this.#tokens?.loggedOut(null)
    this.#recentHashes = []
    this.#follower?.begins(store)
    this.#listener?.restored()
    if (store.versions.collectable) this.#listener?.compacted?.()
  }

  #noteHash(index: number): void {
    this.#recentHashes = [...this.#recentHashes.slice(1 - HASHES_MAX), { index, hash: this.hash() }]
  }

  /** The state's hashes at recent indexes. Every member uses the same indexes. */
  get recentHashes(): readonly { readonly index: number; readonly hash: string }[] {
    return this.#recentHashes
  }

  hash(): string {
    return this.#store.hash()
  }

  /** Like `hash`, but a raise by this process counts only once something else has changed too. */
  hashIgnoringRaise(): string {
    const hash = this.hash()
    return hash === this.#raiseHashes?.after ? this.#raiseHashes.before : hash
  }

  /** Returns when the next lease expires, or the current agreed time if a lease is overdue. */
  nextDeadline(): number | null {
    const first = this.#store.leases.first
    return first === null ? null : Math.max(first.deadline, this.#time)
  }

  /**
   * Frees the garbage of up to `eventsMax` events. Returns whether there is more. The host calls
   * this while it is idle.
   */
  collect(eventsMax: number): boolean {
    return this.#store.collect(eventsMax)
  }

  /** Sets how many freed bytes stay allocated for new writes. A restore resets the setting. */
  keepFree(bytes: number): void {
    this.space.pages?.keepFree(bytes)
  }

  /** Returns up to `eventsMax` changes from a revision on, oldest first, or null if compacted. */
  eventsSince(revision: number, eventsMax: number): Version[] | null {
    const { versions, compactRevision, revision: newest } = this.#store
    if (revision < compactRevision) return null
    const events: Version[] = []
    // Later events belong to a command that is still being executed.
    const take = (event: Version): boolean => event.mod <= newest && events.push(event) < eventsMax
    if (revision <= newest) versions.changes({ mod: revision, sub: 0 }, take)
    return events
  }

  /** Returns how many changes a revision has. It must not be compacted. */
  changesOf(revision: number): number {
    const { versions } = this.#store
    return versions.changesFrom(revision) - versions.changesFrom(revision + 1)
  }

  /** Returns up to `eventsMax` changes of a revision, without the first `from` ones. */
  partOf(revision: number, from: number, eventsMax: number): Version[] {
    const events: Version[] = []
    const take = (event: Version): boolean =>
      event.mod === revision && events.push(event) < eventsMax
    this.#store.versions.changes({ mod: revision, sub: 0 }, take, from)
    return events
  }

  /**
   * Visits the keys in order, starting at `from`, until `visit` returns false. `version` is null
   * for a deleted key that is not collected yet.
   */
  browse(from: string, visit: (key: string, version: Version | null) => boolean): void {
    this.#store.versions.scan({ low: from, high: null }, this.#store.revision, visit)
  }

  /** Returns how many keys exist now. */
  countKeys(bounds: Bounds): number {
    return this.#store.versions.count(bounds)
  }

  /** Returns the first existing key in the bounds, without scanning the deleted keys before it. */
  firstKey(bounds: Bounds): string | undefined {
    const { versions } = this.#store
    if (versions.count(bounds) === 0) return undefined
    return versions.keyAt?.(versions.count({ low: '', high: bounds.low }))
  }

  /** Returns the first keys of a range. It checks no permissions. */
  readPart(request: PartRequest): RangePart | KvError {
    return readPart(this.#store, request)
  }

  /** Returns a reader of the current revision. It checks no permissions. */
  reader(): RevisionReader {
    const restores = this.#restores
    return new RevisionReader(() => (restores === this.#restores ? this.#store : null))
  }

  /** Returns the first revision, at or after `revision`, that may change a key of the range. */
  quietUntil(range: KeyRange, revision: number): number {
    return this.#store.quietUntil(range, revision)
  }

  /** Determines the caller. For a signed command it is the signing key, never a caller prefix. */
  #callOf(bytes: Uint8Array, { principal }: Pick<ApplyContext, 'principal'>): Call {
    if (principal === undefined) return decodeCall(bytes)
    const { enabled, revision } = this.#store.auth
    return { caller: enabled ? callerOfKey(principal, revision) : null, command: bytes }
  }

  /** The fast path for a plain Put. Returns null for any other command. */
  #applyPlainPut({ caller, command }: Call): Uint8Array | null {
    const put = this.#put
    const store = this.#store
    if (store.alarms.size > 0 || !put.readPlain(command)) return null
    if (store.auth.enabled) {
      const key = latin1Decode(command, put.keyFrom, put.keyTo)
      if (permitRange(store, caller, 'write', { key, end: '' }) !== null) return null
    }
    const key = { bytes: command, from: put.keyFrom, to: put.keyTo }
    store.put(key, { bytes: command, from: put.valueFrom, to: put.valueTo }, '0')
    return encodePutReply(store.commit())
  }

  #runContext(
    caller: Caller | null,
    context: RunContext['context'],
    readAt: number | null,
  ): RunContext {
    return {
      caller,
      context,
      readAt,
      tokens: this.#tokens,
      userChanged: (name) => {
        this.#changedUser = name
      },
      compacting: (revision) => this.#listener?.compacting?.(revision),
      compacted: () => this.#listener?.compacted?.(),
    }
  }

  *#applyInSteps(call: Call, context: ApplyContext): Steps<Uint8Array> {
    const store = this.#store
    const before = store.revision
    const puts = store.alarms.size > 0 || store.auth.enabled ? null : plainPutsOf(call.command)
    store.noteKeys()
    const result = yield* puts === null ? this.#run(call, context) : runPlainPuts(store, puts)
    store.commit()
    this.#follower?.commanded()
    this.#applied(before)
    return result
  }

  *#run({ caller, command: bytes }: Call, context: ApplyContext): Steps<Uint8Array> {
    const command = this.checked.toApply(bytes)
    const error = command.type === 'Refused' ? command.error : permit(this.#store, caller, command)
    const refusal = error ?? this.#store.alarms.refusal(command, context.features)
    if (refusal !== null) return encodeError(refusal)
    return yield* runCommand(this.#store, command, this.#runContext(caller, context, null))
  }
}

/** Whether the enabled features include the command. */
function isReadable(bytes: Uint8Array, features: Features | undefined): boolean {
  return (bytes[0] ?? 0) <= CommandTag.CHANGES || features?.has('users') === true
}

/** Returns the error of a command that is not enabled. Older logs must replay with the same one. */
function unknownTo(bytes: Uint8Array): KvError {
  return bytes.length > COMMAND_BYTES_MAX ? KV_ERRORS.requestTooLarge : KV_ERRORS.unknownCommand
}
