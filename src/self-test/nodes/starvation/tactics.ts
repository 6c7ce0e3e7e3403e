/**
 * The ways in which a faulty replica uses timing and volume. Each draws its own targets, sizes and
 * delays. None forges a signature or contradicts a vote.
 */
import type { Request } from '../../../consensus/contract.js'
import type { NodeId } from '../../../consensus/ids.js'
import { FORWARD_REQUESTS_MAX } from '../../../consensus/pbft/codec.js'
import { GATE, type Message, type Status } from '../../../consensus/pbft/messages.js'
import { bytesOf } from '../../../consensus/pbft/requests/size.js'
import { isPrimary, primary } from '../../../consensus/pbft/state.js'
import { sizeOf } from '../../../consensus/request-size.js'
import type { Cluster } from '../cluster.js'
import type { StarvationMark } from '../marks.js'
import type { FaultyCore, Tactic } from './faulty-core.js'

const NEVER = Number.POSITIVE_INFINITY
/** The delays that tactics draw, in request timeouts. They lie on either side of each timeout. */
const DELAYS = [0.3, 0.8, 1.7, 2.7, 3.3, 5.5, 8, 15, NEVER, NEVER]
const JUNK_BYTES = [16, 1_000, 3_900, 20_000, 150_000, 1_400_000]
/** Limits per tactic and round. They only keep a run cheap. */
const FLOOD_MS_MAX = 1_000
const BACKLOG_BYTES_MAX = 4_000_000
const FED_BYTES_MAX = 6_000_000
const REPLAYED_BYTES_MAX = 2_000_000
const FORWARD_BYTES_MAX = 500_000
/** A backlog is forwarded at this share of the uplink's rate, so that other messages still pass. */
const UPLINK_SHARE = 0.9

export interface Attacker {
  readonly cluster: Cluster
  readonly core: FaultyCore
  readonly victims: readonly NodeId[]
  /** The largest request that the links can carry in time (docs/sizing.md#network). */
  readonly requestBytesMax: number
  readonly uplinkBytesPerMs: number
  /** The last write of each idle client. The replicas have already ignored one late copy. */
  readonly lastWrites: readonly Request[]
  readonly acted: () => void
  readonly describe: (parameters: object) => void
}

interface TacticKind {
  /** The coverage mark that counts the uses of the tactic. */
  readonly mark: StarvationMark
  /** The probability that a round includes the tactic. Higher if only a primary can use it. */
  readonly share: number
  readonly create: (attacker: Attacker) => Tactic
}

export const TACTICS: readonly TacticKind[] = [
  { mark: 'requests-delayed', share: 0.75, create: delayRequests },
  { mark: 'junk-ordered', share: 0.75, create: orderJunk },
  { mark: 'messages-delayed', share: 0.4, create: delayMessages },
  { mark: 'messages-replayed', share: 0.4, create: replay },
  { mark: 'backlog-sent', share: 0.5, create: sendBacklog },
  { mark: 'waiting-acknowledged', share: 0.4, create: acknowledgeWaiting },
  { mark: 'last-writes-replayed', share: 0.7, create: replayLastWrites },
  { mark: 'position-falsified', share: 0.5, create: reportFalsePositions },
  { mark: 'primary-accused', share: 0.4, create: accusePrimary },
]

/** While the faulty replica is the primary, it orders the requests of others late or never. */
function delayRequests({ cluster, core, acted, describe }: Attacker): Tactic {
  const ms = drawDelay(cluster)
  const share = cluster.one(0.5, 1, 1, 1)
  // A delay that grows gradually keeps replies flowing, which postpones the clients' broadcasts.
  const growsFrom = cluster.world.chance(0.3) ? cluster.world.now : null
  describe({ ms, share, growsFrom })
  return {
    inputDelay: (input) => {
      const isForward = input.type === 'Receive' && input.message.type === 'Forward'
      if (!(isForward || input.type === 'Propose') || !isPrimary(core.state)) return 0
      if (!cluster.world.chance(share)) return 0
      acted()
      return growsFrom === null ? ms : Math.min(ms, (cluster.world.now - growsFrom) / 2)
    },
  }
}

/** The faulty replica sends some types of messages to some peers late or never. */
function delayMessages(attacker: Attacker): Tactic {
  const { cluster, acted } = attacker
  const ms = drawDelay(cluster)
  const share = cluster.one(0.15, 0.5, 1)
  const types = new Set(Object.keys(GATE).filter(() => cluster.world.chance(share)))
  const targets = drawTargets(attacker)
  attacker.describe({ ms, types: [...types] })
  return {
    sendDelay: (to, { type }) => {
      if (!types.has(type) || !targets().includes(to)) return 0
      acted()
      return ms
    },
  }
}

/** The faulty replica repeats recorded messages, and forwards the requests that they contain. */
function replay(attacker: Attacker): Tactic {
  const { cluster, core, acted } = attacker
  const targets = drawTargets(attacker)
  let bytes = 0
  return {
    tick: drawRate(cluster, () => {
      if (core.recorded.length === 0 || bytes > REPLAYED_BYTES_MAX) return
      const message = cluster.one(...core.recorded)
      const requests = requestsIn(message)
      const isForwarded = requests.length > 0 && cluster.world.chance(0.7)
      for (const request of requests) bytes += sizeOf(request)
      const forward = {
        type: 'Forward',
        requests: requests.slice(0, FORWARD_REQUESTS_MAX),
      } as const
      core.send(targets(), isForwarded ? forward : message)
      acted()
    }),
  }
}

function requestsIn(message: Message): readonly Request[] {
  if (message.type === 'Forward') return message.requests
  return 'batch' in message ? (message.batch?.requests ?? []) : []
}

/** While the faulty replica is the primary, it orders its own requests at a steady rate. */
function orderJunk(attacker: Attacker): Tactic {
  const { cluster, core, acted } = attacker
  const bytes = drawJunkBytes(attacker)
  const bytesPerMs = cluster.one(50, 300, 300)
  const intervalMs = Math.max(cluster.one(150, 400, 800), bytes / bytesPerMs)
  const count = Math.min(16, Math.ceil((bytesPerMs * intervalMs) / bytes))
  attacker.describe({ count, bytes, intervalMs })
  return {
    tick: every(cluster, intervalMs, () => {
      if (!core.state.active || !isPrimary(core.state)) return
      core.inject({ type: 'Propose', requests: core.junk(count, bytes, count) })
      acted()
    }),
  }
}

/** The faulty replica forwards a backlog of its own requests, whole or split among its targets. */
function sendBacklog(attacker: Attacker): Tactic {
  const { cluster, core, acted } = attacker
  const targets = drawTargets(attacker)
  const bytes = drawJunkBytes(attacker)
  const perSignature = cluster.one(1, FORWARD_REQUESTS_MAX)
  const perMessage = Math.min(FORWARD_REQUESTS_MAX, Math.ceil(FORWARD_BYTES_MAX / bytes))
  let left = Math.min(cluster.one(200, 1_000, 1_000, 4_000), Math.floor(BACKLOG_BYTES_MAX / bytes))
  const isSplit = cluster.world.chance(0.3)
  attacker.describe({ count: left, bytes, perSignature, isSplit })
  return {
    tick: every(cluster, cluster.one(20, 20, 200), () => {
      const [count, all] = [Math.min(left, perMessage), targets()]
      if (count === 0 || all.length === 0) return
      left -= count
      const to = isSplit ? [cluster.one(...all)] : all
      core.send(to, { type: 'Forward', requests: core.junk(count, bytes, perSignature) })
      acted()
    }),
  }
}

/**
 * The faulty backup keeps a backlog of acknowledged requests at the primary. It also gives the
 * backups requests, and acknowledges each through the primary while they time it.
 */
function acknowledgeWaiting(attacker: Attacker): Tactic {
  const { cluster, core, victims, acted } = attacker
  const bytes = cluster.one(16, 16, 5_000)
  // The backlog has the first session. Each later request has its own.
  const first = cluster.world.int(1, 2 ** 30)
  let [session, seq] = [first, 0]
  attacker.describe({ bytes })
  const backlog = feedPrimary(attacker, () => core.request(first, ++seq, 20_000))
  const acknowledge = every(cluster, 400, () => {
    const leader = primary(core.state)
    const backups = victims.filter((id) => id !== leader)
    core.send(backups, { type: 'Forward', requests: core.request(session, 1, bytes) })
    core.send([leader], { type: 'Forward', requests: core.request(session++, 1e6 + 1, 16, 1e6) })
    acted()
  })
  return {
    tick: () => {
      if (!core.state.active || !victims.includes(primary(core.state))) return
      acknowledge()
      backlog()
    },
  }
}

/** The faulty backup forwards the last write of each idle client, which nothing has acknowledged. */
function replayLastWrites(attacker: Attacker): Tactic {
  const { core, victims, lastWrites, acted } = attacker
  const left = [...lastWrites]
  const feed = feedPrimary(attacker, () => {
    if (left.length > 0) acted()
    return left.splice(0, 1)
  })
  return {
    tick: () => {
      if (core.state.active && victims.includes(primary(core.state))) feed()
    },
  }
}

/**
 * Returns a tick handler that forwards requests to the primary faster than it can propose them, and
 * votes against it.
 */
function feedPrimary(
  { cluster: { world }, core, uplinkBytesPerMs }: Attacker,
  next: () => Request[],
): () => void {
  let [dueAt, bytes] = [world.now, 0]
  return () => {
    dueAt = Math.max(dueAt, world.now - 20)
    while (dueAt <= world.now && bytes < FED_BYTES_MAX) {
      const requests = next()
      if (requests.length === 0) return
      core.send([primary(core.state)], { type: 'Forward', requests })
      core.state.tenure.isOver = true
      const size = bytesOf({ time: 0, requests })
      bytes += size
      dueAt += size / (UPLINK_SHARE * uplinkBytesPerMs)
    }
  }
}

/** The faulty replica falsifies fields of its Status messages, and sends additional ones. */
function reportFalsePositions(attacker: Attacker): Tactic {
  const { cluster, core, acted } = attacker
  const { world } = cluster
  const targets = drawTargets(attacker)
  const drawNumber = (): ((truth: number) => number) =>
    cluster.one(
      (truth: number) => truth,
      () => 0,
      (truth: number) => world.int(0, truth),
      (truth: number) => world.int(0, truth),
      (truth: number) => truth + world.int(1, 1_000),
    )
  const [executed, stable] = [drawNumber(), drawNumber()]
  const view = world.chance(0.3) ? drawNumber() : (truth: number) => truth
  const flags: Partial<Status> = {
    isOver: world.chance(0.5),
    isUnfit: world.chance(0.2),
    ...(world.chance(0.2) && { active: false }),
    ...(world.chance(0.3) && { hasLostPrimary: true }),
  }
  attacker.describe(flags)
  let last: Status | null = null
  const falsified = (status: Status): Message => {
    acted()
    const numbers = { executed: executed(status.executed), stable: stable(status.stable) }
    return { ...status, ...flags, ...numbers, view: view(status.view) }
  }
  return {
    rewrite: (message) => {
      if (message.type !== 'Status') return message
      last = message
      return falsified(message)
    },
    tick: drawRate(cluster, () => last !== null && core.send(targets(), falsified(last))),
  }
}

/** The faulty replica leaves the view as soon as one other does, and perhaps once for no reason. */
function accusePrimary({ cluster, core, acted, describe }: Attacker): Tactic {
  const { state } = core
  let isUnprovoked = cluster.world.chance(0.3)
  describe({ isUnprovoked })
  return {
    tick: () => {
      if (!state.active || isPrimary(state)) return
      if (!isUnprovoked && ![...state.viewChanges.values()].some(({ view }) => view > state.view))
        return
      isUnprovoked = false
      state.primarySuspected = true
      acted()
    },
  }
}

function drawDelay(cluster: Cluster): number {
  return cluster.one(...DELAYS) * cluster.plan.timing.electionTimeoutMs
}

function drawJunkBytes({ cluster, requestBytesMax }: Attacker): number {
  return cluster.one(...JUNK_BYTES.filter((bytes) => bytes <= requestBytesMax))
}

/** Returns a function that selects the primary, one backup, all backups or all correct replicas. */
function drawTargets({ cluster, core, victims, describe }: Attacker): () => readonly NodeId[] {
  const at = cluster.world.int(0, victims.length - 2)
  const backups = () => victims.filter((id) => id !== primary(core.state))
  const oneBackup = () => backups().slice(at, at + 1)
  const thePrimary = () => victims.filter((id) => id === primary(core.state))
  const targets = cluster.one(oneBackup, oneBackup, thePrimary, backups, () => victims)
  describe({ targets: targets() })
  return targets
}

/** Returns a tick handler that runs the action either at a low rate, or as a short flood. */
function drawRate(cluster: Cluster, action: () => void): () => void {
  const { world } = cluster
  if (world.chance(0.5)) return every(cluster, cluster.one(50, 300), action)
  const from = world.now + world.int(0, 2 * FLOOD_MS_MAX)
  const perTick = cluster.one(4, 16)
  return () => {
    if (world.now < from || world.now > from + FLOOD_MS_MAX) return
    for (let i = 0; i < perTick; i++) action()
  }
}

/** Returns a tick handler that runs the action at most once in each interval. */
function every({ world }: Cluster, intervalMs: number, action: () => void): () => void {
  let dueAt = world.now
  return () => {
    if (world.now < dueAt) return
    dueAt = Math.max(dueAt + intervalMs, world.now)
    action()
  }
}
