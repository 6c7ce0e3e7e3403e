/**
 * Serves etcd's API for a PBFT cluster to clients that trust this process. The gateway trusts no
 * single replica: it sends requests as a client and accepts what f+1 replicas agree on.
 */

import { EMPTY } from '../../base/bytes.js'
import { type Log, SILENT } from '../../base/log.js'
import { Channels } from '../../client/channels.js'
import { Client } from '../../client/client.js'
import { dialEndpoint } from '../../client/dial.js'
import { markAsKeyValue } from '../../client/key-value-mark.js'
import { type Dial, settingsOf } from '../../client/options.js'
import { replyKeyring } from '../../client/pbft/connect-cluster.js'
import { protocolOf } from '../../client/pbft/detect.js'
import { PbftEngine } from '../../client/pbft/engine.js'
import { clientTls } from '../../client/tls.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import { startsWithAuth } from '../../consensus/genesis.js'
import { faultsMax } from '../../consensus/pbft/quorum.js'
import { AlarmResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { alarmName } from '../../machine/kv/alarms.js'
import { CommandTag, encodeCommand } from '../../machine/kv/commands.js'
import { WatchHub } from '../../machine/watch/hub.js'
import { NodeError } from '../../replica/errors.js'
import type { Network } from '../../rpc/byte-stream.js'
import { CallTally } from '../../rpc/call-tally.js'
import { CLIENT_PORT_LIMITS, limitsWithin } from '../../rpc/limits.js'
import { createServer } from '../../rpc/server.js'
import type { Route, Server } from '../../rpc/types.js'
import type { EtcdBackend } from '../../server/etcd/backend.js'
import { answerOf } from '../../server/etcd/commands.js'
import { OutcomeCounters } from '../../server/etcd/outcomes.js'
import { withReflection } from '../../server/reflection/service.js'
import { bind } from '../host/addresses.js'
import { memoryMax } from '../host/memory.js'
import { type NodeTls, openTls } from '../host/tls.js'
import { httpListener } from '../ports/http.js'
import { isUrgentCommand } from '../requests/urgent.js'
import { type GatewayIdentity, gatewayIdentity, gatewayRoutes } from './api.js'
import { gatewayBackend } from './backend.js'
import { ChangeFeed } from './change-feed.js'
import type { GatewayConfig } from './config.js'
import { HealthCheck } from './health-check.js'
import { GatewayMetrics } from './metrics.js'

/** Grace period for in-flight calls at shutdown. The whole shutdown may take 10 s. */
const CALLS_MS_MAX = 7_000
const USAGE = 2
/** The command that lists all alarms: an alarm request without fields. */
const ALARMS = encodeCommand(CommandTag.ALARM, EMPTY)

export class Gateway {
  /** Resolves after `close`. */
  readonly closed: Promise<void>
  readonly #config: GatewayConfig
  readonly #log: Log
  readonly #tls: NodeTls
  readonly #network: Network | undefined
  readonly #dial: Dial
  readonly #channels: Channels
  readonly #keyring: Keyring
  readonly #engine: PbftEngine
  readonly #backend: EtcdBackend
  readonly #feed: ChangeFeed
  readonly #hub: WatchHub
  readonly #health: HealthCheck
  readonly #outcomes = new OutcomeCounters()
  readonly #identity: GatewayIdentity
  #ended: () => void = () => {}
  #server: Server | null = null
  #polling: NodeJS.Timeout | null = null
  #closing: Promise<void> | null = null
  #refusal = ''
  /** The alarms at the last health check. */
  #alarms: readonly string[] = []
  endpoint = ''

  private constructor(
    config: GatewayConfig,
    log: Log,
    network: Network | undefined,
    failFast = false,
  ) {
    this.#network = network
    this.#config = config
    this.#log = log
    this.closed = new Promise((resolve) => {
      this.#ended = resolve
    })
    const { cluster, signer, endpoints, commandTimeoutMs, dialTimeoutMs } = config
    this.#tls = openTls(config, log, this.closed)
    const { replicaTls } = config
    const way = { ...(replicaTls && { tls: clientTls(replicaTls) }), ...(network && { network }) }
    this.#dial = (endpoint) => dialEndpoint(endpoint, way)
    this.#channels = new Channels(this.#dial, dialTimeoutMs)
    this.#keyring = replyKeyring(cluster)
    const settings = settingsOf({ endpoints, commandTimeoutMs, dialTimeoutMs, failFast })
    this.#engine = new PbftEngine(endpoints, settings, {
      isUrgent: isUrgentCommand,
      channels: this.#channels,
      cluster,
      signer,
      keyring: this.#keyring,
    })
    const events = {
      saw: (revision: number) => this.#feed.saw(revision),
      answered: () => this.#health.answered(),
      refused: (why: string) => this.#logRefusal(why),
    }
    const now = () => performance.now()
    const backend = gatewayBackend(this.#engine, events, commandTimeoutMs)
    this.#backend = {
      ...backend,
      submit: async (...command) => {
        const outcome = await backend.submit(...command)
        if (outcome.type !== 'Result') this.#outcomes.proposalsFailed++
        return outcome
      },
    }
    const ask = async (query: Uint8Array) =>
      answerOf(await backend.submit(query, commandTimeoutMs, true))
    this.#feed = new ChangeFeed({
      ask,
      changed: () => this.#hub.changed(),
      rightsChanged: () => this.#hub.endRefused((range) => this.#feed.refuses(range)),
    })
    this.#hub = new WatchHub(this.#feed, { soon: setImmediate, now })
    this.#health = new HealthCheck({
      now,
      request: async () => {
        const { alarms } = AlarmResponse.decode(await ask(ALARMS))
        this.#alarms = alarms.map(({ alarm }) => alarmName(alarm))
      },
      changed: (answers, why) => this.#reportHealth(answers, why),
    })
    this.#identity = gatewayIdentity(cluster.clusterId, signer.publicKey)
  }

  /**
   * Starts a gateway. Resolves once it listens, even if the replicas do not respond yet. Throws
   * NodeError. A simulation passes its own `network`.
   */
  static async start(
    config: GatewayConfig,
    log: Log = SILENT,
    network?: Network,
  ): Promise<Gateway> {
    const gateway = new Gateway(config, log, network)
    try {
      await gateway.#listen()
      await gateway.#refuseRaft()
      gateway.#run()
    } catch (error) {
      await gateway.close()
      throw error
    }
    return gateway
  }

  /**
   * Starts a gateway without a port, for a command that calls its `routes`. Resolves once f+1
   * replicas have responded. Throws ClientError.
   */
  static async inProcess(config: Omit<GatewayConfig, 'listen' | 'tls' | 'http'>): Promise<Gateway> {
    const unused = { listen: { host: '0.0.0.0', port: 0 }, http: { hosts: [], origins: [] } }
    const gateway = new Gateway({ ...config, ...unused }, SILENT, undefined, true)
    try {
      await gateway.#engine.run('query', markAsKeyValue(ALARMS), config.commandTimeoutMs)
    } catch (error) {
      await gateway.close()
      throw error
    }
    gateway.#health.answered()
    gateway.#run()
    return gateway
  }

  close(): Promise<void> {
    this.#closing ??= this.#shutDown().then(() => this.#ended())
    return this.#closing
  }

  /** Returns why requests would not be served now, or null if they would. */
  notReady(): string | null {
    if (this.#closing !== null) return 'the gateway is stopping'
    if (this.#health.answers) return null
    const { faultyMax } = this
    const silent = [...this.#engine.unreachable].map(([node, why]) => `${node}: ${why}`)
    const why = this.#refusal === '' ? silent.join('; ') : this.#refusal
    return `no answer that ${faultyMax + 1} replicas agree on${why === '' ? '' : ` (${why})`}`
  }

  get faultyMax(): number {
    return faultsMax(this.#keyring.replicaKeys.newest.length)
  }

  get #view(): number {
    return this.#engine.knownView?.view ?? 0
  }

  routes({ managesUsers }: { readonly managesUsers: boolean }): Route[] {
    return gatewayRoutes({
      managesUsers,
      listen: this.#config.listen,
      identity: this.#identity,
      backend: this.#backend,
      feed: this.#feed,
      hub: this.#hub,
      endpoint: () => this.endpoint,
      notReady: () => this.notReady(),
      alive: () => this.#closing === null,
      answers: () => this.#health.answers,
      view: () => this.#view,
    })
  }

  async #listen(): Promise<void> {
    const onError = (error: unknown, path: string) =>
      this.#log.error({ err: error, path }, 'a call failed')
    const view = () => this.#view
    const answers = () => this.#health.answers
    // Allow user management only if the cluster starts with authentication enabled. Otherwise any
    // caller could become root and lock other clients out.
    const routes = this.routes({ managesUsers: startsWithAuth(this.#config.cluster.genesis) })
    const tally = new CallTally(routes)
    const metrics = new GatewayMetrics({
      memberId: this.#identity.member,
      tally,
      outcomes: this.#outcomes,
      watch: () => this.#hub.numbers,
      answers,
      view,
      unreachable: () => this.#engine.unreachable.size,
      signatures: () => this.#keyring.counters,
    })
    const { http, listen } = this.#config
    const known = { http, listenClients: [listen], advertiseClients: [], initialCluster: [] }
    const server = createServer({
      routes: withReflection(routes),
      tally,
      limits: limitsWithin(CLIENT_PORT_LIMITS, memoryMax()),
      ...(this.#tls.clientPort === null ? {} : { tls: this.#tls.clientPort }),
      ...(this.#network && { network: this.#network }),
      http1: httpListener(known, {
        routes,
        onError,
        tally,
        notReady: () => this.notReady(),
        noQuorum: () => this.#health.ask(),
        // A gateway serves nothing without the replicas, so "not serving" equals "not ready".
        notServing: () => this.notReady(),
        alarms: () => this.#alarms,
        alive: () => this.#closing === null,
        metrics: () => metrics.text(),
      }),
      onError,
    })
    this.endpoint = await bind(server, [listen], 'the gateway')
    this.#server = server
  }

  /** Rejects a Raft cluster, whose nodes must be trusted and whose replies cannot be compared. */
  async #refuseRaft(): Promise<void> {
    const { endpoints, dialTimeoutMs, replicaTls } = this.#config
    const tls = replicaTls === undefined ? {} : { tls: replicaTls }
    const client = new Client({ endpoints, dialTimeoutMs, ...tls, dial: this.#dial })
    try {
      if ((await protocolOf(client, dialTimeoutMs)) !== 'raft') return
    } finally {
      client.close()
    }
    throw new NodeError(
      USAGE,
      `${endpoints.join(', ')} belong to a Raft cluster; a gateway is for PBFT. Raft nodes serve ` +
        "etcd's API themselves: connect the clients to them",
    )
  }

  #run(): void {
    this.#health.start()
    this.#polling = setInterval(() => {
      if (!this.#hub.idle) this.#feed.poll(this.#hub.sentRevision)
    }, this.#config.watchMs)
  }

  #reportHealth(answers: boolean, why: string | null): void {
    if (this.#closing !== null) return
    if (answers) {
      this.#refusal = ''
      const { view, primary } = this.#engine.knownView ?? {}
      this.#log.info({ client: this.endpoint, view, primary }, 'ready to serve client requests')
      return
    }
    const error = why === null ? {} : { error: why }
    this.#log.warn(
      { why: this.notReady(), ...error },
      'the cluster does not respond: requests will time out',
    )
  }

  #logRefusal(why: string): void {
    if (this.#refusal === why) return
    this.#refusal = why
    this.#log.error({ why }, 'the replicas reject the requests of this gateway')
  }

  async #shutDown(): Promise<void> {
    this.#health.stop()
    if (this.#polling !== null) clearInterval(this.#polling)
    this.#feed.close()
    await this.#server?.close(CALLS_MS_MAX)
    this.#engine.close()
    this.#channels.close()
  }
}
