/** Runs one seed's plan: the setup, the clients and faults, a settling period, and the checks. */
import { setMaxListeners } from 'node:events'
import type { Layout } from '../api/api.js'
import { messageOf } from '../api/errors.js'
import type { StoredJob } from '../format/jobs.js'
import { CRONS, folderOf } from '../format/paths.js'
import type { SimulationContext } from './api.js'
import { Client } from './client.js'
import { seededChoicesOf } from './entropy.js'
import { Faults } from './faults.js'
import { Instance } from './instance.js'
import { SimulatedConnection } from './link.js'
import { CheckTables, ObservedTables } from './observed.js'
import type { Fault, Plan } from './plan.js'
import { type Actor, Runtime } from './runtime.js'
import type { Settings } from './settings.js'
import { SimulatedStore } from './store.js'
import { formatError, formatSeconds, jobName } from './words.js'

/** How long the application may take to finish something, once the faults have ended. */
const WAIT_MS_MAX = 600_000
/**
 * After the faults, a busy application times out once it has doubled the run's event count. It gets
 * at least this many further events and this much simulated time.
 */
const WAIT_EVENTS_MIN = 50_000
const BUSY_MS_MIN = 30_000
const POLL_INTERVAL_MS = 1_000
const UNSETTLED =
  'It awaits a promise that never settles, or loops without end. ' +
  'All instances share module state, so a kill can leave a module-level queue or lock blocked. ' +
  'Real asynchronous work, such as import(), zlib or an addon, never ends in simulated time'

export class SeedRun {
  readonly settings: Settings
  readonly plan: Plan
  readonly runtime: Runtime
  readonly store = new SimulatedStore()
  readonly faults: Faults
  readonly instances: readonly Instance[]
  readonly counts = { commits: 0, calls: 0, attempts: 0 }
  /** The exception of each job's last attempt, by the job's key. */
  readonly thrown = new Map<string, unknown>()
  readonly #attempts = new Map<string, number>()
  readonly #clients = new Set<Client>()
  readonly #load = new AbortController()
  #outside: unknown
  #checks: CheckTables | null = null

  constructor(settings: Settings, plan: Plan) {
    this.settings = settings
    this.plan = plan
    this.runtime = new Runtime(plan.seed, settings.startAt)
    this.faults = new Faults(this.runtime.world, plan)
    this.instances = Array.from(
      { length: settings.instances },
      (_, at) => new Instance(this, at + 1),
    )
    this.runtime.onUncaught = (error, actor) => this.uncaught(error, actor)
    this.runtime.onExit = (code, actor) => this.#exit(code, actor)
    setMaxListeners(0, this.#load.signal)
    this.#after(0, () => this.runtime.as(this.runtime.outside, () => this.#run()))
  }

  get isLoadOver(): boolean {
    return this.#load.signal.aborted
  }

  contextOf(name: string, signal = this.#load.signal): SimulationContext<unknown> {
    const { runtime } = this
    return {
      name,
      outside: this.#outside,
      signal,
      draw: seededChoicesOf(runtime),
      trueNow: runtime.trueNow,
    }
  }

  /** Counts a start of this job, and returns the total. `job.attempt` omits aborted starts. */
  countAttempt(job: string): number {
    this.counts.attempts++
    this.#attempts.set(job, (this.#attempts.get(job) ?? 0) + 1)
    return this.#attempts.get(job) ?? 0
  }

  committed(isFromApplication: boolean): void {
    if (isFromApplication) this.counts.commits++
    void this.#checkAlways()
  }

  /** Handles an uncaught error. An outage may end a client or process; any other error is a bug. */
  uncaught(error: unknown, { process, name }: Actor): void {
    const { kind, code } = Object(error)
    const isOutage = kind === 'Unavailable' || kind === 'Indeterminate'
    const instance = this.instances.find(({ life }) => life?.process === process)
    const { signal } = instance?.life?.load ?? this.#load
    const isStopping = kind === 'Closed' && instance?.life?.isStopping
    if (isStopping || (signal.aborted && (error === signal.reason || code === 'ABORT_ERR'))) {
      if (instance?.life) instance.life.started ??= { service: undefined }
    } else if (isOutage) instance?.exit(`crashes, since nothing catches ${formatError(error)}`)
    else if (process.isAlive) this.#fail(`${instance?.name ?? name} has thrown`, error)
  }

  /** Fails the seed on an assertion error, which a job retry or a client could otherwise hide. */
  failIfAssertion(error: unknown, where: string): void {
    const isAssertion = Object(error).name === 'AssertionError' || 'matcherResult' in Object(error)
    if (isAssertion) this.#fail(`${where} has thrown`, error)
  }

  #exit(code: unknown, { process, name }: Actor): void {
    const what = `calls process.exit(${code})`
    const instance = this.instances.find(({ life }) => life?.process === process)
    if (instance !== undefined) instance.exit(what)
    else if (process.isAlive) this.runtime.fail({ reason: 'Failed', text: `${name} ${what}` })
  }

  async #run(): Promise<void> {
    const { runtime, plan, settings } = this
    const { program, first, next } = settings
    await this.#step('outside', async () => {
      this.#outside = await program.outside?.()
    })
    if (program.setup)
      await this.#withTables('setup', first.layout, async (db) => {
        await program.setup?.(db, this.#outside)
        await db.close()
      })
    if (program.always)
      this.#checks = new CheckTables(
        new SimulatedConnection(this, runtime.outside.process, null),
        bothLayouts(settings),
        runtime.trueNow,
      )
    await this.#checkAlways()

    for (const instance of this.instances) instance.start()
    const at = (atMs: number, task: () => void) =>
      this.#after(Math.max(0, atMs - runtime.world.now), task)
    for (const { number, atMs } of plan.clients) at(atMs, () => void this.#runClient(number))
    for (const fault of plan.faults)
      if (fault.site === 'time') at(fault.atMs, () => this.#strike(fault))
    for (const { instance, atMs } of plan.deploys)
      at(atMs, () => next && this.instances[instance]?.deploy(next))
    const lastMs = Math.max(
      plan.durationMs,
      ...[...plan.clients, ...plan.deploys].map(({ atMs }) => atMs + 1),
    )
    await runtime.outside.process.sleep(Math.max(0, lastMs - runtime.world.now))

    for (const instance of this.instances) instance.endLoad()
    this.#load.abort()
    await this.#settle()
    await this.#checkAlways()
    if (program.atEnd)
      await this.#withTables('atEnd', (next ?? first).layout, (db) =>
        program.atEnd?.(db, this.#outside),
      )
    // Wait briefly, so that a check that `atEnd` forgot to await still counts.
    await runtime.outside.process.sleep(POLL_INTERVAL_MS)
    runtime.isOver = true
  }

  async #settle(): Promise<void> {
    const { runtime, faults, store, settings, instances } = this
    const { world } = runtime
    const sleep = (ms: number) => runtime.outside.process.sleep(ms)
    // Limit the wait: an application that crashes at each start keeps postponing `faults.endAt`.
    const limit = Math.max(world.now, faults.endAt) + Math.max(WAIT_MS_MAX, settings.settleMs)
    const starting = () => instances.find(({ life }) => !life?.started || life.isStopping)
    const [from, eventsMax] = [world.now, world.events + Math.max(world.events, WAIT_EVENTS_MIN)]
    // Also limit the events: a loop that never sleeps would need minutes of real time.
    const isLate = () =>
      world.now >= limit || (world.events > eventsMax && world.now > from + BUSY_MS_MIN)
    while (!isLate() && (this.#clients.size > 0 || starting())) await sleep(POLL_INTERVAL_MS)
    const waitedMs = world.now - from
    const [client, instance] = [[...this.#clients][0], starting()]
    if (instance !== undefined)
      return this.#neverEnds(
        `\`instance\` has not returned on ${instance.name}`,
        waitedMs,
        ' A loop in it has to end with `signal`.',
      )
    if (client !== undefined)
      return this.#neverEnds(
        client.waitsFor ? `${client.waitsFor} has not returned` : `${client.name} has not ended`,
        waitedMs,
      )

    const calmAt = world.now
    const endAt = () => Math.max(calmAt, Math.min(faults.endAt, limit)) + settings.settleMs
    while (world.now < endAt()) await sleep(Math.ceil(endAt() - world.now))
    while (world.now < endAt() + WAIT_MS_MAX && store.jobsLeft(runtime.trueNow()).length > 0)
      await sleep(5 * POLL_INTERVAL_MS)
    for (const { life } of instances)
      for (const { path, number, beganAt } of life?.db?.attempts ?? []) {
        const { claim, attempts } = store.job(path)
        if (claim !== undefined && attempts === number && world.now - beganAt >= WAIT_MS_MAX)
          this.#neverEnds(`the handler of ${jobName(path)} has not ended`, world.now - beganAt)
      }
    for (const [path, job] of store.jobsLeft(runtime.trueNow()))
      if (folderOf(path) !== CRONS) this.#left(path, job)
  }

  /**
   * Reports a job that is unfinished at the end. This is normally only a warning, because a fake
   * service may reject the job on purpose, or `atEnd` may expect it.
   */
  #left(path: string, { error, attempts }: StoredJob): void {
    const thrown = this.thrown.get(path)
    if (['TypeError', 'ReferenceError'].includes(Object(thrown).name))
      return this.#fail(`the handler of ${jobName(path)} keeps throwing`, thrown)
    if (error === undefined && attempts !== undefined) return
    const what = error === undefined ? 'is due, and no worker has taken it' : 'keeps failing'
    const text = `simulateTables: after the faults, a job of ${folderOf(path)} ${what}`
    const detail = `seed ${this.plan.seed}: ${error ?? jobName(path)}`
    process.emitWarning(text, { type: 'QuorateWarning', detail })
  }

  #strike(fault: Fault): void {
    const instance = this.instances[fault.instance ?? -1]
    if (instance?.life === null && fault.kind !== 'clocks') return
    this.faults.note(fault)
    if (instance !== undefined) return instance.strike(fault, '')
    this.runtime.tellFault(`no instance can reach the store for ${formatSeconds(fault.ms)}`)
    for (const one of this.instances) one.cut(fault.ms, null)
  }

  async #runClient(number: number): Promise<void> {
    const client = new Client(this, number)
    const actor = this.runtime.outside.process.actor(client.name)
    this.#clients.add(client)
    try {
      await this.runtime.as(actor, () =>
        this.settings.program.client?.(client.service, this.contextOf(client.name)),
      )
    } catch (error) {
      this.uncaught(error, actor)
    }
    this.#clients.delete(client)
  }

  /** Runs the `always` check. Its reads take no simulated time, so it sees the last commit. */
  async #checkAlways(): Promise<void> {
    const checks = this.#checks
    if (checks === null) return
    const { runtime, settings } = this
    const read = () => checks.read((view) => settings.program.always?.(view, this.#outside))
    await this.#step('always', () => runtime.as(runtime.outside, read))
  }

  /** Runs a callback such as `setup`, without faults. Never resolves if the callback fails. */
  #step(name: string, call: () => unknown): Promise<void> {
    let isOpen = true
    const waitMs = WAIT_MS_MAX + this.settings.settleMs
    this.runtime.outside.process.after(
      waitMs,
      () => this.#neverEnds(`\`${name}\` has not returned`, waitMs),
      () => isOpen,
    )
    return new Promise((ended) => ended(call())).then(
      (result) => {
        isOpen = false
        if (result !== false) return
        this.runtime.fail({ reason: 'Failed', text: `\`${name}\` has returned false` })
        return new Promise(() => {})
      },
      (error) => {
        this.#fail(`\`${name}\` has failed`, error)
        return new Promise(() => {})
      },
    )
  }

  #withTables(name: string, layout: Layout, call: (db: ObservedTables) => unknown): Promise<void> {
    const process = this.runtime.processOf(name)
    const open = () =>
      new ObservedTables(
        this,
        process,
        new SimulatedConnection(this, process, null),
        layout,
        () => {},
      )
    return this.#step(name, () => this.runtime.as(process.main, () => call(open())))
  }

  #after(ms: number, task: () => unknown): void {
    this.runtime.outside.process.after(ms, task)
  }

  #fail(what: string, cause: unknown): void {
    const message =
      typeof Object(cause).message === 'string' ? Object(cause).message : messageOf(cause)
    this.runtime.fail({ reason: 'Failed', text: `${what}: ${message}`, cause })
  }

  #neverEnds(what: string, ms: number, advice = ''): void {
    const text = `${what} within ${formatSeconds(ms)} of simulated time. ${UNSETTLED}.${advice}`
    this.runtime.fail({ reason: 'NeverEnds', text })
  }
}

/** Merges both layouts, but omits the new version's indexes, which must wait for the deploy. */
function bothLayouts({ first, next }: Settings): Layout {
  const added = Object.entries(next?.layout ?? {}).map(([name, { kind, schema }]) => [
    name,
    { kind, schema },
  ])
  return { ...Object.fromEntries(added), ...first.layout }
}
