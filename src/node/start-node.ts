/**
 * The life of a node's process, in phases. It is opened (open.ts): its files and ports, and the
 * connections to its peers. It becomes a member, unless it was one before. Then it runs a replica
 * until it is closed or fails (life.ts).
 */
import { type Log, SILENT } from '../base/log.js'
import type { Note } from '../consensus/contract.js'
import { addedAt } from '../consensus/ids.js'
import { AlarmType } from '../gen/etcd/api/etcdserverpb/rpc.js'
import { pagesOf, type StateMachine } from '../machine/state-machine.js'
import { Replica } from '../replica/replica.js'
import type { ReplicaEvents } from '../replica/surroundings.js'
import { ownCommand } from '../server/etcd/users/identity.js'
import type { NodeConfig } from './config.js'
import { firstFeatures } from './first-features.js'
import { type Host, realHost } from './host/host.js'
import { logShare } from './host/memory.js'
import { Life } from './life.js'
import { form, warnOfAbsent } from './members/first-start.js'
import { forceNewCluster } from './members/force-new-cluster.js'
import { joinCluster } from './members/joining.js'
import { readMembers, withRemembered } from './members/known.js'
import type { NodeReplica } from './node-replica.js'
import { type Opened, open } from './open.js'
import type { NodeProtocol } from './protocol.js'
import { RequestSigner } from './request-signer.js'
import { makeOwnCertificates } from './self-signed.js'
import { SessionClient } from './session-client.js'
import { recoverCore } from './storage.js'
import { openTls } from './tls.js'

/**
 * Time for calls in progress to end after SIGTERM, from the signal on. Most end at once, as their
 * commands are forwarded to the next leader. The process has 10 s in all.
 */
const CALLS_MS_MAX = 7_000
/** A leader that stops waits this long for its successor, but at most an election timeout. */
const HAND_OVER_MS_MAX = 3_000
const LAST_HAND_OVER_MS_MAX = 2_000

export interface NodeParts {
  /** Default: the key-value store. */
  readonly machine?: StateMachine
  readonly log?: Log
  /**
   * Runs a quick garbage collection. Only for a process that does nothing else than run this node.
   */
  readonly collect?: () => void
  /** Default: the machine of this process. */
  readonly host?: Host
}

export interface RunningNode {
  /** `host:port`, or null if the node has no client port. */
  readonly clientEndpoint: string | null
  readonly peerEndpoint: string
  readonly replica: NodeReplica
  /** Returns a command or query of this process. It needs no user, as the process has all data. */
  ownCommand(command: Uint8Array): Uint8Array
  /** For a process that exits after an error that nothing has handled. */
  writeIncidentAtExit(): void
  /** Resolves after `close`. Rejects with a NodeError if the node had to stop. */
  readonly closed: Promise<void>
  close(): Promise<void>
}

/** Resolves once the node listens; the cluster may still be forming. Throws NodeError. */
export async function startNode(given: NodeConfig, parts: NodeParts = {}): Promise<RunningNode> {
  const log = parts.log ?? SILENT
  const host = parts.host ?? realHost(parts.collect)
  await makeOwnCertificates(given, log)
  const config = await withMembers(given, log, host)
  const all = { ...parts, log, host }
  // Only one protocol is loaded, which saves a seventh of the CPU time of a start.
  if (config.protocol === 'pbft') {
    const { pbftOf } = await host.outside(() => import('./pbft.js'))
    return start(config, pbftOf(config, log), all)
  }
  const { raftOf } = await host.outside(() => import('./raft.js'))
  const hasPages = parts.machine === undefined || pagesOf(parts.machine) !== null
  return start(config, raftOf(config, host.memory.maxBytes, hasPages), all)
}

/**
 * Returns the configuration with the members that the data directory or the cluster names, which
 * may have changed since the flags were written. Throws NodeError.
 */
async function withMembers(given: NodeConfig, log: Log, host: Host): Promise<NodeConfig> {
  const { dataDir, joins, forcesNewCluster } = given
  let known = await readMembers(dataDir, host.disk)
  if (forcesNewCluster === true)
    known = await forceNewCluster(
      known === null ? given : withRemembered(given, known),
      log,
      host.disk,
    )
  else if (known === null && joins === true)
    known = await joinCluster(given, log, openTls(given, log).toPeers, host)
  return known === null ? given : withRemembered(given, known)
}

async function start<M extends { readonly type: string }, R extends { readonly type: string }>(
  config: NodeConfig,
  consensus: NodeProtocol<M, R>,
  parts: NodeParts & { readonly log: Log; readonly host: Host },
): Promise<RunningNode> {
  const life = new Life(parts.log)
  try {
    const opened = await life.opens(open(config, consensus, { ...parts, life }))
    // A peer may have rejected this node meanwhile, or its disk may have failed.
    if (life.hasEnded) await life.closed
    else if (await isMember(opened)) await run(opened)
    else
      form(opened)
        .then(() => run(opened))
        .catch(life.fail)
    const { clients, peerEndpoint, served, kv } = opened
    const needsNoUser = kv === null || consensus.signing !== null
    return {
      clientEndpoint: clients?.endpoint ?? null,
      peerEndpoint,
      replica: served,
      ownCommand: (command) => (needsNoUser ? command : ownCommand(command, kv.auth)),
      writeIncidentAtExit: () => opened.incidents.writeAtExit(),
      closed: life.closed,
      close: () => life.close(),
    }
  } catch (error) {
    await life.close()
    // If the node has failed meanwhile, this error only follows from that, and `closed` has the reason.
    await life.closed
    throw error
  }
}

/** Whether the cluster has formed before. A member that was added receives the log from the others. */
async function isMember<M extends { readonly type: string }, R extends { readonly type: string }>({
  config,
  consensus,
  storage,
  dataDir,
}: Opened<M, R>): Promise<boolean> {
  if (!consensus.isBootstrapped(storage.records)) return addedAt(config.name) > 1
  await dataDir.setFormed()
  return true
}

/** Recovers the replica and has it served. Throws NodeError. */
async function run<M extends { readonly type: string }, R extends { readonly type: string }>(
  opened: Opened<M, R>,
): Promise<void> {
  const { config, consensus, storage, self, communicator, served, life, log } = opened
  const { events, counters } = listen(opened)
  const recovered = await recoverCore({ storage, consensus, self, log, events })
  if (life.hasEnded) return
  const members = opened.follower.directoriesIn(recovered.core.status().configuration)
  communicator.setFormed(members)
  const replica = new Replica({
    ...{ consensus, storage, recovered, log, events },
    clock: life.clock,
    machine: opened.machine,
    peers: communicator,
    timing: config.timing,
    limits: { driver: { queuedBytesMax: logShare(opened.host.memory.maxBytes) } },
    isMemoryLow: () => opened.host.memory.isNearlyLow(),
    leaderPriority: config.leaderPriority,
    // A leader with a full disk or a differing state hands over, and must not get the lead back.
    mayLead: () =>
      served.notReady() === null &&
      !opened.kv?.alarms.some(({ alarm }) => alarm === AlarmType.CORRUPT),
    diskNeeds: (snapshotIndex) => opened.diskGuard.needs(snapshotIndex),
    recording: opened.incidents.recording(consensus.recordable()),
  })
  opened.incidents.follow(replica.recorder)
  life.atEnd('leave', () => leave(opened, replica))
  life.atEnd('replica', () => replica.stop())
  served.serve(replica)
  served.counts(() => counters(replica))
  opened.forming.formed(members)
  if (config.protocol === 'raft') void warnOfAbsent(opened)
}

/** Hands leadership over and lets calls in progress end before the node stops. */
async function leave<M extends { readonly type: string }, R extends { readonly type: string }>(
  { config, clients, follower, machine }: Opened<M, R>,
  replica: Replica<M, R>,
): Promise<void> {
  const callsEndAt = performance.now() + CALLS_MS_MAX
  const msMax = Math.min(config.timing.electionTimeoutMs, HAND_OVER_MS_MAX)
  await new Promise<void>((done) => replica.leave(msMax, done))
  await clients?.close(callsEndAt - performance.now())
  // Another node that stops may have handed its leadership to this one meanwhile.
  await new Promise<void>((done) => replica.leave(Math.min(msMax, LAST_HAND_OVER_MS_MAX), done))
  // Features may have been enabled since the last tick. The data directory must list them, so
  // that a release that cannot read them refuses it.
  follower.followFeatures(machine.features)
}

/** Passes what the replica reports on to the log, the metrics and the services. */
function listen<M extends { readonly type: string }, R extends { readonly type: string }>(
  opened: Opened<M, R>,
) {
  const { config, follower, served, machine, metrics, host, replies, notices, life, log } = opened
  // Counted instead of logged, because a faulty member decides how often this happens.
  let newViewsRefused = 0
  const leads = () => served.progress.leader === served.name
  const enableFirst = firstFeatures({
    dataDir: opened.dataDir,
    readable: () => served.members.map(({ id }) => opened.communicator.readableBy(id)),
    isInUse: () => machine.sessionCount > 0 && served.notReady() === null,
    enable: async (features, timeoutMs) => {
      const voice = served.signing?.client
      // A PBFT replica without a client key can propose nothing.
      if (voice === null) return
      const requestSigner = voice === undefined ? null : new RequestSigner(voice)
      await new SessionClient(served, { requestSigner }).enable(features, timeoutMs)
    },
    fail: life.fail,
  })
  const events: ReplicaEvents = {
    failed: life.fail,
    note: (note: Note) => {
      if (LOGGED_NOTES.has(note.event))
        log.info({ ...note, memberId: notices.idOf() }, note.event.replaceAll('-', ' '))
      if (note.event === 'new-view-refused') newViewsRefused++
    },
    ticked: (now) => {
      follower.followFeatures(machine.features)
      follower.followMembers()
      served.noteProgress()
      enableFirst(now)
      opened.incidents.tick(now)
      const lateMs = metrics.times.ticked(now, 2 * config.timing.heartbeatMs, leads)
      if (config.protocol !== 'raft') return
      const { leader, term } = served.progress
      notices.follows(leader, term)
      if (lateMs !== null && served.members.length > 1) notices.heartbeatLate(lateMs)
    },
    applied: (entry, answers, ms) => {
      metrics.applied(ms / 1_000)
      notices.applied(entry.index, ms)
      opened.incidents.applied(entry.index, ms)
      replies?.applied(entry, answers)
    },
    snapshotSaved: (ms) => metrics.times.snapshotSaved(ms / 1_000),
    restoring: () => host.memory.look(),
  }
  const counters = ({ transfer }: Replica<M, R>): [string, number][] =>
    transfer === null
      ? []
      : [
          ['state_parts_fetched', transfer.counts.fetched],
          ['state_parts_own', transfer.counts.ours],
          ['state_lies_seen', transfer.counts.wrong],
          ['new_views_refused', newViewsRefused],
        ]
  return { events, counters }
}

/**
 * The core's notes that are logged in production. For PBFT none is included that messages of a
 * single faulty replica can trigger, because it could fill the disk that way. Contradictory
 * statements are reported by consensus/authentication/evidence.ts, which limits their number.
 */
const LOGGED_NOTES: ReadonlySet<string> = new Set([
  'became-leader',
  'became-candidate',
  'became-follower',
  'stepped-down-without-quorum',
  'stepped-down-slow-disk',
  'leader-disconnected',
  'log-truncated',
  'snapshot-taken',
  'snapshot-failed',
  'snapshot-installed',
  'peer-restarted',
  'transfer-started',
  'transfer-aborted',
  'log-damaged',
  'entries-filled',
  'log-healed',
  'repair-hopeless',
  // PBFT
  'request-timed-out',
  'tenure-over',
  'view-change-started',
  'view-change-joined',
  'view-change-timed-out',
  'new-view-sent',
  'new-view-accepted',
  'fetching-state',
  'state-fetched',
  'fetch-failed',
  'state-diverged',
  'epoch-begun',
  'mute',
])
