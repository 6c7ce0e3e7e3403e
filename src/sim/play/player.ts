/**
 * Runs one cluster for a user who watches it, acts on it, and steps through it in both directions.
 */
import { present } from '../../base/assert.js'
import type { Core } from '../../consensus/contract.js'
import { isBehaviourName } from '../../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../../consensus/ids.js'
import { runOptionsOf } from '../job.js'
import type { MessageInFlight } from '../network/network.js'
import { pbftSim } from '../pbft.js'
import type { SimProtocol } from '../protocol.js'
import { raftSim } from '../raft.js'
import type { RunOptions } from '../run/options.js'
import { Run } from '../run/run.js'
import { recipeOptions } from '../shrink/attempt.js'
import type { SwarmOptions } from '../swarm.js'
import { ACTIONS, type Action, type ActionName, actionWords, type Playground } from './actions.js'
import { faultFreePbftSim, withoutFaults } from './calm.js'
import { EventLog, nameOfRequest, Recorder } from './happenings.js'
import { pbftView } from './pbft-view.js'
import { SwitchableReplica } from './played-replica.js'
import { raftView } from './raft-view.js'
import type { LoggedEvent, MessageScene, NodeScene, Scene } from './scene.js'
import type { PlaygroundRun, RunSetup } from './story.js'
import type { ProtocolView } from './view.js'

/** Maximum simulated time that one step advances if nothing notable happens (ms). */
const STEP_MS_MAX = 2_000
/** Deadline of a write that the user starts (ms). */
const WRITE_MS = 10_000
/** Interval between ticks while the user's `timeout` action fast-forwards a node's clock (ms). */
const FAST_CLOCK_INTERVAL_MS = 0.05
/** How far a fast-forwarded clock advances with each tick (ms). */
const FAST_CLOCK_TICK_MS = 20

/** How many earlier scenes the first step back caches, so that further steps back are instant. */
const PAST_MAX = 300

interface Moment {
  readonly scene: Scene
  /** Length of the event log at this scene. */
  readonly happenings: number
}

export interface Player {
  readonly story: PlaygroundRun
  readonly scene: Scene
  /** Length of the event log at the moment that is shown. */
  readonly happenings: number
  happeningsFrom(number: number): readonly LoggedEvent[]
  /** Advances to time `ms`. Stops early if `isEnough` returns true after a new log entry. */
  advanceTo(ms: number, isEnough?: () => boolean): void
  step(): void
  stepBack(): void
  /** Goes to the moment after this number of events, in either direction. */
  seek(event: number): void
  /** Acts on the cluster at the moment that is shown. The later part of the run is discarded. */
  act(name: ActionName, on?: readonly string[]): void
}

export function newPlayer(story: PlaygroundRun): Player {
  if (story.protocol === 'raft') return new SimPlayer(raftSim, raftView, story)
  const isCalm = story.setting.type === 'calm'
  return new SimPlayer(isCalm ? faultFreePbftSim : pbftSim, pbftView, story)
}

class SimPlayer<M extends { readonly type: string }, R, O, C extends Core<M, R>>
  implements Player, Playground
{
  readonly #sim: SimProtocol<M, R, O, C>
  readonly #view: ProtocolView<M, R, C>
  readonly #about: Omit<PlaygroundRun, 'actions'>
  #actions: readonly Action[]
  /** Number of the user's actions that the current run has executed. */
  #done = 0
  #run: Run<M, R, O, C>
  #happenings: EventLog
  #flights: ReadonlyMap<string, MessageInFlight>
  #faulty = new Map<NodeId, SwitchableReplica<M, R, C>>()
  /** The replicas that are Byzantine now. */
  #partners = new Set<NodeId>()
  /** Cached scenes before the current one, oldest first. Empty until the first step back. */
  #past: Moment[] = []
  /** The earlier scene that is shown after a step back, or null to show the current one. */
  #shown: Moment | null = null
  /** The simulated time that is shown. It may lie between two events. */
  #nowMs = 0

  constructor(sim: SimProtocol<M, R, O, C>, view: ProtocolView<M, R, C>, story: PlaygroundRun) {
    const { actions, ...about } = story
    this.#sim = sim
    this.#view = view
    this.#about = about
    this.#actions = actions
    ;({ run: this.#run, happenings: this.#happenings, flights: this.#flights } = this.#begin())
  }

  get story(): PlaygroundRun {
    return { ...this.#about, actions: this.#actions }
  }

  get scene(): Scene {
    return this.#shown?.scene ?? this.#sceneOfRun()
  }

  #sceneOfRun(): Scene {
    const { world, cluster, failure, hasEnded } = this.#run
    const { ids, network } = cluster
    const links = ids.flatMap((from) => ids.map((to) => ({ from, to })))
    const { lost, delayed, delayMsMean } = network.faults
    return {
      atMs: this.#nowMs,
      event: world.events,
      traceHash: world.hash.toString(16).padStart(8, '0'),
      nodes: cluster.nodes.map((node) => this.#nodeScene(node)),
      messages: [...this.#flights.values()].flatMap((flight) => this.#messageScene(flight) ?? []),
      cutLinks: links.filter(({ from, to }) => network.isBlocked(from, to)),
      network: { lostPercent: lost * 100, delayMs: delayed * delayMsMean },
      failure: failure && { invariant: failure.invariant, message: failure.message },
      hasEnded,
    }
  }

  get happenings(): number {
    return this.#shown?.happenings ?? this.#happenings.count
  }

  happeningsFrom(number: number): readonly LoggedEvent[] {
    return this.#happenings.between(number, this.happenings)
  }

  advanceTo(ms: number, isEnough: () => boolean = () => false): void {
    this.#continueFromShown()
    let seen = this.happenings
    while (this.#run.world.nextAt <= ms && this.#event()) {
      if (this.happenings === seen) continue
      seen = this.happenings
      if (!isEnough()) continue
      this.#nowMs = this.#run.world.now
      return
    }
    this.#nowMs = Math.max(this.#nowMs, this.#run.hasEnded ? this.#run.world.now : ms)
  }

  step(): void {
    if (this.#shown !== null) {
      const { event } = this.#shown.scene
      this.#shown = this.#past.find(({ scene }) => scene.event > event) ?? null
      return
    }
    const { news } = this.#happenings
    const untilMs = this.#nowMs + STEP_MS_MAX
    while (this.#happenings.news === news && this.#run.world.nextAt <= untilMs && this.#event());
    this.#nowMs = this.#run.world.now
  }

  stepBack(): void {
    const { event } = this.scene
    const before = () => this.#past.findLast(({ scene }) => scene.event < event) ?? null
    if (before() === null) this.#recordPast(event)
    this.#shown = before()
    if (this.#shown === null) this.seek(0)
  }

  seek(event: number): void {
    this.#clearPast()
    if (event < this.#run.world.events) this.#restart()
    while (this.#run.world.events < event && this.#event());
    this.#nowMs = this.#run.world.now
  }

  act(name: ActionName, on: readonly string[] = []): void {
    this.#continueFromShown()
    const { events } = this.#run.world
    const action: Action = { event: events, name, on }
    this.#actions = [...this.#actions.slice(0, this.#done), action]
    // A replica can only become Byzantine if the run was started with that possibility.
    const [id = ''] = on
    if (name === 'behave' && !this.#faulty.has(id)) this.#repeatUpTo(events)
    this.#carryOut()
  }

  // The following members implement the `Playground` interface.

  get ids(): readonly NodeId[] {
    return this.#run.cluster.ids
  }

  get network() {
    return this.#run.cluster.network
  }

  node(id: string) {
    return present(this.#run.cluster.nodes.find((node) => node.id === id))
  }

  write(): void {
    this.#run.workload.write(WRITE_MS)
  }

  behave(id: string, kind: string | null): void {
    const behaviour = kind !== null && isBehaviourName(kind) ? kind : null
    this.#faulty.get(id)?.behave(behaviour)
    if (behaviour === null) this.#partners.delete(id)
    else this.#partners.add(id)
  }

  timeOut(id: string): void {
    const node = this.node(id)
    const { world } = this.#run
    const timerOf = () =>
      node.core === null ? null : this.#view.core(node.core, nameOfRequest).timer
    let before = 0
    const tick = () => {
      const timer = timerOf()
      if (timer === null || timer.elapsed < before || node.driver === null || node.paused) return
      before = timer.elapsed
      node.clock.leap(FAST_CLOCK_TICK_MS)
      node.driver.tick(node.clock.read())
      world.after(FAST_CLOCK_INTERVAL_MS, tick)
    }
    if (!node.leads) tick()
  }

  /** Continues from the moment that is shown. If it is in the past, repeats the run up to it. */
  #continueFromShown(): void {
    if (this.#shown === null) return this.#clearPast()
    this.seek(this.#shown.scene.event)
  }

  #clearPast(): void {
    this.#shown = null
    this.#past = []
  }

  /** Replays the run up to this event and caches its last scenes, so steps back are instant. */
  #recordPast(event: number): void {
    const firstNews = this.#happenings.newsBefore(event) - PAST_MAX
    this.#clearPast()
    this.#restart()
    while (this.#run.world.events < event) {
      const { news } = this.#happenings
      if (!this.#event()) break
      if (this.#happenings.news === news || news < firstNews) continue
      this.#nowMs = this.#run.world.now
      this.#past.push({ scene: this.#sceneOfRun(), happenings: this.#happenings.count })
    }
    this.#nowMs = this.#run.world.now
  }

  /** Performs the due actions, and runs the next event. Returns false if the run has ended. */
  #event(): boolean {
    this.#carryOut()
    return this.#run.step()
  }

  #carryOut(): void {
    for (;;) {
      const action = this.#actions[this.#done]
      if (action === undefined || action.event > this.#run.world.events) return
      this.#done++
      // After a user's action the cluster need not recover, but its responses must be correct.
      this.#run.runWithoutEnd()
      this.#happenings.add({ kind: 'action', node: null, text: actionWords(action), rule: null })
      this.#run.betweenEvents(() => ACTIONS[action.name].carryOut(this, action.on))
    }
  }

  /** Repeats the run up to this event. */
  #repeatUpTo(event: number): void {
    this.#restart()
    while (this.#run.world.events < event && this.#event());
  }

  #restart(): void {
    this.#done = 0
    ;({ run: this.#run, happenings: this.#happenings, flights: this.#flights } = this.#begin())
  }

  #begin() {
    const { setting, seed } = this.#about
    const happenings = new EventLog(() => run.world)
    this.#faulty = new Map()
    this.#partners = new Set()
    const sim = this.#recording(happenings)
    const story = (line: string) => happenings.line(line)
    const run: Run<M, R, O, C> = new Run({ ...this.#options(setting, seed), sim, story })
    const flights = run.cluster.network.recordFlights()
    if (setting.type === 'calm') {
      run.runWithoutEnd()
      // Deliver in order, as over TCP. Between real nodes, messages overtake each other only after
      // a reconnect.
      run.cluster.network.inOrder = true
      run.cluster.start()
    }
    return { run, happenings, flights }
  }

  #options(setting: RunSetup, seed: number): RunOptions {
    switch (setting.type) {
      case 'calm': {
        const changing = this.#actions.filter(({ name }) => name === 'behave')
        const liars = new Map(changing.map(({ on: [id = ''] }) => [id, 'silent' as const]))
        const adjust = (drawn: SwarmOptions) => ({ ...withoutFaults(drawn, setting), liars })
        return { seed, adjust }
      }
      case 'seed':
        return runOptionsOf(setting.job)
      case 'recipe':
        return recipeOptions(this.#sim, setting.recipe)
    }
  }

  #recording(happenings: EventLog): SimProtocol<M, R, O, C> {
    const { newByzantine, newChecker } = this.#sim
    const isCalm = this.#about.setting.type === 'calm'
    return {
      ...this.#sim,
      newChecker: () => new Recorder(newChecker(), this.#view, happenings),
      onlooker: new Recorder(null, this.#view, happenings),
      ...(newByzantine === undefined || !isCalm
        ? {}
        : {
            newByzantine: (_kind, about) => {
              // Share the live set, so that a replica colludes only with currently Byzantine ones.
              const partners = this.#partners
              const replica = new SwitchableReplica(newByzantine, { ...about, partners })
              this.#faulty.set(about.id, replica)
              return replica
            },
          }),
    }
  }

  #nodeScene(node: Run<M, R, O, C>['cluster']['nodes'][number]): NodeScene {
    const { id, alive, paused, refused, core } = node
    const { faulty } = this.#run.cluster
    const byzantine = this.#faulty.has(id)
      ? (this.#faulty.get(id)?.kind ?? null)
      : (faulty.byzantine.get(id) ?? null)
    const isUp = core === null ? 'starting' : 'up'
    return {
      id,
      life: refused ? 'refused' : !alive ? 'down' : paused ? 'paused' : isUp,
      byzantine,
      core: core && this.#view.core(core, nameOfRequest),
    }
  }

  /** Describes a message for drawing. Returns null for handshakes, which the core does not see. */
  #messageScene(flight: MessageInFlight): MessageScene | null {
    const { key, from, to, bytes, sentMs, arrivesMs, isLost } = flight
    if (bytes.length === 0) return null
    const message = this.#sim.protocol.decodeMessage(bytes)
    const words =
      message === null
        ? { type: 'Unreadable', short: '?', label: 'nobody can read this' }
        : this.#view.message(message, nameOfRequest)
    const { type, short, label } = words
    return { key, from, to, type, short, label, sentMs, arrivesMs, isLost }
  }
}
