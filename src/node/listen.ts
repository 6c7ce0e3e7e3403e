/** Opens a node's ports, for peers and for clients. */

import { messageOf } from '../base/error-code.js'
import type { Log } from '../base/log.js'
import { VERSION } from '../base/version.js'
import { alarmName } from '../machine/kv/alarms.js'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { NodeError, USAGE } from '../replica/errors.js'
import { CallTally } from '../rpc/call-tally.js'
import type { Communicator } from '../rpc/communicator/communicator.js'
import { CLIENT_PORT_LIMITS, limitsWithin, PEER_PORT_LIMITS } from '../rpc/limits.js'
import { createServer } from '../rpc/server.js'
import type { Route, Security, Server } from '../rpc/types.js'
import { admitted } from '../server/admission.js'
import { ownListRoute } from '../server/etcd/cluster-service.js'
import { shutEtcdRoutes } from '../server/etcd/shut.js'
import { CommandAudit } from '../server/etcd/users/command-audit.js'
import type { AuditTrail } from '../server/etcd/users/trail.js'
import { faultRoutes } from '../server/fault-service.js'
import { healthRoutes } from '../server/health-service.js'
import type { Metrics } from '../server/http/metrics/metrics.js'
import { type IncidentSource, incidentRoutes } from '../server/incident-service.js'
import { quorateRoutes } from '../server/quorate-service.js'
import type { Byzantine } from './byzantine.js'
import type { Address, ListenAddress, NodeConfig } from './config.js'
import { dashboardOf } from './dashboard.js'
import type { DiskGuard } from './disk-guard.js'
import { type EtcdApi, etcdApi, etcdMembers, memberListing } from './etcd.js'
import { askQuorum } from './health.js'
import { connectionsFor, MORE_FILES, rejections } from './host/descriptors.js'
import type { Host } from './host/host.js'
import { httpListener } from './http.js'
import type { Life } from './life.js'
import type { PassedChanges } from './members/passed-changes.js'
import type { NodeReplica } from './node-replica.js'
import type { Notices } from './notices.js'
import { daysLeft, type NodeTls } from './tls.js'

interface Listening {
  readonly endpoint: string
  /** Gives calls in progress so much time to end. */
  close(graceMs: number): Promise<unknown>
}

export interface ListeningToClients extends Listening {
  /** As EtcdApi's. Null if this node has none. */
  readonly passedChanges: PassedChanges | null
}

interface ClientParts {
  readonly communicator: Communicator
  readonly replica: NodeReplica
  readonly byzantine: Byzantine
  /** Null for an embedder's state machine, which has no etcd API. */
  readonly kv: KvMachine | null
  readonly metrics: Metrics
  readonly incidents: IncidentSource
  readonly life: Life
  readonly log: Log
  readonly notices: Notices
  readonly audit: AuditTrail
  readonly host: Host
  readonly diskGuard: DiskGuard
  readonly tls: NodeTls
}

/** Throws NodeError. */
export async function listenToPeers(
  config: NodeConfig,
  parts: Pick<ClientParts, 'communicator' | 'log' | 'metrics' | 'tls' | 'host'>,
  more: readonly Route[] = [],
): Promise<Listening> {
  const { communicator, log, tls } = parts
  const { network, memory, descriptorsMax } = parts.host
  const onError = errorLog(log)
  const connectionsMax = connectionsFor(descriptorsMax).peers
  const limits = { ...limitsWithin(PEER_PORT_LIMITS, memory.maxBytes), connectionsMax }
  const onRejected = rejections(parts, { port: 'peer', connectionsMax, advice: MORE_FILES })
  const secure = tls.peerPort === null ? {} : { tls: tls.peerPort }
  const routes = [...communicator.routes(), ...more]
  const server = createServer({ routes, limits, network, onError, onRejected, ...secure })
  const endpoint = await bind(server, config.listenPeers, 'the peer port')
  return { endpoint, close: (graceMs) => server.close(graceMs) }
}

/** Returns the endpoint for clients, or null if there is no client port. Throws NodeError. */
export async function listenToClients(
  config: NodeConfig,
  parts: ClientParts,
): Promise<ListeningToClients | null> {
  if (config.listenClients.length === 0) return null
  const { replica, kv, log, host } = parts
  const { network, memory, descriptorsMax } = host
  const onError = errorLog(log)
  const { times } = parts.metrics
  const etcd =
    kv === null || isShut(replica)
      ? null
      : etcdApi(config, {
          diskGuard: parts.diskGuard,
          replica,
          kv,
          times,
          log,
          host,
          trail: parts.audit,
          tls: parts.tls.toPeers,
        })
  const routes = clientRoutes(config, parts, etcd)
  const { notices } = parts
  const tally = new CallTally(routes, {
    ms: notices.slow.requestMs,
    report: (path, ms) => notices.answeredLate(path, ms),
  })
  await parts.life.nextTurn()
  readMetrics(config, parts, { tally, etcd })
  await parts.life.nextTurn()
  const pages = {
    onError,
    notReady: () => replica.notReady(),
    noQuorum: async () =>
      replica.running === null
        ? replica.unavailable()
        : askQuorum(replica.running, parts.life.clock.now, 2 * config.timing.electionTimeoutMs),
    notServing: () => replica.catchingUp(),
    alarms: () => (kv?.alarms ?? []).map(({ alarm }) => alarmName(alarm)),
    alive: () => replica.healthy,
    probed: (healthy: boolean) => times.probed(healthy),
    checked: times.checked.bind(times),
    metrics: () => parts.metrics.text(),
  }
  const allowed = connectionsFor(descriptorsMax)
  const { connectionsMax, streamsPerConnectionMax } = config.limits
  if ((connectionsMax ?? 0) > allowed.clients)
    log.warn(
      { connectionsMax, allowed: allowed.clients },
      'the limit on open files allows fewer clients',
    )
  const onReserved = (bytes: number): void => void memory.isLow(bytes)
  const limits = {
    ...limitsWithin(CLIENT_PORT_LIMITS, memory.maxBytes),
    connectionsMax: Math.min(connectionsMax ?? allowed.clients, allowed.clients),
    streamsPerConnectionMax,
    onReserved,
  }
  const dashboard = dashboardOf(config, {
    ...parts,
    routes,
    identity: etcd?.identity ?? null,
    onError,
  })
  const http1 = httpListener(config, { ...pages, ...dashboard, routes, tally, onReserved })
  const secure = parts.tls.clientPort === null ? {} : { tls: parts.tls.clientPort }
  const advice =
    limits.connectionsMax < allowed.clients ? 'raise --max-client-connections' : MORE_FILES
  const onRejected = rejections(parts, { port: 'client', ...limits, advice })
  const ready = replica.readiness.connectable
  const options = { routes, tally, limits, network, http1, onError, onRejected, ready, ...secure }
  const server = createServer(options)
  const bound = await bind(server, config.listenClients, 'the client port')
  const endpoint = config.advertiseClients[0] ?? bound
  replica.listensAt(endpoint)
  const passedChanges = etcd?.passedChanges ?? null
  const servers = [server]
  const close = (graceMs: number) => Promise.all(servers.map((one) => one.close(graceMs)))
  if (config.listenMetrics.length === 0) return { endpoint, close, passedChanges }
  const probeLimits = { ...limits, connectionsMax: allowed.probes }
  const probes = createServer({
    routes: healthRoutesOf(replica),
    limits: probeLimits,
    network,
    onRejected: rejections(parts, { port: 'metrics', ...probeLimits, advice: MORE_FILES }),
    http1: httpListener(config, { ...pages, routes: [] }),
    onError,
    ...secure,
  })
  await bind(probes, config.listenMetrics, 'the metrics port').catch(async (error: unknown) => {
    await close(0)
    throw error
  })
  servers.push(probes)
  return { endpoint, close, passedChanges }
}

function errorLog(log: Log): (error: unknown, path: string) => void {
  return (error, path) => log.error({ err: error, path }, 'a call failed')
}

function clientRoutes(config: NodeConfig, parts: ClientParts, etcd: EtcdApi | null): Route[] {
  const { replica, kv, audit: trail } = parts
  // Over PBFT clients of `quorate.v1` sign their commands.
  const identity = config.protocol === 'raft' ? (etcd?.identity ?? null) : null
  const users =
    identity === null ? { needsSignature: () => kv?.auth.enabled === true } : { identity }
  const commands = kv === null ? null : new CommandAudit(trail, kv)
  const own = [
    ...quorateRoutes(replica, identity, commands),
    ...incidentRoutes(parts.incidents),
    ...(config.enableFaultInjection ? faultRoutesOf(parts) : []),
  ]
  const list = () => admitted([ownListRoute(memberListing(config, replica))], { ...users, trail })
  return [
    ...admitted(own, kv === null ? {} : { ...users, trail }),
    ...(etcd?.routes ?? (kv === null ? [] : shutEtcdRoutes(list()))),
    ...healthRoutesOf(replica),
  ]
}

function faultRoutesOf({ communicator, replica, log, byzantine }: ClientParts): Route[] {
  log.warn({}, 'fault injection is enabled: every client can disconnect this node')
  return faultRoutes({
    unknownNodes: (ids) => ids.filter((id) => !replica.members.some((one) => one.id === id)),
    setPartition: (blocked, ttlMs) => communicator.setPartition(blocked, ttlMs),
    setFaults: (targets, ttlMs) => communicator.setFaults(targets, ttlMs),
    faults: () => communicator.faults(),
    byzantineKinds: byzantine.kinds,
    setByzantine: (kinds) => byzantine.set(kinds),
    byzantine: () => byzantine.acts(),
  })
}

function healthRoutesOf(replica: NodeReplica): Route[] {
  return healthRoutes({
    processServing: () => replica.healthy,
    ready: () => (replica.catchingUp() ?? replica.cannotOrder() ?? replica.behind()) === null,
  })
}

function readMetrics(
  config: NodeConfig,
  parts: ClientParts,
  { tally, etcd }: { readonly tally: CallTally; readonly etcd: EtcdApi | null },
): void {
  const { communicator, replica, kv, metrics } = parts
  const { memberOf } = etcdMembers(config)
  metrics.read({
    version: VERSION,
    hasProcess: parts.host.isProcess,
    protocol: config.protocol,
    memberId: memberOf(config.name),
    diskBytes: () => parts.diskGuard.usedBytes,
    quotaBytes: () => etcd?.quotaBytes() ?? null,
    tally,
    server: () => replica.numbers(),
    store: kv,
    etcd,
    peers: () => communicator.traffic().map((peer) => ({ ...peer, memberId: memberOf(peer.id) })),
    counters: () => replica.counters(),
    scrubber: () => replica.running?.scrubber,
    certificates: () =>
      parts.tls.expiries().map((one) => ({ file: one.name, daysLeft: daysLeft(one) })),
  })
}

/** Whether the node cannot submit requests, as it has no client key. */
function isShut({ signing }: NodeReplica): boolean {
  return signing !== null && signing.client === null
}

/**
 * Opens all addresses or none. Returns the first TCP address, otherwise the first socket. Throws
 * NodeError.
 */
export async function bind(
  server: Server,
  addresses: readonly ListenAddress[],
  what: string,
): Promise<string> {
  const opened = new Set<string>()
  for (const address of addresses) {
    try {
      if ('path' in address)
        await server.listenSocket(address.path, address.secure === true ? 'tls' : 'plaintext')
      else if (address.port === 0 || !opened.has(hostPort(address))) {
        opened.add(hostPort(address))
        const listen = (host: string) =>
          server.listen(host, address.port, securityOf(address, addresses))
        if (address.dualStack === true) await listen('::').catch(() => listen('0.0.0.0'))
        else await listen(address.host)
      }
    } catch (error) {
      await server.close(0)
      throw portTaken(what, hostPort(address), messageOf(error))
    }
  }
  const first = addresses.find((one) => 'host' in one) ?? addresses[0]
  if (first === undefined) return ''
  if ('path' in first) return endpointOf(first)
  const named = first.dualStack === true ? { host: first.host } : {}
  return endpointOf({ ...first, ...server.address, ...named })
}

/** A port that is listed twice accepts both plaintext and TLS. */
function securityOf(address: Address, all: readonly ListenAddress[]): Security {
  const spoken = new Set(
    all.flatMap((one) =>
      'host' in one && hostPort(one) === hostPort(address) ? [one.secure === true] : [],
    ),
  )
  if (address.port === 0 || spoken.size === 1) return address.secure === true ? 'tls' : 'plaintext'
  return 'either'
}

/** Returns the endpoint for clients: `host:port`, `https://host:port`, or the URL of a socket. */
export function endpointOf(address: ListenAddress): string {
  if ('path' in address) return `unix${address.secure === true ? 's' : ''}://${address.path}`
  return `${address.secure === true ? 'https://' : ''}${hostPort(address)}`
}

/** Of a Unix socket, its path. */
export function hostPort(address: ListenAddress): string {
  if ('path' in address) return address.path
  const { host, port } = address
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

export function portTaken(what: string, where: string, why: string): NodeError {
  const next = /EADDRNOTAVAIL|ENOTFOUND/.test(why)
    ? 'use an address of this machine'
    : 'choose another port'
  return new NodeError(USAGE, `${what} cannot listen on ${where}: ${why}; ${next}`)
}
