/** One simulated process's connection to the store. It injects the faults that target commits. */
import { nextUint32, type RandomState } from '../../base/random.js'
import { ClientError } from '../../client/errors.js'
import { retryClassOf, Txn } from '../../client/etcd/txn.js'
import type { WatchBatch } from '../../client/etcd/watch.js'
import type { TxnRequest, TxnResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Source } from '../store/store.js'
import { Sleeper } from '../store/waiting.js'
import type { Instance } from './instance.js'
import type { Process } from './runtime.js'
import type { SeedRun } from './seed.js'
import type { Changes, Watcher } from './store.js'
import { formatSeconds, jobName } from './words.js'

/** The default timeout of an EtcdClient. */
const TIMEOUT_MS = 5_000
/** A delayed commit arrives this long after the end of the outage. */
const LATE_MS = 500

interface Exchange<T> {
  answer(result: T): void
  /** Drops the response, so the sender waits until its timeout. */
  lose(): void
}

export class SimulatedConnection implements Source {
  /** The client, job or instance that last wrote each path, for attribution in the trace. */
  readonly authors = new Map<string, string>()
  readonly #seed: SeedRun
  readonly #process: Process
  /** Null for the connection of the test's checks, whose requests take no time and never fail. */
  readonly #instance: Instance | null
  readonly #random: RandomState
  /** Maps each watcher to a function that notifies it of a broken connection. */
  readonly #watchers = new Map<Watcher, () => void>()

  constructor(seed: SeedRun, process: Process, instance: Instance | null) {
    this.#seed = seed
    this.#process = process
    this.#instance = instance
    this.#random = seed.runtime.randomOf(`link of ${process.name}`)
  }

  txn(options: { readonly timeoutMs?: number | undefined } = {}): Txn {
    return new Txn((request) =>
      this.#send<TxnResponse>(options.timeoutMs ?? TIMEOUT_MS, (exchange) => {
        if (retryClassOf(request) === 'read') exchange.answer(this.#seed.store.execute(request))
        else this.#arrive(request, exchange)
      }),
    )
  }

  grant(...values: [seconds: number, id?: string]): ReturnType<Source['grant']> {
    return this.#send(
      TIMEOUT_MS,
      ({ answer }) => void this.#seed.store.grant(...values).then(answer),
    )
  }

  watch(
    key: Uint8Array,
    { signal, onDisconnect }: Parameters<Source['watch']>[1],
  ): ReturnType<Source['watch']> {
    const { store, runtime } = this.#seed
    const [batches, sleeper] = [[] as WatchBatch[], new Sleeper()]
    let lastAt = 0
    const deliver = (task: () => void): void => {
      lastAt = Math.max(lastAt, runtime.world.now + Math.ceil(this.#hopMs()))
      this.#process.after(lastAt - runtime.world.now, task)
    }
    const watcher: Watcher = {
      prefix: Buffer.from(key).toString('latin1'),
      send: (batch) =>
        deliver(() => {
          batches.push(batch)
          sleeper.wake()
        }),
    }
    signal.addEventListener('abort', () => {
      store.watchers.delete(watcher)
      this.#watchers.delete(watcher)
      sleeper.wake()
    })
    const created = this.#send<number>(Number.POSITIVE_INFINITY, ({ answer }) => {
      const { revision } = store
      deliver(() => answer(revision))
      if (signal.aborted || !this.#process.isAlive) return
      store.watchers.add(watcher)
      // Report a disconnect only after the watch's creation, because feed.ts ignores earlier ones.
      this.#watchers.set(
        watcher,
        () => void created.then(() => deliver(() => this.#tell(onDisconnect))),
      )
    })
    return {
      created,
      async *[Symbol.asyncIterator](): AsyncGenerator<WatchBatch, undefined> {
        while (!signal.aborted) {
          if (batches.length === 0) await sleeper.sleep()
          yield* batches.splice(0)
        }
      },
    }
  }

  /** Breaks all watches, because an outage has begun or the process has exited. */
  disconnect(): void {
    for (const [watcher, tell] of this.#watchers) {
      this.#seed.store.watchers.delete(watcher)
      tell()
    }
    this.#watchers.clear()
  }

  #tell(onDisconnect: () => void): void {
    this.#seed.runtime.as(this.#process.main, onDisconnect)
  }

  #hopMs(): number {
    if (this.#instance === null) return 0
    return this.#seed.plan.hopMs * (0.5 + nextUint32(this.#random) / 2 ** 32)
  }

  /** Like a real client, retries during an outage until the timeout. */
  #send<T>(timeoutMs: number, serve: (exchange: Exchange<T>) => void): Promise<T> {
    const { runtime } = this.#seed
    const endsAt = runtime.world.now + timeoutMs
    return new Promise((resolve, reject) => {
      const giveUp = (kind: 'Unavailable' | 'Indeterminate', message: string) =>
        this.#process.after(Math.max(0, endsAt - runtime.world.now), () =>
          reject(new ClientError(kind, message)),
        )
      const arrive = (): void => {
        const leftMs = (this.#instance?.cutUntil ?? 0) - runtime.world.now
        if (leftMs <= 0)
          serve({
            answer: (result) => this.#process.after(this.#hopMs(), () => resolve(result)),
            lose: () => giveUp('Indeterminate', 'the store has not answered'),
          })
        else if (runtime.world.now + leftMs >= endsAt)
          giveUp('Unavailable', 'the store is unreachable')
        else runtime.outside.process.after(Math.ceil(leftMs), arrive, () => this.#process.isAlive)
      }
      runtime.outside.process.after(this.#hopMs(), arrive)
    })
  }

  #arrive(request: TxnRequest, exchange: Exchange<TxnResponse>): void {
    const { store, faults, runtime } = this.#seed
    const instance = this.#process.isAlive ? this.#instance : null
    const names =
      instance === null ? [] : this.#namesOf(store.intended(request, this.#process.wall))
    const fault = faults.take('before commit', names)
    if (instance === null || fault === undefined) return this.#commit(request, exchange)
    const when = `just before it commits for ${names.join(' and ')}`
    if (fault.kind === 'outages') {
      instance.cut(fault.ms, `, and its commit for ${names.join(' and ')} is held up`)
      exchange.lose()
      const late = () => this.#commit(request, null)
      return runtime.outside.process.after(fault.ms + LATE_MS, late)
    }
    instance.strike(fault, when)
    if (fault.kind === 'pauses')
      runtime.outside.process.after(
        fault.ms,
        () => this.#commit(request, exchange),
        () => this.#process.isAlive,
      )
  }

  /** Applies a commit to the store. `exchange` is null if the sender has already timed out. */
  #commit(request: TxnRequest, exchange: Exchange<TxnResponse> | null): void {
    const seed = this.#seed
    const { response, changes } = seed.store.commit(request, this.#process.wall)
    const names = this.#namesOf(changes)
    if (changes.size > 0) {
      const texts = Array.from(changes.values(), ({ text }) => text)
      const ended = names.filter((name) => texts.includes(`${name} ends`))
      const others = names.filter((name) => !ended.includes(name) && name !== this.#process.name)
      const whose = others.length === 0 ? '' : ` for ${others.join(' and ')}`
      const isPlain = ended.length === texts.length && exchange !== null
      seed.runtime.tell(`${this.#process.name} commits${exchange ? '' : ' late'}${whose}:`, {
        changes: texts,
        ...(isPlain && { plainJobs: ended }),
      })
      for (const path of changes.keys()) this.authors.delete(path)
      seed.committed(this.#instance !== null && names.length > 0)
    }
    const instance = this.#process.isAlive && exchange !== null ? this.#instance : null
    const fault = instance === null ? undefined : seed.faults.take('after commit', names)
    if (fault?.kind !== 'lostAnswers') exchange?.answer(response)
    if (instance === null || fault === undefined) return
    if (fault.kind !== 'lostAnswers') return instance.strikeSoon(fault, 'before it has the answer')
    const text = `the answer is lost, and ${instance.name} cannot reach the store for ${formatSeconds(fault.ms)}`
    seed.runtime.tellFault(text)
    instance.cut(fault.ms, null)
    exchange?.lose()
  }

  #namesOf(changes: Changes): string[] {
    const names = new Set<string>()
    for (const [path, { text, isRoutine }] of changes) {
      const unsigned = text.startsWith(jobName(path)) ? jobName(path) : this.#process.name
      if (!isRoutine) names.add(this.authors.get(path) ?? unsigned)
    }
    return [...names]
  }
}
