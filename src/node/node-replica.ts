/** The node as its services see it: driver, machine and peers behind one interface. */
import type { Configuration, Request } from '../consensus/contract.js'
import {
  type Features,
  NO_FEATURES,
  READABLE,
  releaseOf,
  unreadable,
} from '../consensus/features.js'
import { addedAt, FIRST_EPOCH, type NodeId } from '../consensus/ids.js'
import type { ChangeOutcome, MemberChange } from '../consensus/member-change.js'
import { quorum } from '../consensus/pbft/quorum.js'
import type { StatusResponse } from '../gen/quorate/v1/quorate.js'
import type { ReadDone, SubmitDone } from '../replica/driver/outcomes.js'
import type { AskOptions } from '../replica/driver/setup.js'
import { Recent } from '../server/dashboard/recent.js'
import type { ServerView } from '../server/http/metrics/server.js'
import type { ServedReplica, TransferRefusal, Way } from '../server/replica.js'
import type { SignedSubmissions } from '../server/signed-submissions.js'
import { entriesBehind, whyBehind } from './health.js'
import { replaceMember, setJoinToken } from './members/changes.js'
import {
  findMember,
  type KnownMember,
  membersIn,
  membersOfFlags,
  replicasAfter,
} from './members/known.js'
import {
  type NodeFacts,
  nodeStatus,
  type PeersView,
  type Running,
  type StoreSize,
} from './node-status.js'
import type { Signing } from './protocol.js'
import { CatchUp, Readiness } from './readiness.js'
import { Senders } from './senders.js'

export class NodeReplica implements ServedReplica {
  readonly name: NodeId
  readonly commandTimeoutMs: number
  readonly commandBytesMax: number
  readonly #facts: NodeFacts
  readonly #peers: PeersView
  readonly recent = new Recent()
  readonly #startedAt: number
  #running: Running | null = null
  hasRun = false
  /** For `status`, while an initial member has not joined. */
  formationWarning: string | null = null
  readonly #counters: (() => Iterable<[string, number]>)[] = []
  /** Why the node does not serve: it is forming, starting or stopping, or its disk has failed. */
  #why = 'the node is starting'
  #ownEndpoint = ''
  #store: () => StoreSize = () => ({ bytes: 0, quotaBytes: null })
  #stopping = false
  readonly readiness = new Readiness()
  /** Returns what the node has to do before it serves its first clients, or null. */
  #toDo: () => string | null = () => null
  readonly #membersAtStart: readonly KnownMember[]
  #members: readonly KnownMember[]
  #configuration: Configuration | null = null
  /** PBFT: the epoch of `#members`. */
  #epoch = FIRST_EPOCH
  /** Peer URLs of the initial members, from the flags. */
  readonly #initialUrls: ReadonlyMap<NodeId, readonly string[]>
  readonly #catchUp = new CatchUp()
  readonly #senders: Senders
  /** Why commands are refused, if the disk is nearly full. */
  #noSpace: string | null = null
  #mayUseReserve: (request: Request) => boolean = () => false

  constructor(facts: NodeFacts, peers: PeersView) {
    this.name = facts.config.name
    this.commandTimeoutMs = facts.config.limits.commandTimeoutMs
    this.commandBytesMax = facts.config.limits.requestBytesMax
    this.#facts = facts
    this.#peers = peers
    this.#startedAt = facts.now()
    this.#senders = new Senders(facts.directory, (features) => this.cannotEnable(features))
    this.#membersAtStart = membersOfFlags(facts.config)
    this.#members = this.#membersAtStart
    this.#initialUrls = new Map(this.#members.map(({ id, peerUrls }) => [id, peerUrls]))
  }

  /** Null while the node starts or stops. */
  get running(): Running | null {
    return this.#running
  }

  serve(running: Running): void {
    this.hasRun = true
    this.#running = running
    this.readiness.begins(this.#facts.now())
  }

  stopServing(why: string): void {
    this.#stopping = true
    this.#running = null
    this.#why = why
    this.readiness.endWaits(null)
  }

  /** Sets the reason why the node does not serve yet. */
  waits(why: string): void {
    this.#why = why
  }

  space(problem: string | null, mayUseReserve: (request: Request) => boolean): void {
    this.#mayUseReserve = mayUseReserve
    this.#noSpace = problem
  }

  /** Sets what the node has to do before it serves its first clients (null: nothing is left). */
  prepares(toDo: () => string | null): void {
    this.#toDo = toDo
  }

  listensAt(endpoint: string): void {
    this.#ownEndpoint = endpoint
  }

  /** Adds a source of counters. */
  counts(read: () => Iterable<[string, number]>): void {
    this.#counters.push(read)
  }

  /** Sets where `status` gets the size of the key-value store from. */
  holds(store: () => StoreSize): void {
    this.#store = store
  }

  get clusterId(): string {
    return this.#facts.clusterId
  }

  /** False once the node stops, or its disk has failed. */
  get healthy(): boolean {
    return !this.#stopping
  }

  unavailable(): string | null {
    return this.#running === null ? this.#why : null
  }

  catchingUp(): string | null {
    if (this.#running === null) return this.#why
    return this.#running.driver.whyNotServing() ?? this.#toDo()
  }

  get signed(): SignedSubmissions | null {
    return this.#facts.signed
  }

  /** Null with Raft, where nothing is signed. */
  get signing(): Signing | null {
    return this.#facts.signing
  }

  /** Returns why the node cannot serve every request now, or null. */
  notReady(): string | null {
    const why = this.catchingUp() ?? this.#noSpace ?? this.cannotOrder() ?? this.behind()
    const advice = this.#facts.advice?.() ?? null
    return why === null || advice === null ? why : `${why}; ${advice}`
  }

  /** Returns why the node is not up to date, or null. */
  behind(): string | null {
    return this.#running === null
      ? this.#why
      : whyBehind(this.#running, this.#facts.config.protocol)
  }

  /** Returns why no request can be ordered now, or null. */
  cannotOrder(): string | null {
    return this.leaderKnown ? this.#cutOff() : 'no leader'
  }

  /** For how long no request could be ordered (ms). 0: one can be now. */
  get leaderlessMs(): number {
    return this.cannotOrder() === null ? 0 : this.readiness.leaderlessMs(this.#facts.now())
  }

  /** A PBFT replica knows the primary of its view even if it reaches no other. */
  #cutOff(): string | null {
    if (this.#facts.config.protocol !== 'pbft') return null
    const { members } = this
    const [count, all] = [members.filter(({ id }) => this.isConnected(id)).length, members.length]
    return count >= quorum(all) ? null : `no quorum: ${count} of ${all} replicas are connected`
  }

  /** Also true during a failover: calls that require a leader wait for it, and watches stay open. */
  get leaderKnown(): boolean {
    return this.progress.leader !== null || this.#running?.driver.coreStatus.isFailingOver === true
  }

  /**
   * Resolves with the leader as soon as it is known, and with null after the timeout, when the node
   * stops, or if too many callers wait already.
   */
  leaderWithin(timeoutMs: number): Promise<NodeId | null> {
    const { leader } = this.progress
    return leader !== null || this.#stopping
      ? Promise.resolve(leader)
      : this.readiness.nextLeader(timeoutMs)
  }

  /**
   * All members in the newest configuration of the log, or in the newest epoch that is known. Those
   * known at the start apply while the log has only ids, as after the first change was truncated,
   * or is older than this member.
   */
  get members(): readonly KnownMember[] {
    const keys = this.#facts.signing?.replicaKeys
    if (keys !== undefined) {
      if (keys.epoch !== this.#epoch) this.#members = replicasAfter(this.#members, keys.changes)
      this.#epoch = keys.epoch
      return this.#members
    }
    const configuration = this.#running?.driver.coreStatus.configuration ?? null
    if (configuration !== null && configuration !== this.#configuration) {
      this.#configuration = configuration
      const isOlder = addedAt(this.name) > Math.max(1, this.configuredAt)
      this.#members = (isOlder ? null : membersIn(configuration)) ?? this.#membersAtStart
    }
    return this.#members
  }

  /**
   * Index of the entry with the current configuration, or of a later snapshot if the entry is only
   * known from there.
   */
  get configuredAt(): number {
    return this.#running?.driver.coreStatus.configuredAt ?? 0
  }

  /** Whether the newest configuration may still be truncated. */
  get isChanging(): boolean {
    return this.configuredAt > (this.#running?.driver.coreStatus.commitIndex ?? 0)
  }

  /** Returns an empty string if the member has not joined yet, and undefined if it is no member. */
  uidOf(id: NodeId): string | undefined {
    const { configuration } = this.#running?.driver.coreStatus ?? {}
    return configuration?.members.find((one) => one.id === id)?.uid
  }

  /** Returns the member that replaces this one, as if it had just been added, or null. */
  successorOf(id: NodeId): ChangeOutcome | null {
    const { configuration } = this.#running?.driver.coreStatus ?? {}
    const found = configuration?.members.find(({ details }) => details?.replaces === id)
    return found === undefined ? null : this.unchanged(found.id)
  }

  /** Returns the outcome of a change that was made before, or null while the node starts. */
  unchanged(id: NodeId): ChangeOutcome | null {
    const { configuration } = this.#running?.driver.coreStatus ?? {}
    return configuration === undefined ? null : { type: 'Changed', id, configuration }
  }

  /** Whether the member supports the same features as this node, so that equal states hash equally. */
  isOfSameRelease(id: NodeId): boolean {
    const readable = this.#peers.readableBy(id)
    return (
      readable !== null &&
      unreadable(READABLE, readable).size === 0 &&
      readable.size === READABLE.size
    )
  }

  isConnected(id: NodeId): boolean {
    return id === this.name || this.#peers.connected(id)
  }

  replaceMember(
    request: { readonly member: string; readonly peerUrls: readonly string[] },
    timeoutMs: number,
  ): Promise<ChangeOutcome> {
    // Checked before a feature is enabled for the change.
    if (this.#facts.config.protocol === 'pbft') return Promise.resolve({ type: 'Unsupported' })
    return replaceMember(this, request, timeoutMs)
  }

  setJoinToken(
    request: { readonly peerUrl: string; readonly tokenHash: Uint8Array },
    timeoutMs: number,
  ): Promise<ChangeOutcome> {
    if (this.#facts.config.protocol === 'pbft') return Promise.resolve({ type: 'Unsupported' })
    return setJoinToken(this, request, timeoutMs)
  }

  memberAuthority(): Uint8Array | null {
    return this.#facts.authority()
  }

  /** Changes the members, on the leader only. */
  changeMembers(change: MemberChange): Promise<ChangeOutcome> {
    const running = this.#running
    if (running === null) return Promise.resolve({ type: 'NotLeader', leader: null })
    return new Promise((resolve) =>
      running.driver.changeMembers(change, this.#initialUrls, resolve),
    )
  }

  get features(): Features {
    return this.#running?.machine.features ?? NO_FEATURES
  }

  cannotEnable(features: Features, except?: NodeId): string | null {
    const what = `${[...features].join(', ')} cannot be enabled`
    for (const { id: name } of this.members) {
      // An initial member that has not started is refused later if it cannot read them.
      if (name === except || (addedAt(name) === 1 && this.uidOf(name) === '')) continue
      const readable = name === this.name ? READABLE : this.#peers.readableBy(name)
      if (readable === null)
        return `${what}: ${name} has not been heard of since ${this.name} started`
      const missing = unreadable(features, readable)
      if (missing.size > 0)
        return `${what}: ${name} runs a release before ${releaseOf(missing)}; upgrade it first`
    }
    return null
  }

  submit(request: Request, timeoutMs: number, done: SubmitDone, way?: Way): void {
    if (this.#running === null) done({ type: 'NotLeader', leader: null })
    else if (this.#noSpace !== null && !this.#ledByAnother && !this.#mayUseReserve(request))
      done({ type: 'Overloaded', reason: this.#noSpace, noSpace: true })
    else {
      const { driver, machine } = this.#running
      const options = this.#within(timeoutMs, way)
      // A member's own commands are most of all, and need nothing more than their session.
      const isFirst = request.session === 0 || request.user !== undefined
      if (!isFirst || this.signed !== null || machine.features.has('senders'))
        driver.submit(request, options, this.recent.timed(done))
      else
        this.#senders.submit(
          request,
          (one, answered) => driver.submit(one, options, answered),
          this.recent.timed(done),
        )
    }
  }

  /** With PBFT every replica accepts every request, and keeps it when the view changes. */
  #within(timeoutMs: number, way: Way | undefined): AskOptions {
    const forward = (way?.forward ?? false) || this.signed !== null
    return { deadline: this.#facts.now() + timeoutMs, forward }
  }

  /**
   * Whether another node leads. Then a full disk here must not reject requests:
   * 1. The disk of n1 is full, and n1 has handed leadership over to n2.
   * 2. A client sends a request to n1, is told to back off, and retries on n1.
   * 3. It never learns that n2 leads and has space.
   */
  get #ledByAnother(): boolean {
    const leader = this.#running?.driver.coreStatus.leader ?? null
    return leader !== null && leader !== this.name
  }

  read(timeoutMs: number, done: ReadDone, way?: Way): void {
    if (this.#running === null) done({ type: 'NotLeader', leader: null })
    else this.#running.driver.read(this.#within(timeoutMs, way), done)
  }

  query(query: Uint8Array, principal?: Uint8Array): Uint8Array | Promise<Uint8Array> {
    if (this.#running === null) throw new Error(this.#why)
    const answer = this.#running.queue.query(query, principal === undefined ? {} : { principal })
    return ArrayBuffer.isView(answer) ? answer : new Promise(answer)
  }

  appliedIndex(): number {
    return this.#running?.machine.appliedIndex ?? 0
  }

  /** Hash of the state after the last applied entry, or null in the middle of the next one. */
  stateHash(): string | null {
    const machine = this.#running?.machine
    return machine?.isBetweenEntries === true ? machine.hash() : null
  }

  /** The leader, the term and the end of the log. Cheaper than `status`. */
  get progress(): { leader: NodeId | null; term: number; lastIndex: number } {
    const status = this.#running?.driver.coreStatus
    return {
      leader: status?.leader ?? null,
      term: status?.term ?? 0,
      lastIndex: status?.lastIndex ?? 0,
    }
  }

  /** Number of committed entries that this node has not applied, as far as it knows. */
  #entriesBehind(): number {
    return this.#running === null ? 0 : entriesBehind(this.#running)
  }

  /** To be called at each tick. */
  noteProgress(): void {
    const snapshotBytes = this.#running?.snapshots.bytesMissing ?? null
    this.#catchUp.note(this.#facts.now(), { entries: this.#entriesBehind(), snapshotBytes })
    const machine = this.#running?.machine
    if (machine !== undefined)
      this.recent.tick(this.#facts.now(), { executed: machine.ordinal, timeMs: machine.time })
    this.readiness.note(this.#facts.now(), {
      isCaughtUp: this.catchingUp() === null,
      orders: this.cannotOrder() === null && (this.readiness.hasStarted || this.behind() === null),
      leader: this.progress.leader,
    })
  }

  /** Figures for the metrics. */
  numbers(): ServerView {
    const status = this.#running?.driver.status()
    const leader = status?.leader ?? null
    return {
      leader,
      isLeader: leader === this.name,
      isLearner: status?.role === 'learner',
      leaderChanges: this.readiness.leaderChanges,
      term: status?.term ?? 0,
      committed: status?.commitIndex ?? 0,
      applied: this.appliedIndex(),
      behind: this.#entriesBehind(),
      catchUpMs: this.#catchUp.msLeft,
      pending: status?.pendingRequests ?? 0,
      unsyncedBatches: status?.unsyncedBatches ?? 0,
    }
  }

  /** Counters of the log, the peers and the signatures, under the names that `status` shows. */
  counters(): ReadonlyMap<string, number> {
    return new Map(this.#counters.flatMap((read) => [...read()]))
  }

  clientEndpointOf(name: NodeId): string {
    return name === this.name ? this.#ownEndpoint : this.#facts.clientEndpointOf(name)
  }

  /** `member`: its id, or its name if no other member has it. */
  transferLeadership(member: string): TransferRefusal | null {
    const to = findMember(this.members, member)?.id ?? member
    if (this.#running === null) return { type: 'Refused', reason: this.#why }
    const status = this.#running.driver.status()
    if (this.signed !== null)
      return {
        type: 'Refused',
        reason: 'with PBFT the view determines the primary, and it cannot be chosen',
      }
    if (status.role !== 'leader') return { type: 'NotLeader', leader: status.leader }
    if (to === this.name) return { type: 'Refused', reason: `${to} leads already` }
    if (!status.configuration.voters.includes(to))
      return { type: 'Refused', reason: `${to} is not a voter of this cluster` }
    this.#running.driver.transferLeadership(to)
    return null
  }

  status(): StatusResponse {
    return nodeStatus({
      facts: this.#facts,
      peers: this.#peers,
      running: this.#running,
      stateHash: this.stateHash(),
      members: this.members,
      counters: this.counters(),
      endpoint: this.#ownEndpoint,
      store: this.#store(),
      uptimeMs: Math.floor(this.#facts.now() - this.#startedAt),
      entriesBehind: this.#entriesBehind(),
      catchUpMs: this.#catchUp.msLeft,
      recent: this.recent.samples.at(-1),
    })
  }
}
