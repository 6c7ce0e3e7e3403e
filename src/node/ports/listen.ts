/** Opens a node's ports, for peers and for clients. */

import type { Log } from '../../base/log.js'
import { startsWithAuth } from '../../consensus/genesis.js'
import { alarmName } from '../../machine/kv/alarms.js'
import { CallTally } from '../../rpc/call-tally.js'
import { CLIENT_PORT_LIMITS, limitsWithin, PEER_PORT_LIMITS } from '../../rpc/limits.js'
import { createServer } from '../../rpc/server.js'
import { quorate } from '../../rpc/services.js'
import { type Route, streaming, unary } from '../../rpc/types.js'
import { withAdmission } from '../../server/admission.js'
import { stubRoute } from '../../server/etcd/stub-routes.js'
import { CommandAudit } from '../../server/etcd/users/command-audit.js'
import { faultRoutes, stubFaultRoutes } from '../../server/fault-service.js'
import { healthRoutes } from '../../server/health-service.js'
import { incidentRoutes } from '../../server/incident-service.js'
import { quorateRoutes } from '../../server/quorate-service.js'
import { withReflection } from '../../server/reflection/service.js'
import { withTypedCommands } from '../../server/typed-commands.js'
import { gaugesText } from '../../tables/monitoring/gauges.js'
import { bind } from '../host/addresses.js'
import {
  connectionLimitsFor,
  RAISE_FILE_LIMIT_ADVICE,
  rejectionReporter,
} from '../host/descriptors.js'
import type { Node } from '../node.js'
import { confirmQuorum } from '../requests/health.js'
import { registerMetrics } from '../status/metrics.js'
import { dashboardOf } from './dashboard.js'
import { type CallerKind, etcdRoutes } from './etcd.js'
import { type HttpParts, httpListener } from './http.js'
import { signatureGate } from './signature-gate.js'
import { typedCommandPartsOf } from './typed-commands.js'

export interface OpenPort {
  readonly endpoint: string
  /** Closes the port, giving calls in flight `graceMs` to finish. */
  close(graceMs: number): Promise<unknown>
}

/** Opens the peer port. Throws NodeError. */
export async function listenToPeers(node: Node): Promise<OpenPort> {
  const { config, communicator, log, tls } = node
  const { metrics } = node.status
  const { network, memory, descriptorsMax } = node.host
  const onError = errorLog(log)
  const connectionsMax = connectionLimitsFor(descriptorsMax).peers
  const limits = { ...limitsWithin(PEER_PORT_LIMITS, memory.maxBytes), connectionsMax }
  const onRejected = rejectionReporter(
    { log, metrics },
    { port: 'peer', connectionsMax, advice: RAISE_FILE_LIMIT_ADVICE },
  )
  const secure = tls.peerPort === null ? {} : { tls: tls.peerPort }
  const routes = [...communicator.routes(), ...node.members.peerRoutes()]
  const server = createServer({ routes, limits, network, onError, onRejected, ...secure })
  const endpoint = await bind(server, config.listenPeers, 'the peer port')
  return { endpoint, close: (graceMs) => server.close(graceMs) }
}

/** The client port and the metrics port, which close together. */
export interface ClientPorts extends Omit<OpenPort, 'endpoint'> {
  /** The client port's endpoint. Null if the node has none. */
  readonly endpoint: string | null
}

/** Opens the client and metrics ports, if the node has them. Throws NodeError. */
export async function listenToClients(node: Node): Promise<ClientPorts> {
  const { listenClients, listenMetrics } = node.config
  const clients = listenClients.length === 0 ? null : await openClientPort(node)
  if (clients === null) registerMetrics(node, new CallTally([]))
  try {
    const probes = listenMetrics.length === 0 ? null : await openMetricsPort(node)
    return {
      endpoint: clients?.endpoint ?? null,
      close: (graceMs) => Promise.all([clients?.close(graceMs), probes?.close(graceMs)]),
    }
  } catch (error) {
    await clients?.close(0)
    throw error
  }
}

async function openClientPort(node: Node): Promise<OpenPort> {
  const { config, log, host } = node
  const { metrics, notices } = node.status
  const { network, memory, descriptorsMax } = host
  const onError = errorLog(log)
  const routes = clientRoutes(node, 'remote')
  const tally = new CallTally(routes, {
    ms: notices.slow.requestMs,
    report: (path, ms) => notices.answeredLate(path, ms),
  })
  await node.life.nextTurn()
  registerMetrics(node, tally)
  await node.life.nextTurn()
  const allowed = connectionLimitsFor(descriptorsMax)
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
  const dashboard = dashboardOf(node, routes, onError)
  const gateway = { routes, tally, onReserved, jsonQueue: node.requests.queues.json }
  const http1 = httpListener(config, { ...pagesOf(node), ...dashboard, ...gateway })
  const secure = node.tls.clientPort === null ? {} : { tls: node.tls.clientPort }
  const advice =
    limits.connectionsMax < allowed.clients
      ? 'raise --max-client-connections'
      : RAISE_FILE_LIMIT_ADVICE
  const onRejected = rejectionReporter({ log, metrics }, { port: 'client', ...limits, advice })
  const ready = node.status.readiness.connectable
  const options = { tally, limits, network, http1, onError, onRejected, ready, ...secure }
  const shut = config.enableFaultInjection ? [] : stubFaultRoutes()
  const server = createServer({ ...options, routes: withReflection([...routes, ...shut]) })
  const bound = await bind(server, config.listenClients, 'the client port')
  const endpoint = config.advertiseClients[0] ?? bound
  node.members.listensAt(endpoint)
  return { endpoint, close: (graceMs) => server.close(graceMs) }
}

async function openMetricsPort(node: Node): Promise<OpenPort> {
  const { config, log, tls } = node
  const { network, memory, descriptorsMax } = node.host
  const limits = {
    ...limitsWithin(CLIENT_PORT_LIMITS, memory.maxBytes),
    connectionsMax: connectionLimitsFor(descriptorsMax).probes,
    streamsPerConnectionMax: config.limits.streamsPerConnectionMax,
    onReserved: (bytes: number): void => void memory.isLow(bytes),
  }
  const server = createServer({
    routes: withReflection(healthRoutesOf(node)),
    limits,
    network,
    onRejected: rejectionReporter(
      { log, metrics: node.status.metrics },
      { port: 'metrics', ...limits, advice: RAISE_FILE_LIMIT_ADVICE },
    ),
    http1: httpListener(config, { ...pagesOf(node), routes: [] }),
    onError: errorLog(log),
    ...(tls.clientPort === null ? {} : { tls: tls.clientPort }),
  })
  const endpoint = await bind(server, config.listenMetrics, 'the metrics port')
  return { endpoint, close: (graceMs) => server.close(graceMs) }
}

/** Returns the sources of the health checks and of `/metrics`. */
function pagesOf(node: Node): Omit<HttpParts, 'routes'> {
  const { config } = node
  const { kv } = node.replica
  const { metrics, tables } = node.status
  const { times } = metrics
  // With PBFT authentication, hide the tables' metrics. They name stored prefixes and queues, and
  // `/metrics` is unauthenticated.
  const shown = startsWithAuth(config.pbft?.genesis) ? null : tables
  return {
    onError: errorLog(node.log),
    notReady: () => node.status.notReady(),
    noQuorum: async () =>
      node.replica.running === null
        ? node.replica.unavailable()
        : confirmQuorum(
            node.replica.running,
            node.life.clock.now,
            2 * config.timing.electionTimeoutMs,
          ),
    suspect: () => node.status.suspect(),
    notServing: () => node.status.catchingUp(),
    alarms: () => (kv?.alarms ?? []).map(({ alarm }) => alarmName(alarm)),
    alive: () => !node.replica.hasStopped,
    probed: (healthy: boolean) => times.probed(healthy),
    checked: times.checked.bind(times),
    metrics: async () =>
      metrics.text(gaugesText((await shown?.gauges(node.life.clock.wall())) ?? [])),
  }
}

function errorLog(log: Log): (error: unknown, path: string) => void {
  return (error, path) => log.error({ err: error, path }, 'a call failed')
}

export function clientRoutes(node: Node, callers: CallerKind): Route[] {
  const { config, requests } = node
  const { kv } = node.replica
  const trail = requests.audit
  // A client of `quorate.v1` that signs its commands needs no login.
  const identity = requests.signed === null ? (requests.users?.identity ?? null) : null
  const users = identity === null ? signatureGate(node) : { identity }
  const commands = kv === null ? null : new CommandAudit(trail, kv)
  const own = [
    ...quorateRoutes(node, identity, commands),
    confirmationRouteOf(node),
    ...incidentRoutes(node.status.incidents),
    ...node.status.traces.routes(),
    ...(config.enableFaultInjection ? faultRoutesOf(node) : []),
  ]
  const gate = kv === null ? {} : { ...users, trail }
  const routes = [
    ...withAdmission(own, gate),
    ...backupRoutesOf(node),
    ...etcdRoutes(node, callers),
    ...healthRoutesOf(node),
  ]
  return withTypedCommands(routes, typedCommandPartsOf(node, gate))
}

/**
 * Returns the route that reports a backup's result. It needs the same login as taking a backup
 * through etcd's API, even if clients sign their commands.
 */
function backupRoutesOf(node: Node): Route[] {
  const { requests, data } = node
  const route = unary(quorate.reportBackup, ({ error, isSource }) => {
    data.backups.ended(error === '' ? null : error, isSource)
    return {}
  })
  const gate = { identity: requests.users?.identity, ...signatureGate(node), trail: requests.audit }
  return withAdmission([route], gate)
}

function confirmationRouteOf({ data: { confirmedBackups } }: Node): Route {
  if (confirmedBackups === null)
    return stubRoute('only PBFT replicas of the key-value store confirm backups')(
      quorate.confirmBackup,
    )
  return streaming(quorate.confirmBackup, (stream) => confirmedBackups.serve(stream))
}

function faultRoutesOf(node: Node): Route[] {
  const { communicator, log } = node
  const { byzantine } = node.protocol
  log.warn({}, 'fault injection is enabled: every client can disconnect this node')
  return faultRoutes({
    unknownNodes: (ids) => ids.filter((id) => !node.members.list.some((one) => one.id === id)),
    setPartition: (blocked, ttlMs) => communicator.setPartition(blocked, ttlMs),
    setFaults: (targets, ttlMs) => communicator.setFaults(targets, ttlMs),
    faults: () => communicator.faults(),
    byzantineKinds: byzantine.kinds,
    setByzantine: (kinds) => byzantine.set(kinds),
    byzantine: () => byzantine.acts(),
  })
}

function healthRoutesOf(node: Node): Route[] {
  return healthRoutes({
    processServing: () => !node.replica.hasStopped,
    ready: () => node.status.notReady() === null,
  })
}
