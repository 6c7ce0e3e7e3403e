/** The simulated clients, which run the real client's code. A load determines their operations. */
import { EMPTY, equalBytes } from '../base/bytes.js'
import { latin1Decode } from '../base/latin1.js'
import { chance, nextInt, type RandomState } from '../base/random.js'
import { operationKey } from '../consensus/client/pbft-state.js'
import type { ClientOutcome, Operation } from '../consensus/client/state.js'
import { encodeFeatures, SUPPORTED_FEATURES } from '../consensus/features.js'
import type { NodeId, RequestId } from '../consensus/ids.js'
import type { Asked, Load } from './application.js'
import { RejectionChecker } from './checkers/refusals.js'
import { check } from './checkers/violation.js'
import type { ClientApi, ClientHost, SimClient, SimSessionCodec } from './clients/client.js'
import { SimPbftClient } from './clients/sceptical.js'
import { SimRaftClient } from './clients/trusting.js'
import type { FaultCounts, FaultKind } from './faults.js'
import type { Kept } from './kept.js'
import { STREAM, streamOf } from './streams.js'
import type { World } from './world.js'

export interface WorkloadOptions {
  readonly clients: number
  readonly registers: number
  readonly lists: number
  /** Share of reads, between 0 and 1. */
  readonly readShare: number
  readonly listShare: number
  readonly casShare: number
  /** Maximum number of operations that a client starts at once. */
  readonly burstMax: number
  readonly thinkMsMean: number
  readonly operationMs: number
  readonly attemptTimeoutMs: number
  readonly paddingBytesMax: number
  readonly clientLatencyMs: number
  /** Probabilities that a request, or a reply, is lost. */
  readonly requestLost: number
  readonly replyLost: number
  /** Probability that a request reaches a different node than the client intended. */
  readonly requestStrayed: number
  /** Probabilities that a request or reply arrives very late, or again after a long delay. */
  readonly requestLate: number
  readonly requestTwice: number
  readonly replyLate: number
  readonly replyTwice: number
  readonly lateMsMean: number
  readonly inflightMax: number
}

const CLIENT_TICK_MS = 25
/** Clients alternate between busy and quiet periods, so idle clusters are tested too (ms). */
const BUSY_MS_MAX = 2_500
const CALM_MS_MAX = 4_000
/** Think time multiplier in quiet periods. */
const CALM_FACTOR = 8
/** Think time multiplier while the run only waits for enough operations to succeed. */
const HURRIED_FACTOR = 1 / 4
/** Share of the seeds in which a client enables all features at a random time. */
const UPGRADED_SHARE = 0.125
const EARLY_SHARE = 0.75
/** The latest time at which a client enables all features, and that request's timeout (ms). */
const UPGRADE_MS_MAX = 10_000
/** Maximum number of pending operations per client. */
const UNANSWERED_MAX = 12

/** A started client operation: one that the load drew, or the request that enables features. */
type Operated = Omit<Asked, 'type'> & { readonly type: Operation['kind'] }

interface Chance {
  readonly kind: FaultKind
  readonly p: number
}

interface DeliveryFaults {
  readonly late: Chance
  readonly twice: Chance
}

interface ClientState {
  readonly client: SimClient
  readonly number: number
  readonly asked: Map<number, Operated>
}

export class Workload {
  readonly load: Load
  readonly #world: World
  readonly #counts: FaultCounts
  readonly #options: WorkloadOptions
  readonly #clientApi: ClientApi
  readonly #nodes: readonly NodeId[]
  readonly #session: SimSessionCodec
  /** Whether clients wait for f+1 matching replies (PBFT), instead of trusting one node. */
  readonly #sceptical: boolean
  readonly #clientsPerKey: number
  readonly #clients: ClientState[] = []
  readonly #refusals = new RejectionChecker()
  readonly #requestFaults: DeliveryFaults
  readonly #replyFaults: DeliveryFaults
  #lastId = 0
  #writes = 0
  #issuing = true
  /** Number of drawn operations, including those that were not started. */
  #drawn = 0
  readonly #kept: ReadonlySet<number> | null
  readonly #asked: number[] = []
  readonly #waves: RandomState
  #busy = false
  faulty = true
  hurried = false
  /** While true, the clients start no operations. */
  paused = false

  constructor(setup: {
    readonly world: World
    readonly counts: FaultCounts
    readonly options: WorkloadOptions
    readonly load: Load
    readonly kept?: Kept['operations']
    readonly nodes: readonly NodeId[]
    readonly clientApi: ClientApi
    readonly session: SimSessionCodec
    readonly sceptical?: boolean
    /** Number of clients with the same key, if clients sign their requests. */
    readonly clientsPerKey?: number
  }) {
    this.#world = setup.world
    this.#counts = setup.counts
    this.#options = setup.options
    const { requestLate, requestTwice, replyLate, replyTwice } = setup.options
    this.#requestFaults = {
      late: { kind: 'request-late', p: requestLate },
      twice: { kind: 'request-twice', p: requestTwice },
    }
    this.#replyFaults = {
      late: { kind: 'reply-late', p: replyLate },
      twice: { kind: 'reply-twice', p: replyTwice },
    }
    this.#clientApi = setup.clientApi
    this.#nodes = setup.nodes
    this.#session = setup.session
    this.#sceptical = setup.sceptical === true
    this.#clientsPerKey = setup.clientsPerKey ?? 1
    this.load = setup.load
    this.#kept = setup.kept ?? null
    this.#waves = streamOf(setup.world.seed, STREAM.load)
    for (let i = 0; i < setup.options.clients; i++) this.#addClient(setup.nodes)
    this.#wave()
    this.#upgrade()
    this.#clientApi.listen((reply) => {
      const number = operationKey(reply)
      for (const { client } of this.#clients) client.heard?.(reply, number)
    })
  }

  #wave(): void {
    this.#busy = !this.#busy
    const ms = nextInt(this.#waves, 1, this.#busy ? BUSY_MS_MAX : CALM_MS_MAX)
    this.#world.after(ms, () => this.#wave())
  }

  /** In some seeds, schedules the request that enables all features, which ends an upgrade. */
  #upgrade(): void {
    const r = streamOf(this.#world.seed, STREAM.upgrade)
    const [client] = this.#clients
    const isLate = chance(r, UPGRADED_SHARE)
    const isEarly = !isLate && this.load.upgradesEarly === true && chance(r, EARLY_SHARE)
    if (client === undefined || !(isLate || isEarly)) return
    const bytes = encodeFeatures(SUPPORTED_FEATURES)
    const enabling = (): Operated => ({
      type: 'enable',
      bytes,
      recorded: { outcome: 'ok' },
      told: () => 'finish the upgrade',
      answered: (all) =>
        check(equalBytes(all, bytes), 'upgrade', () => `enabled: ${latin1Decode(all)}`),
      failed: () => {},
      unknown: () => {},
    })
    const ms = isEarly ? 1 : nextInt(r, 1, UPGRADE_MS_MAX)
    this.#world.after(ms, () => this.#ask(client, enabling, UPGRADE_MS_MAX))
  }

  finish(): void {
    this.#issuing = false
  }

  /** Starts one write with timeout `ms` on each client not in `except`. Returns them by client. */
  askOnce(ms: number, except: ReadonlySet<number>): ReadonlyMap<number, Asked['recorded']> {
    const asked = new Map<number, Asked['recorded']>()
    for (const client of this.#clients)
      if (!except.has(client.number))
        asked.set(client.number, this.#ask(client, this.load.last(client.number), ms).recorded)
    return asked
  }

  /** Starts a write with timeout `ms` on the next client, in round-robin order. */
  write(ms: number): void {
    const client = this.#clients[this.#writes++ % this.#clients.length]
    if (client !== undefined) this.#ask(client, this.load.last(client.number), ms)
  }

  /** Numbers of the drawn operations that were started. */
  get asked(): readonly number[] {
    return this.#asked
  }

  awaits(request: RequestId): boolean {
    return this.#clients.some(({ client }) => client.awaits(request))
  }

  get idle(): boolean {
    return this.#clients.every(({ client }) => client.isIdle)
  }

  #addClient(nodes: readonly NodeId[]): void {
    const client = this.#createClient(nodes)
    this.#clients.push(client)
    const tick = () => {
      client.client.tick(this.#world.now)
      this.#world.after(CLIENT_TICK_MS, tick)
    }
    this.#world.after(this.#world.int(0, CLIENT_TICK_MS), tick)
    const think = () => {
      if (!this.#issuing) return
      // Closed loop: a client with many pending operations starts no new ones.
      const room = this.paused ? 0 : UNANSWERED_MAX - client.asked.size
      const burst = Math.min(room, this.#world.int(1, this.#options.burstMax))
      for (let i = 0; i < burst; i++) this.#next(client)
      const pace = this.hurried ? HURRIED_FACTOR : this.#busy ? 1 : CALM_FACTOR
      this.#world.after(this.#world.exponential(pace * this.#options.thinkMsMean), think)
    }
    this.#world.after(this.#world.exponential(this.#options.thinkMsMean), think)
  }

  #createClient(nodes: readonly NodeId[]): ClientState {
    const { inflightMax, attemptTimeoutMs } = this.#options
    const asked = new Map<number, Operated>()
    const host: ClientHost = {
      clientApi: this.#clientApi,
      now: () => this.#world.now,
      deliverRequest: (to, ask) => this.#request(to, ask),
      deliverReply: (arrived) => this.#reply(arrived),
      done: (id, outcome) => this.#done(asked, id, outcome),
    }
    const seed = this.#world.int(1, 0x7fffffff)
    const bounds = { seed, inflightMax, queuedMax: 64, session: this.#session }
    const client = this.#sceptical
      ? new SimPbftClient(
          {
            ...bounds,
            key: 1 + Math.floor(this.#clients.length / this.#clientsPerKey),
            replicas: nodes,
            primaryMs: attemptTimeoutMs,
            // Every second client orders all of its reads, so that both paths are checked.
            ...(this.#clients.length % 2 === 0 ? { unorderedMs: attemptTimeoutMs / 2 } : {}),
            againMsMin: 100,
            againMsMax: 1_000,
          },
          host,
        )
      : new SimRaftClient(
          { ...bounds, nodes, attemptTimeoutMs, backoffMsMin: 10, backoffMsMax: 300 },
          host,
          this.#refusals,
          this.#clients.length % 2 === 0 ? `c${this.#clients.length}` : '',
        )
    return { client, number: this.#clients.length, asked }
  }

  #next(client: ClientState): void {
    const ask = this.load.next(client.number)
    const ordinal = this.#drawn++
    if (this.#kept?.has(ordinal) === false) return
    this.#asked.push(ordinal)
    this.#ask(client, ask, this.#options.operationMs)
  }

  #ask(client: ClientState, ask: () => Operated, ms: number): Operated {
    const id = ++this.#lastId
    const asked = ask()
    client.asked.set(id, asked)
    const deadline = this.#world.now + ms
    client.client.ask({ id, type: asked.type, bytes: asked.bytes, deadline })
    return asked
  }

  #request(to: NodeId, ask: (reached: NodeId) => void): boolean {
    if (this.#strikes('reply-lost', this.#options.requestLost)) return false
    const reached = this.#reached(to)
    return this.#carry(() => ask(reached), this.#requestFaults)
  }

  #reply(arrived: () => void): void {
    if (this.#strikes('reply-lost', this.#options.replyLost)) return
    this.#carry(arrived, this.#replyFaults)
  }

  /** Returns the node that a request reaches. A load balancer or stale address may misroute it. */
  #reached(meant: NodeId): NodeId {
    if (!this.#strikes('request-strayed', this.#options.requestStrayed)) return meant
    return this.#nodes[this.#world.int(0, this.#nodes.length - 1)] ?? meant
  }

  /** Calls `arrive` after the latency, or much later. Returns true if it will be called twice. */
  #carry(arrive: () => void, { late, twice }: DeliveryFaults): boolean {
    const lateMs = this.#strikes(late.kind, late.p) ? this.#lateMs() : 0
    this.#world.after(this.#latency() + lateMs, arrive)
    if (!this.#strikes(twice.kind, twice.p)) return false
    this.#world.after(this.#latency() + this.#lateMs(), arrive)
    return true
  }

  #lateMs(): number {
    return this.#world.exponential(this.#options.lateMsMean)
  }

  #strikes(kind: FaultKind, p: number): boolean {
    if (!this.faulty || !this.#world.chance(p)) return false
    this.#counts.add(kind)
    return true
  }

  #latency(): number {
    return 0.05 + this.#world.exponential(this.#options.clientLatencyMs)
  }

  #done(open: Map<number, Operated>, id: number, outcome: ClientOutcome): void {
    const asked = open.get(id)
    if (asked === undefined) return
    open.delete(id)
    const kind = outcome.type === 'Answer' ? 1 : outcome.type === 'Failed' ? 2 : 3
    this.#world.mark(50 + kind, id, 0, outcome.type === 'Answer' ? outcome.bytes : EMPTY)
    this.#world.tell(() => {
      const text = outcome.type === 'Answer' ? 'ok' : `${outcome.type} (${outcome.reason})`
      return `client: ${asked.told()} ${text}`
    })
    switch (outcome.type) {
      case 'Answer': {
        const { bytes } = outcome
        asked.answered(asked.type === 'query' ? bytes : this.#session.content(bytes))
        return
      }
      case 'Failed':
        asked.failed()
        return
      case 'Indeterminate':
        asked.unknown()
    }
  }
}
