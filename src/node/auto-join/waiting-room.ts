/** The ports of a node that is no member yet: it answers probes, and tells peers what it knows. */
import type { Log } from '../../base/log.js'
import { decodeAnnouncement } from '../../consensus/formation/announcement.js'
import { isNodeId } from '../../consensus/ids.js'
import type { Hello } from '../../gen/quorate/peer/v1/peer.js'
import * as etcdServices from '../../rpc/etcd-services.js'
import { CLIENT_PORT_LIMITS, limitsWithin, PEER_PORT_LIMITS } from '../../rpc/limits.js'
import { createServer, type ServerOptions } from '../../rpc/server.js'
import { peer, quorate } from '../../rpc/services.js'
import { type Route, type Server, streaming, unary } from '../../rpc/types.js'
import { unavailable } from '../../server/errors.js'
import { healthRoutes } from '../../server/health-service.js'
import type { ListenAddress, NodeConfig } from '../config.js'
import { connectionsFor } from '../host/descriptors.js'
import type { Host } from '../host/host.js'
import { bind } from '../ports/addresses.js'
import { httpListener } from '../ports/http.js'
import type { NodeTls } from '../ports/tls.js'
import { waitsToJoin } from '../status/member-problems.js'
import { configuredPeers, inquiryRoute, NO_CLUSTER, planOf } from './inquiry.js'

const METRICS = {
  type: 'text/plain; version=0.0.4; charset=utf-8',
  text: `# TYPE etcd_server_has_leader gauge
etcd_server_has_leader 0
# TYPE quorate_problem gauge
quorate_problem{kind="not-joined"} 1
`,
}

/** A cluster that a waiting node knows of at first hand. */
export interface Evidence {
  readonly clusterId: string
  readonly text: string
}

export class WaitingRoom {
  why = 'waiting to join: asking the peers'
  evidence: Evidence | null
  readonly #config: NodeConfig
  readonly #servers: Server[] = []

  constructor(config: NodeConfig, evidence: Evidence | null) {
    this.#config = config
    this.evidence = evidence
  }

  /** Throws NodeError. */
  async open(tls: NodeTls, { network, memory, descriptorsMax }: Host, log: Log): Promise<void> {
    const config = this.#config
    const onError = (err: unknown, path: string) => log.error({ err, path }, 'a call failed')
    const listen = async (what: string, at: readonly ListenAddress[], options: ServerOptions) => {
      if (at.length === 0) return
      const server = createServer({ ...options, network, onError })
      await bind(server, at, what)
      this.#servers.push(server)
    }
    const allowed = connectionsFor(descriptorsMax)
    const why = () => this.why
    const pages = { notReady: why, notServing: why, alarms: () => [], alive: () => true, onError }
    const forClients = (routes: readonly Route[], connectionsMax: number): ServerOptions => ({
      routes: [...routes, ...healthRoutes({ processServing: () => true, ready: () => false })],
      http1: httpListener(config, { ...pages, routes, metrics: () => Promise.resolve(METRICS) }),
      limits: { ...limitsWithin(CLIENT_PORT_LIMITS, memory.maxBytes), connectionsMax },
      ...(tls.clientPort === null ? {} : { tls: tls.clientPort }),
    })
    await listen('the metrics port', config.listenMetrics, forClients([], allowed.probes))
    await listen('the client port', config.listenClients, {
      ...forClients(clientRoutes(config.name, why), allowed.clients),
      // Clients that balance over several endpoints pass this one over.
      ready: new Promise(() => {}),
    })
    await listen('the peer port', config.listenPeers, {
      routes: this.#peerRoutes(),
      limits: { ...limitsWithin(PEER_PORT_LIMITS, memory.maxBytes), connectionsMax: allowed.peers },
      ...(tls.peerPort === null ? {} : { tls: tls.peerPort }),
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.splice(0).map((server) => server.close(0)))
  }

  #peerRoutes(): Route[] {
    const config = this.#config
    return [
      inquiryRoute(config, config.name, () => ({
        ...NO_CLUSTER,
        clusterId: this.evidence?.clusterId ?? '',
        plan: planOf(config),
      })),
      streaming(peer.exchange, (stream) =>
        stream.onMessage(({ content }) => {
          if (content?.$case === 'hello') this.#calledBy(content.value)
          stream.fail(unavailable(`${config.name} waits to join`))
        }),
      ),
    ]
  }

  /**
   * Members that the settings do not list cannot be asked, but they call. That needs no proof, as it
   * only keeps this node from forming a cluster:
   * 1. A forms a cluster alone. B and C join, and nobody updates the settings of A.
   * 2. A loses its disk. It has no peer to ask, and would begin an empty cluster.
   */
  #calledBy({ clusterId, nodeId, label, bootstrap }: Hello): void {
    const name = label || nodeId
    const isListed = configuredPeers(this.#config).some((one) => one.name === name)
    if (isListed || !isNodeId(name) || !decodeAnnouncement(bootstrap)?.formation.formed) return
    const text = `${name}, which is missing in --initial-cluster, has called as a member of a cluster`
    this.evidence ??= { clusterId, text }
  }
}

/** An unknown method would be a final error. After a refusal, a client tries its next endpoint. */
function clientRoutes(name: string, why: () => string): Route[] {
  const refusing = [quorate, ...Object.values(etcdServices)]
    .flatMap((service): Route['method'][] => Object.values(service))
    .filter((method) => method !== quorate.diagnose)
    .map((method) =>
      method.kind === 'unary'
        ? unary(method, () => Promise.reject(unavailable(why())))
        : streaming(method, (stream) => stream.fail(unavailable(why()))),
    )
  const diagnose = () => ({ name, problems: [waitsToJoin(name, why())] })
  return [...refusing, unary(quorate.diagnose, diagnose)]
}
