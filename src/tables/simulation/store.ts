/** The simulated store. It reports what each commit changes, and which jobs are left. */
import type { WatchBatch } from '../../client/etcd/watch.js'
import type { RequestOp, TxnRequest, TxnResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Version } from '../../machine/kv/version.js'
import { parseJob, type StoredJob } from '../format/jobs.js'
import { CRONS, folderOf } from '../format/paths.js'
import { eventOf, MemorySource } from '../store/memory-source.js'
import { type Change, changeOf, isApplicationKey, isJobText } from './words.js'

const PREFIX = '/tables/'

export interface Watcher {
  readonly prefix: string
  send(batch: WatchBatch): void
}

export type Changes = Map<string, Change>

export class SimulatedStore extends MemorySource {
  readonly watchers = new Set<Watcher>()
  revision = 1
  /** The rows and jobs by path. */
  readonly #texts = new Map<string, string>()
  #versions: readonly Version[] = []

  constructor() {
    super()
    this.changes.on('revision', (revision: number, versions: readonly Version[]) => {
      this.revision = revision
      this.#versions = versions
      for (const { prefix, send } of this.watchers) {
        const events = versions.filter(({ key }) => key.startsWith(prefix)).map(eventOf)
        if (events.length > 0) send({ revision, events })
      }
    })
  }

  /** Returns what the request would change if its comparisons held. `now` is the sender's time. */
  intended({ success }: TxnRequest, now: number): Changes {
    const changes: Changes = new Map()
    const visit = ({ request }: RequestOp): void => {
      if (request?.$case === 'requestTxn') request.value.success.forEach(visit)
      else if (request?.$case === 'requestPut' || request?.$case === 'requestDeleteRange') {
        const path = Buffer.from(request.value.key).toString('latin1', PREFIX.length)
        this.#note(changes, path, request.$case === 'requestPut' ? request.value.value : null, now)
      }
    }
    success.forEach(visit)
    return changes
  }

  commit(request: TxnRequest, now: number): { response: TxnResponse; changes: Changes } {
    this.#versions = []
    const [response, changes] = [this.execute(request), new Map()]
    for (const { key, value, deleted } of this.#versions) {
      const path = key.slice(PREFIX.length)
      const text = this.#note(changes, path, deleted ? null : value, now)
      if (text === undefined) this.#texts.delete(path)
      else this.#texts.set(path, text)
    }
    return { response, changes }
  }

  job(path: string): StoredJob {
    return parseJob(this.#texts.get(path))
  }

  /** Returns the jobs that are due, running or awaiting a retry. Idle cron jobs do not count. */
  jobsLeft(now: number): [path: string, job: StoredJob][] {
    return [...this.#texts].flatMap(([path, text]): [string, StoredJob][] => {
      const job = isJobText(text) ? parseJob(text) : {}
      const isDue = folderOf(path) !== CRONS && Date.parse(job.due ?? '') <= now
      return isDue || job.attempts !== undefined ? [[path, job]] : []
    })
  }

  #note(changes: Changes, path: string, value: Uint8Array | null, now: number): string | undefined {
    if (!path.includes('/') || !isApplicationKey(path)) return undefined
    const [before, after] = [
      this.#texts.get(path),
      value ? Buffer.from(value).toString() : undefined,
    ]
    const change = (before ?? after) === undefined ? null : changeOf(path, before, after, now)
    if (change !== null) changes.set(path, change)
    return after
  }
}
