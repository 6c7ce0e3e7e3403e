/** A simulated bucket that fails, lags and loses responses. Requests outlive their senders. */
import { equalBytes } from '../../../base/bytes.js'
import {
  type Chunks,
  type ListedObject,
  type ListRange,
  missingObjectFailure,
  ObjectError,
  type ObjectStore,
} from '../../../node/archive/objects.js'
import { check } from '../../../sim/checkers/violation.js'
import type { Runtime, SimProcess } from '../runtime.js'

export const BUCKET_FAULTS = ['bucket-down', 'bucket-slow', 'bucket-loses-answers'] as const
export const BUCKET_URL = 's3://simulated'

const SLOW_MS_MAX = 5_000

/** Executes one request against the bucket. */
type Send = <T>(act: () => T) => Promise<T>

type Limits = Pick<SimBucket, 'pageKeys' | 'isFull'>

export class SimBucket {
  readonly objects: Map<string, Uint8Array> = new Map()
  /** Every object ever written, including deleted ones. */
  readonly everPut: Map<string, Uint8Array> = new Map()
  fault: (typeof BUCKET_FAULTS)[number] | null = null
  /** If true, the bucket rejects uploads until an object is deleted. */
  isFull = false
  latencyMs = 0
  /** Called after the bucket has executed a request, before it sends the response. */
  onRequest: (process: SimProcess) => void = () => {}
  /** Keys per page of a listing. Few, so that the bucket often changes during a listing. */
  pageKeys = 4
  readonly #runtime: Runtime

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  of(process: SimProcess): ObjectStore {
    return new BucketClient(
      this.objects,
      (act) => this.#send(process, act),
      (name, bytes) => {
        const before = this.everPut.get(name) ?? bytes
        check(equalBytes(before, bytes), 'never-overwritten', () => `${name} gets other content`)
        this.everPut.set(name, bytes)
      },
      this,
    )
  }

  #send<T>(process: SimProcess, act: () => T): Promise<T> {
    const { world } = this.#runtime
    const { fault } = this
    const delay = () =>
      this.latencyMs + world.int(1, fault === 'bucket-slow' && world.chance(0.4) ? SLOW_MS_MAX : 20)
    const failure = { why: 'it does not answer', next: 'wait', isPermanent: false }
    return new Promise((resolve, reject) => {
      const isLost = fault === 'bucket-loses-answers' && world.chance(0.5)
      if (isLost || fault === 'bucket-down')
        process.after(world.int(1, 300), () => reject(new ObjectError(BUCKET_URL, failure)))
      if (fault === 'bucket-down') return
      // A request that the client gave up on may arrive after later requests.
      world.after(isLost ? world.int(1, SLOW_MS_MAX) : delay(), () => {
        const result = act()
        this.onRequest(process)
        if (!isLost) process.after(delay(), () => resolve(result))
      })
    })
  }
}

/** Returns a bucket with a copy of these objects, which responds immediately and never fails. */
export function bucketSnapshot(objects: ReadonlyMap<string, Uint8Array>): ObjectStore {
  return new BucketClient(
    new Map(objects),
    async (act) => act(),
    () => {},
    { pageKeys: 1_000, isFull: false },
  )
}

class BucketClient implements ObjectStore {
  readonly url = BUCKET_URL
  readonly #objects: Map<string, Uint8Array>
  readonly #send: Send
  readonly #onPut: (name: string, bytes: Uint8Array) => void
  readonly #limits: Limits

  constructor(
    objects: Map<string, Uint8Array>,
    send: Send,
    onPut: (name: string, bytes: Uint8Array) => void,
    limits: Limits,
  ) {
    this.#limits = limits
    this.#objects = objects
    this.#send = send
    this.#onPut = onPut
  }

  async put(name: string, chunks: Chunks): Promise<void> {
    if (this.#limits.isFull) throw new ObjectError(BUCKET_URL, { why: 'it is full', next: 'prune' })
    const parts: Uint8Array[] = []
    for await (const chunk of chunks) {
      parts.push(chunk)
      // Wait as a multipart upload would, so that the store changes while it is being read.
      if (parts.length === 2) await this.#send(() => {})
    }
    const bytes = Buffer.concat(parts)
    await this.#send(() => {
      this.#onPut(name, bytes)
      this.#objects.set(name, bytes)
    })
  }

  async get(name: string, from: number, bytes: number): Promise<Uint8Array> {
    const part = await this.#send(() => this.#objects.get(name)?.subarray(from, from + bytes))
    if (part?.length !== bytes) throw new ObjectError(BUCKET_URL, missingObjectFailure(name))
    return part
  }

  async *list(folder: string, { after = '' }: ListRange = {}): AsyncGenerator<ListedObject> {
    for (let last = `${folder}/${after}`; ;) {
      const { pageKeys } = this.#limits
      const page = await this.#send(() =>
        [...this.#objects]
          .filter(([name]) => name > last && name.startsWith(`${folder}/`))
          .sort(([a], [b]) => (a < b ? -1 : 1))
          .slice(0, pageKeys),
      )
      for (const [name, { length }] of page) {
        yield { name: name.slice(folder.length + 1), bytes: length }
        last = name
      }
      if (page.length < pageKeys) return
    }
  }

  namesFrom(prefix: string, after: string): Promise<string[]> {
    const isListed = (name: string) => name > after && name.startsWith(prefix)
    return this.#send(() => [...this.#objects.keys()].filter(isListed).sort())
  }

  folders(folder: string): Promise<string[]> {
    const names = () => [...this.#objects.keys()].filter((name) => name.startsWith(`${folder}/`))
    return this.#send(() => [...new Set(names().flatMap((name) => name.split('/').slice(1, -1)))])
  }

  async delete(name: string): Promise<void> {
    if (await this.#send(() => this.#objects.delete(name))) this.#limits.isFull = false
  }

  isEmpty(): Promise<boolean> {
    return this.#send(() => this.#objects.size === 0)
  }

  close(): void {}
}
