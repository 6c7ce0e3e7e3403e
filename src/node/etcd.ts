/** Sets up etcd's API on this node. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Log } from '../base/log.js'
import type { NodeId } from '../consensus/ids.js'
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { unlessUnreadable } from '../machine/pages/files.js'
import { WatchHub, type WatchNumbers } from '../machine/watch/hub.js'
import type { ClientTls } from '../rpc/tls/dial.js'
import type { Route } from '../rpc/types.js'
import type { UsersParts } from '../server/etcd/auth-service.js'
import type { EtcdBackend } from '../server/etcd/backend.js'
import { Backups } from '../server/etcd/backups.js'
import { changeRoutes } from '../server/etcd/cluster-service.js'
import { Headers } from '../server/etcd/header.js'
import { etcdIds, etcdMemberId } from '../server/etcd/ids.js'
import type { MemberChanges } from '../server/etcd/member-changes.js'
import type { Outcomes } from '../server/etcd/outcomes.js'
import { type EtcdParts, etcdRoutesOf } from '../server/etcd/routes.js'
import { FirstUsers } from '../server/etcd/users/first-users.js'
import { asCluster, Identity } from '../server/etcd/users/identity.js'
import { Jwts } from '../server/etcd/users/jwts.js'
import { Passwords } from '../server/etcd/users/passwords.js'
import { SimpleTokens } from '../server/etcd/users/simple-tokens.js'
import type { AuditTrail } from '../server/etcd/users/trail.js'
import type { Times } from '../server/http/metrics/times.js'
import { DEFAULT_USERS, type NodeConfig, STATE_CHECK_MS } from './config.js'
import type { DiskGuard } from './disk-guard.js'
import type { Host } from './host/host.js'
import { hostPort } from './listen.js'
import { carryOut } from './members/changes.js'
import { initialNames } from './members/known.js'
import { type PassedChanges, passOnTo } from './members/passed-changes.js'
import { StateChecks } from './members/state-checks.js'
import type { NodeReplica } from './node-replica.js'
import { RequestSigner } from './request-signer.js'
import { takeRootPassword } from './root-password.js'
import { SessionClient } from './session-client.js'
import { loggedCompactions, RevisionCollector, startStoreMaintenance } from './store-maintenance.js'

/** Number of sessions that share the commands, as each keeps a limited number of answers. */
const SESSIONS = 4
/** Time between two attempts to create the first users. */
const AGAIN_MS = 200

/**
 * Returns the ids of the cluster and its members in etcd's API, also for members that are added
 * later.
 */
export function etcdMembers(config: NodeConfig) {
  const { initialCluster, clusterToken, restoredFrom = '', remembered } = config
  const token = remembered?.clusterToken ?? clusterToken + restoredFrom
  // The ids do not depend on TLS, so they stay the same if it is introduced.
  const names = initialNames(config)
  const plain = initialCluster
    .filter(({ name }) => names.includes(name))
    .map(({ name, address }) => ({ name, address: hostPort(address) }))
  const cluster = remembered?.etcdClusterId ?? etcdIds(token, plain).cluster
  return { token, cluster, memberOf: (id: NodeId) => etcdMemberId(token, id) }
}

export interface EtcdApi {
  readonly routes: readonly Route[]
  /** Changes of the members that others pass on to this node. */
  readonly passedChanges: PassedChanges
  readonly identity: Identity
  readonly watch: () => WatchNumbers
  readonly outcomes: Readonly<Outcomes>
  readonly quotaBytes: () => number | null
  readonly backups: Backups
}

interface Node {
  readonly replica: NodeReplica
  readonly kv: KvMachine
  readonly times: Times
  readonly log: Log
  readonly host: Host
  readonly diskGuard: DiskGuard
  readonly trail: AuditTrail
  /** TLS for connections to the peer ports of other members. */
  readonly tls: ClientTls | null
}

/** What etcd's API says about the members. */
export function memberListing(
  config: NodeConfig,
  replica: NodeReplica,
): Pick<EtcdParts, 'ids' | 'headers' | 'members' | 'clientEndpointsOf'> {
  const { cluster, memberOf } = etcdMembers(config)
  const nameOf = (member: string) =>
    replica.members.find(({ id }) => memberOf(id) === member)?.id ?? null
  const ids = { cluster, memberOf, nameOf }
  const who = { cluster: ids.cluster, member: ids.memberOf(config.name) }
  const headers = new Headers(who, () => replica.progress.term)
  return {
    ids,
    headers,
    members: () =>
      replica.members.map(({ id, name, peerUrls, isLearner }) => {
        const [address = '', ...others] = peerUrls
        return { name: id, address, others, label: name, isLearner }
      }),
    clientEndpointsOf: (name) =>
      name === config.name && config.advertiseClients.length > 0
        ? config.advertiseClients
        : [replica.clientEndpointOf(name)],
  }
}

export function etcdApi(config: NodeConfig, parts: Node): EtcdApi {
  const { replica, kv, times, log, host, tls } = parts
  const { network, memory } = host
  const toPeers = tls === null ? { network } : { network, tls }
  const listing = memberListing(config, replica)
  const { memberOf } = listing.ids
  const soon = (task: () => void): void => void setImmediate(unlessUnreadable(task))
  const clock = { soon, now: () => performance.now() }
  const voice = replica.signing?.client ?? null
  const requestSigner = voice === null ? null : new RequestSigner(voice)
  const backend = new SessionClient(replica, { forward: true, requestSigner, sessions: SESSIONS })
  const ownKey = requestSigner?.principal
  const users = usersOf(config, { replica, kv, backend, ownKey, log, host })
  const hub = new WatchHub(kv, clock)
  const compactions = loggedCompactions(times, log)
  const garbage = new RevisionCollector((eventsMax) => kv.collect(eventsMax), clock, compactions)
  kv.listen({
    changed: () => hub.changed(),
    restored: () => hub.restored(),
    compacting: (revision) => {
      hub.compacting(revision)
      compactions.begins(revision)
    },
    compacted: () => garbage.start(),
  })
  const { limits } = config
  const everyMs = config.stateCheckMs ?? STATE_CHECK_MS
  const { peerAuth } = config
  // With PBFT, checkpoints compare the states.
  const isChecked = config.protocol === 'raft' && everyMs > 0
  const checks = isChecked
    ? new StateChecks({
        replica,
        kv,
        backend: users.ownBackend,
        memberOf,
        peerAuth,
        toPeers,
        log,
        everyMs,
      })
    : null
  const { space, defragmenter } = startStoreMaintenance({
    disk: parts.diskGuard,
    checks,
    limits,
    replica,
    kv,
    backend: users.ownBackend,
    member: memberOf(config.name),
    log,
    memory,
    clock,
  })
  replica.holds(() => ({ bytes: kv.bytesInUse, quotaBytes: space.quotaBytes }))
  const backups = new Backups({
    freeze: () => kv.freeze(),
    origin: () => ({
      clusterId: replica.clusterId,
      appliedIndex: replica.appliedIndex(),
      term: replica.progress.term,
    }),
  })
  const changes: MemberChanges | null =
    config.protocol !== 'raft'
      ? null
      : {
          isLeader: () => replica.progress.leader === replica.name,
          isChanging: () => replica.isChanging,
          change: (change, timeoutMs) => carryOut(replica, change, timeoutMs),
          passOn: passOnTo(replica, { peerAuth, toPeers, users: users.identity }),
        }
  const services: EtcdParts = {
    backend,
    trail: parts.trail,
    backups,
    ...listing,
    store: kv,
    hub,
    space,
    defragmenter,
    ...(changes === null
      ? {}
      : {
          isLearner: () =>
            replica.members.some(({ id, isLearner }) => isLearner && id === config.name),
          changes,
        }),
    users,
    progressMs: limits.watchProgressMs,
    times,
    electionTimeoutMs: config.timing.electionTimeoutMs,
    leaderKnown: () => replica.leaderKnown,
    leaderlessMs: () => replica.leaderlessMs,
    unavailable: () => replica.unavailable(),
    hasStarted: () => replica.readiness.hasStarted,
    transferLeadership: (to) => replica.transferLeadership(to),
    status: () => {
      const { leader, term, committed: commitIndex, isLearner } = replica.numbers()
      const problems = leader === null ? ['etcdserver: no leader'] : []
      const appliedIndex = replica.appliedIndex()
      return { leader, term, commitIndex, appliedIndex, problems, isLearner }
    },
  }
  return {
    routes: etcdRoutesOf(services),
    passedChanges: {
      routes:
        changes === null
          ? []
          : changeRoutes({ ...services, changes: { ...changes, passOn: null } }),
      users: users.identity,
    },
    identity: users.identity,
    watch: () => hub.numbers,
    outcomes: backend.outcomes,
    quotaBytes: () => space.quotaBytes,
    backups,
  }
}

function usersOf(
  config: NodeConfig,
  {
    replica,
    kv,
    backend,
    ownKey,
    log,
    host,
  }: Pick<Node, 'replica' | 'kv' | 'log' | 'host'> & {
    readonly backend: EtcdBackend
    readonly ownKey: Uint8Array | undefined
  },
): UsersParts {
  const { bcryptCost, tokenTtlMs, rootPassword, jwt } = config.users ?? DEFAULT_USERS
  const { auth } = kv
  const passwords = new Passwords(host.bcrypt, bcryptCost)
  const ownBackend = asCluster(backend, auth)
  const first =
    rootPassword === undefined
      ? null
      : new FirstUsers({ backend: ownBackend, auth, passwords, password: rootPassword })
  if (first !== null) {
    if (config.hasFormed !== true) first.prepare().catch(() => {})
    void createFirst(first, replica)
    replica.prepares(() => (first.isDone ? null : 'the first users are being created'))
  }
  const tokens = new SimpleTokens({
    now: () => performance.now(),
    caughtUp: () => backend.caughtUp(),
    ttlMs: tokenTtlMs,
  })
  kv.listenTokens(tokens)
  const jwts = jwt === undefined ? {} : { jwts: new Jwts(jwt, host.outside) }
  const identity = new Identity({
    machine: kv,
    backend,
    tokens,
    ...jwts,
    appliedIndex: () => replica.appliedIndex(),
    features: () => replica.features,
    certificatesNameUsers: config.tls?.namesUsers === true,
    ...(first === null ? {} : { serves: () => first.isDone }),
    ...(ownKey === undefined ? {} : { ownKey }),
  })
  const isFromDisk = (password: string) =>
    takeRootPassword(config.dataDir, password, log, host.disk)
  // With PBFT, users are keys.
  if (ownKey !== undefined)
    return { identity, auth, ownBackend: backend, passwords: null, isFromDisk }
  return { identity, auth, ownBackend, passwords, ...jwts, isFromDisk }
}

/** Tries it as long as the node runs. */
async function createFirst(first: FirstUsers, replica: NodeReplica): Promise<void> {
  while ((await replica.leaderWithin(Number.POSITIVE_INFINITY)) !== null) {
    if (await first.create().catch(() => false)) return
    await sleep(AGAIN_MS, undefined, { ref: false })
  }
}
