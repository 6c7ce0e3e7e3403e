/**
 * The promise `procedures`. The application waits for changes that another application makes. After
 * an event (events.ts), it must have noticed all of them, or have received an error.
 */
import { pick, type RandomState } from '../../../src/base/random.js'
import type { EtcdClient } from '../../../src/client/index.js'
import { openTables } from '../../../src/tables/index.js'
import type { Case, SeededPromise } from './case.js'
import { EVENTS, type Event, writeOtherKeys } from './events.js'
import { type Db, LAYOUT, type Program } from './program.js'
import type { Scene } from './scene.js'
import { sleep, until } from './site.js'

/** An idle procedure has no change for this long: two heartbeats of a watch, and a margin. */
const IDLE_MS = 12_000
const BUSY_MS = 2_000
const CHANGE_INTERVAL_MS = 300
/** Longer than every timeout that detects a failure, and than a lease or a job's claim. */
const NOTICE_MS_MAX = 60_000
const LAST = 'last'

interface Procedure {
  readonly api: 'EtcdClient' | 'tables'
  /** It must notice each change. Otherwise it may skip to the latest. */
  readonly notices: 'each, in order' | 'each' | 'the latest'
  /** Any outage may end it, because it has a lease and makes calls with a timeout. */
  readonly mayEnd?: true
  /** Runs until `signal` aborts. It calls `notice` for the changes that it observes. */
  run(program: Program, notice: (change: string) => void, signal: AbortSignal): Promise<void>
  change(etcd: EtcdClient, change: string): Promise<unknown>
}

const PROCEDURES: Readonly<Record<string, Procedure>> = {
  watch: {
    api: 'EtcdClient',
    notices: 'each, in order',
    async run({ etcd }, notice, signal) {
      // An earlier restore may have compacted revision 1.
      const startRevision = (await etcd!.get('watched'))!.createRevision
      for await (const { events } of etcd!.watch('watched', { startRevision, signal }))
        for (const { kv } of events) notice(kv.value.toString())
    },
    change: (etcd, change) => etcd.put('watched', change),
  },
  'live query': {
    api: 'tables',
    notices: 'the latest',
    async run(program, notice, signal) {
      for await (const row of program.tables!().watch(({ rows }) => rows.get('row'), { signal }))
        notice(row ?? '')
    },
    change: (etcd, change) =>
      withTables(etcd, (db) => db.write((tx) => tx.rows.set('row', change))),
  },
  'lock waiter': waiter('lock', async (etcd, work, signal) => {
    const lock = await etcd.lock('lock', { signal })
    await work().finally(() => lock.release())
  }),
  'election candidate': waiter('election', (etcd, work, signal) =>
    etcd.election('election').run('application', work, { signal }),
  ),
  'election observer': {
    api: 'EtcdClient',
    notices: 'the latest',
    mayEnd: true,
    async run({ etcd }, notice, signal) {
      for await (const { value } of etcd!.election('observed').observe({ signal }))
        notice(value.toString())
    },
    change: (etcd, change) => etcd.put('observed/leader', change),
  },
  worker: {
    api: 'tables',
    notices: 'each',
    async run(program, notice, signal) {
      const worker = program.tables!().work('jobs', notice, { concurrency: 4 })
      await new Promise((resolve) => signal.addEventListener('abort', resolve))
      await worker.close()
    },
    change: (etcd, change) => withTables(etcd, (db) => db.write((tx) => void tx.jobs.add(change))),
  },
}

/**
 * Waits for a lock or a leadership again and again. With each change, the other application gives
 * up its position and, unless it is the last change, joins the queue again behind the waiter.
 */
function waiter(
  name: string,
  hold: (etcd: EtcdClient, work: () => Promise<void>, signal: AbortSignal) => Promise<void>,
): Procedure {
  const prefix = `${name}/other-`
  return {
    api: 'EtcdClient',
    notices: 'the latest',
    mayEnd: true,
    async run({ etcd }, notice, signal) {
      const work = async () => {
        notice((await etcd!.get(`${name}-change`))?.value.toString() ?? '')
        await sleep(100)
      }
      while (!signal.aborted) await hold(etcd!, work, signal)
    },
    async change(etcd, change) {
      const { kvs } = await etcd.range(prefix, { prefix: true })
      await etcd.put(`${name}-change`, change)
      if (!change.startsWith(LAST)) await etcd.put(prefix + change, '')
      for (const { key } of kvs) await etcd.delete(key)
    },
  }
}

async function withTables(etcd: EtcdClient, work: (db: Db) => Promise<void>): Promise<void> {
  const db = openTables(etcd, LAYOUT, { onError() {} })
  await work(db).finally(() => db.close())
}

export const procedures: SeededPromise = (place) => {
  const { way, isSimulated } = place
  const names = Object.keys(PROCEDURES).filter(
    (name) => way.api === 'EtcdClient' || PROCEDURES[name]!.api === way.api,
  )
  const events = Object.entries(EVENTS).filter(
    ([, event]) =>
      event.appliesTo?.(place) !== false &&
      isSimulated !== (event.needsProcesses ?? way.needsProcesses ?? false),
  )
  const casesOf = (title: string, names: string[], [name, event]: [string, Event]): Case[] =>
    [false, true].map((isBusy) => ({
      name: `${isBusy ? 'busy' : 'idle'} ${title}, ${name}`,
      run: (scene, random) => liveThrough(scene, random, { names, event, isBusy }),
    }))
  // A procedure runs alone where that is cheap, since another's calls could repair its connection.
  if (isSimulated) return events.flatMap((one) => names.map((name) => casesOf(name, [name], one)))
  return [events.flatMap((one) => casesOf('procedures', names, one))]
}

async function liveThrough(
  scene: Scene,
  random: RandomState,
  { names, event, isBusy }: { names: readonly string[]; event: Event; isBusy: boolean },
): Promise<string[]> {
  const steps = event.draw(scene, random)
  const pauseMs = pick(random, scene.site.isSimulated ? [0, 3_000, 15_000] : [0, 3_000])
  await steps.beforeCluster?.()
  const program = await scene.start()
  await steps.beforeProcedures?.()
  const runs = names.map((name) => scene.own(new ProcedureRun(scene, name)))
  const forAll = <T>(step: (run: ProcedureRun) => Promise<T>) => Promise.all(runs.map(step))
  const change = (label: string) => forAll((run) => until('a change', () => run.change(label)))
  await forAll((run) => run.start(program))
  await steps.afterProcedures?.()

  let isOver = !isBusy
  const load = forAll(async (run) => {
    for (; !isOver; await sleep(CHANGE_INTERVAL_MS)) await run.change('busy').catch(() => {})
  })
  try {
    await sleep(isBusy ? BUSY_MS : IDLE_MS)
    await steps.happen({
      forget() {
        for (const run of runs) run.forgetChanges()
      },
      make: () => change('during'),
    })
    await sleep(pauseMs)
  } finally {
    isOver = true
    await load
  }
  await change('after')
  await writeOtherKeys(scene, 3)
  await change(LAST)

  const allowed = { mayEnd: event.mayEnd === true, mayStall: steps.locksOut === true }
  const violations = await forAll((run) => run.violation(allowed))
  return violations.flatMap((text) => (text === null ? [] : `${text} (${steps.details})`))
}

/** One running procedure, with the changes that it has noticed and those that it should notice. */
class ProcedureRun {
  readonly #scene: Scene
  readonly #name: string
  readonly #procedure: Procedure
  readonly #stop = new AbortController()
  readonly #noticed: string[] = []
  #acknowledged: string[] = []
  #changes = 0
  #end: { readonly error?: unknown } | null = null

  constructor(scene: Scene, name: string) {
    this.#scene = scene
    this.#name = name
    this.#procedure = PROCEDURES[name]!
  }

  /** Resolves once the procedure has noticed a change, and waits for the next. */
  async start(program: Program): Promise<void> {
    await until('the first change', () => this.change('first'))
    this.#procedure
      .run(program, (change) => void this.#noticed.push(change), this.#stop.signal)
      .then(
        () => ({}),
        (error) => ({ error }),
      )
      .then((end) => {
        this.#end = end
      })
    await until(`the ${this.#name} to start`, async () => {
      if (this.#end !== null) throw this.#end.error
      await this.change('first')
      await sleep(1_000)
      return this.#noticed.length > 0
    })
  }

  async change(label: string): Promise<void> {
    const [change, acknowledged] = [`${label}-${this.#changes++}`, this.#acknowledged]
    await this.#scene.asOtherApplication((etcd) => this.#procedure.change(etcd, change))
    acknowledged.push(change)
  }

  /** Excuses the changes so far, including those in flight. */
  forgetChanges(): void {
    this.#acknowledged = []
  }

  /** Waits for the procedure to catch up or end. Returns what is wrong with it, or null. */
  async violation(allowed: { mayEnd: boolean; mayStall: boolean }): Promise<string | null> {
    const { notices, mayEnd = allowed.mayEnd } = this.#procedure
    const due = notices === 'the latest' ? this.#acknowledged.slice(-1) : this.#acknowledged
    const missing = () => due.filter((change) => !this.#noticed.includes(change))
    // A worker has no result to reject, so it reports its error and keeps trying.
    const hasReported = () => allowed.mayStall && this.#scene.reported.length > 0
    const isSettled = () => this.#end !== null || missing().length === 0 || hasReported()
    await until('the changes', isSettled, NOTICE_MS_MAX).catch(() => {})

    const subject = `the ${this.#name}`
    if (notices === 'each, in order') {
      const noticed = this.#noticed.filter((change) => due.includes(change))
      const at = noticed.findIndex((change, at) => change !== due[at])
      if (at >= 0) return `${subject} missed a change: it got ${noticed[at]} instead of ${due[at]}`
    }
    if (!isSettled()) return `${subject} missed a change without an error: ${missing()[0]}`
    if (this.#end === null) return null
    const { error } = this.#end
    if (!(error instanceof Error && 'kind' in error))
      return `${subject} ended without a documented error: ${error}`
    return mayEnd ? null : `${subject} ended: ${error}`
  }

  close(): void {
    this.#stop.abort()
  }
}
