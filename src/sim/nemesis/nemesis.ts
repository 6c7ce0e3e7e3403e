/**
 * The nemesis injects faults ("strikes"), each for a limited time. Each is drawn from its own
 * random generator, so one can be skipped (`mutedStrikes`) without changing the others.
 */
import { nextInt, pick, type RandomState } from '../../base/random.js'
import type { Core } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Cluster } from '../cluster.js'
import type { FaultCounts } from '../faults.js'
import { PRODUCTION_LIMITS } from '../limits.js'
import { NO_LINK_FAULTS } from '../network/network.js'
import { STREAM, streamOf } from '../streams.js'
import type { SwarmOptions } from '../swarm.js'
import { exponential, type World } from '../world.js'
import { FAULT_GENERATORS } from './kinds.js'
import { PREPARED_BY_ONE } from './moments.js'
import { FaultContext } from './stage.js'
import {
  describeStrike,
  drawTarget,
  type ExecutedStrike,
  type FaultGenerator,
  type FaultPlan,
  type Strike,
} from './strike.js'

/** Once the faults have ended, nodes that are down are restarted at this interval. */
const REVIVE_MS = 200
const SNAPSHOT_FAILS = 0.2
const SNAPSHOT_FLIPS = 0.3

export class Nemesis<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly #world: World
  readonly #swarm: SwarmOptions
  readonly #stage: FaultContext
  readonly #kinds: readonly FaultGenerator[]
  readonly #times: RandomState
  readonly #executed: ExecutedStrike[] = []
  #ordinal = 0
  /** Nodes that stay down after the faults. */
  #stayDead: ReadonlySet<NodeId> = new Set()

  constructor(
    world: World,
    counts: FaultCounts,
    swarm: SwarmOptions,
    cluster: Cluster<M, R, O, C>,
  ) {
    this.#world = world
    this.#swarm = swarm
    const { nodes, network, disturbance, membership } = cluster
    const noted = (event: string) => cluster.noted(event)
    const { quorum } = cluster
    const { frail } = cluster.faulty
    this.#stage = new FaultContext({
      ...{ world, swarm, counts, nodes, membership, network, disturbance, quorum, noted, frail },
      faulty: cluster.faulty.ids,
    })
    network.slowMs = swarm.slowLinkMs ?? 0
    if (network.slowMs > 0) counts.add('links-slow')
    const { preparesAlone } = swarm.limits ?? PRODUCTION_LIMITS
    const kinds = preparesAlone ? [PREPARED_BY_ONE] : FAULT_GENERATORS
    this.#kinds = kinds.filter(({ kind }) => swarm.kinds.has(kind))
    this.#times = streamOf(world.seed, STREAM.strikeTimes)
  }

  get executed(): readonly ExecutedStrike[] {
    return this.#executed
  }

  start(): void {
    if (this.#swarm.faultFree) return
    const { network, disturbance } = this.#stage
    this.#stage.active = true
    network.faults = this.#swarm.link
    disturbance.snapshotFails = this.#swarm.kinds.has('snapshot-failed') ? SNAPSHOT_FAILS : 0
    const flips = this.#swarm.kinds.has('snapshot-piece-flipped')
    disturbance.snapshotFlips = flips ? SNAPSHOT_FLIPS : 0
    if (this.#kinds.length > 0) this.#next()
  }

  /**
   * Ends all faults. Failed nodes restart and suspended ones resume, except that those of
   * `stayDead` are stopped until `reviveRest`.
   */
  stop(stayDead: ReadonlySet<NodeId> = new Set()): void {
    this.#stayDead = stayDead
    const { network, disturbance, nodes } = this.#stage
    this.#stage.active = false
    network.faults = NO_LINK_FAULTS
    network.heal()
    network.unclog()
    disturbance.slowDiskMs = 0
    disturbance.slowDiskOf = undefined
    disturbance.slowMachineMs = 0
    disturbance.snapshotFails = 0
    disturbance.snapshotFlips = 0
    for (const node of nodes) {
      node.disarm()
      node.putDiskBack()
      node.disk.repair()
      node.clock.thaw()
      node.clock.setRight()
      node.clock.drift(null)
      node.cutClients('none')
      node.resume()
      if (stayDead.has(node.id)) node.kill('process')
    }
    this.#revive()
  }

  /** Stops these nodes until `reviveRest`. */
  stopNodes(ids: ReadonlySet<NodeId>): void {
    this.#stayDead = ids
    for (const node of this.#stage.nodes) if (ids.has(node.id)) node.kill('process')
  }

  reviveRest(): void {
    this.#stayDead = new Set()
  }

  /** Periodically restarts nodes that are down, since earlier disk faults can still crash them. */
  #revive(): void {
    for (const node of this.#stage.nodes)
      if (!node.alive && !this.#stayDead.has(node.id)) node.start()
    this.#world.after(REVIVE_MS, () => this.#revive())
  }

  #next(): void {
    const ordinal = this.#ordinal++
    this.#stage.later(exponential(this.#times, this.#swarm.nemesisMsMean), () => {
      this.#strike(ordinal)
      this.#next()
    })
  }

  #strike(ordinal: number): void {
    const { kind, blow, strike } = this.#draw(ordinal)
    const { mutedStrikes, kept } = this.#swarm
    if (mutedStrikes.has(ordinal) || kept.strikes?.has(ordinal) === false) return
    const met = blow.carryOut(this.#stage, strike)
    if (met === null) return
    const executed = { ...strike, met }
    this.#executed.push(executed)
    this.#world.tell(() => describeStrike(executed))
    if (kind.countsItself !== true) this.#stage.counts.add(strike.kind)
  }

  #draw(ordinal: number): { kind: FaultGenerator; blow: FaultPlan; strike: Strike } {
    const r = streamOf(this.#world.seed, STREAM.strike, ordinal)
    const kind = pick(r, this.#kinds)
    const target = drawTarget(r)
    const outageMs = nextInt(r, 20, this.#swarm.outageMsMax)
    const blow = kind.draw(r, this.#swarm)
    const durationMs = blow.durationMs ?? outageMs
    const { parameters } = blow
    const atMs = this.#world.now
    const strike = { ordinal, atMs, kind: kind.kind, target, durationMs, parameters }
    return { kind, blow, strike }
  }
}
