/** The ports of a node that is not a member yet. They serve health probes and peers' queries. */
import type { Log } from '../../base/log.js'
import { decodeAnnouncement } from '../../consensus/formation/announcement.js'
import { isNodeId } from '../../consensus/ids.js'
import type { Hello } from '../../gen/quorate/peer/v1/peer.js'
import { PEER_CHANNEL } from '../../rpc/communicator/link.js'
import { peer } from '../../rpc/services.js'
import { type Route, streaming } from '../../rpc/types.js'
import { unavailable } from '../../server/errors.js'
import {
  type BootstrapGrant,
  EMPTY_INIT_STATE,
  type InitState,
  initRoute,
} from '../auto-join/init-call.js'
import { configuredPeers, inquiryRoute, NO_CLUSTER } from '../auto-join/inquiry.js'
import type { NodeConfig } from '../config.js'
import type { Host } from '../host/host.js'
import type { NodeTls } from '../host/tls.js'
import { WaitingPorts } from '../ports/waiting.js'
import { notJoinedProblem } from '../status/member-problems.js'
import { BootstrapPermit } from './permit.js'

/**
 * How long a node without data listens before it may bootstrap. Within this time, every member of
 * an existing cluster reconnects to the node's address. The slowest case is a power loss, where the
 * old connection ends only after a ping times out.
 */
const LISTEN_MS = PEER_CHANNEL.keepaliveMs + PEER_CHANNEL.keepaliveTimeoutMs + 1_000

/** Evidence that a cluster exists, from this node's data directory or from an incoming call. */
export interface ClusterEvidence {
  readonly clusterId: string
  readonly text: string
  /** How the operator can let the node join. Absent if that depends on the cluster's majority. */
  readonly advice?: string
}

export class PreJoinServer {
  why = 'waiting to join: asking the peers'
  /** The advice that `quorate status` shows. Default: start the other members. */
  next: string | undefined
  evidence: ClusterEvidence | null
  readonly permit: BootstrapPermit
  readonly #config: NodeConfig
  readonly #ports: WaitingPorts
  #listensUntil = Number.POSITIVE_INFINITY

  constructor(config: NodeConfig, evidence: ClusterEvidence | null) {
    this.#config = config
    this.#ports = new WaitingPorts(config)
    this.evidence = evidence
    this.permit = new BootstrapPermit(config)
  }

  /** True if members of an existing cluster would have connected by now. */
  get hasListened(): boolean {
    return performance.now() >= this.#listensUntil
  }

  /** Opens the ports. Throws NodeError. */
  async open(tls: NodeTls, host: Host, log: Log): Promise<void> {
    const why = () => this.why
    const problem = () => notJoinedProblem(this.#config.name, this.why, this.next)
    await this.#ports.open({ peerRoutes: this.#peerRoutes(), why, problem }, tls, host, log)
    this.#listensUntil = performance.now() + LISTEN_MS
  }

  close(): Promise<void> {
    return this.#ports.close()
  }

  #peerRoutes(): Route[] {
    const config = this.#config
    return [
      inquiryRoute(config, config.name, () => ({
        ...NO_CLUSTER,
        clusterId: this.evidence?.clusterId ?? '',
        plan: this.permit.plan(),
      })),
      initRoute(config, config.name, (grant) => this.#forInit(grant)),
      streaming(peer.exchange, (stream) =>
        stream.onMessage(({ content }) => {
          if (content?.$case === 'hello') this.#calledBy(content.value)
          stream.fail(unavailable(`${config.name} waits to join`))
        }),
      ),
    ]
  }

  #forInit(grant: BootstrapGrant): InitState {
    const { evidence, permit } = this
    const isGranted = evidence === null && permit.grant(grant)
    const knows = evidence === null ? '' : `${this.#config.name} knows a cluster (${evidence.text})`
    const own = { knows, isGranted, isListening: !this.hasListened, notReady: this.why }
    return { ...EMPTY_INIT_STATE, ...permit.state(), ...own }
  }

  /**
   * Treats a handshake from a member that is missing from the settings as evidence of a cluster.
   * Such a member cannot be polled. The handshake needs no authentication, because it can only
   * prevent a bootstrap. Without this check:
   * 1. A bootstraps alone. B and C join, and nobody updates the settings of A.
   * 2. A loses its disk. It has no peer to poll, and would bootstrap an empty cluster.
   */
  #calledBy({ clusterId, nodeId, label, bootstrap }: Hello): void {
    const name = label || nodeId
    const isListed = configuredPeers(this.#config).some((one) => one.name === name)
    if (isListed || !isNodeId(name) || !decodeAnnouncement(bootstrap)?.formation.formed) return
    const text = `${name}, which is missing in --initial-cluster, has called as a member of a cluster`
    const advice = 'list all members in --initial-cluster, and restart this node'
    this.evidence ??= { clusterId, text, advice }
  }
}
