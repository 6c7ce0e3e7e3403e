/** Finds the tables in a node's own store, and reads their gauges. It checks no permissions. */
import type { KvMachine } from '../machine/kv/kv-machine.js'
import { isReserveLease } from '../machine/kv/reserve.js'
import { FORMAT, type Span, startingWith, WRITERS } from '../tables/format/paths.js'
import {
  type Gauges,
  type KeyRangeReader,
  QUEUES_MAX,
  readGauges,
} from '../tables/monitoring/gauges.js'

const DEFAULT_PREFIX = '/tables/'
const PREFIXES_MAX = 10
const PREFIX_BYTES_MAX = 256
const LEASE_VISITS_MAX = 10_000
/**
 * The maximum key folders visited per prefix while looking for queues. A table has one folder for
 * rows, one for deletions, and two per index.
 */
const FOLDER_VISITS_MAX = 1_000
const OF_QUEUE = /^([\w-]{1,64}(?:~cron)?)~(?:due\/|dead\/|dead~deleted$)/

type Keys = Pick<KvMachine, 'countKeys' | 'firstKey' | 'leases'>

export class StoredTables {
  readonly #keys: Keys
  /** Queue names by prefix, in latin1. An emptied queue stays, so that its metrics continue. */
  readonly #known = new Map<string, Set<string>>()

  constructor(keys: Keys) {
    this.#keys = keys
  }

  /** Returns the gauges of the tables under each prefix. `now` is in ms since 1970. */
  gauges(now: number): Promise<Gauges[]> {
    this.#findPrefixes()
    const all = Array.from(this.#known, ([prefix, queues]) => {
      const paths = this.#pathsOf(prefix)
      const names = this.#findQueues(paths, queues)
      return readGauges(paths, Buffer.from(prefix, 'latin1').toString(), names, now)
    })
    return Promise.all(all)
  }

  /** Finds table prefixes through leases: each writer has a leased receipt key under its prefix. */
  #findPrefixes(): void {
    const exists = (prefix: string) =>
      this.#keys.countKeys({ low: prefix + FORMAT.path, high: `${prefix}${FORMAT.path}\0` }) > 0
    const add = (prefix: string): void => {
      const fits = this.#known.size < PREFIXES_MAX && prefix.length <= PREFIX_BYTES_MAX
      if (fits && !this.#known.has(prefix) && exists(prefix)) this.#known.set(prefix, new Set())
    }
    for (const prefix of this.#known.keys()) if (!exists(prefix)) this.#known.delete(prefix)
    add(DEFAULT_PREFIX)
    let visits = 0
    for (const lease of this.#keys.leases.all()) {
      if (++visits > LEASE_VISITS_MAX) return
      if (!isReserveLease(lease.id)) continue
      // A writer's lease has its receipt key, possibly after a ticket key.
      const [first = '', second = first] = lease.keys
      const receipt = `${WRITERS}/${lease.id}`
      if (second.endsWith(receipt)) add(second.slice(0, -receipt.length))
    }
  }

  #findQueues(paths: OwnPaths, known: Set<string>): string[] {
    const found = new Set<string>()
    let from = ''
    for (let visits = 0; visits < FOLDER_VISITS_MAX; visits++) {
      const path = paths.first({ from, to: '~' })
      if (path === undefined) break
      const folder = path.slice(0, path.indexOf('/') + 1)
      const [, queue] = OF_QUEUE.exec(path) ?? []
      if (queue !== undefined) found.add(queue)
      from = folder === '' ? `${path}\0` : startingWith(folder).to
    }
    const names = [...new Set([...found, ...known])].slice(0, QUEUES_MAX).sort()
    known.clear()
    for (const name of names) known.add(name)
    return names
  }

  #pathsOf(prefix: string): OwnPaths {
    return {
      count: ({ from, to }) => this.#keys.countKeys({ low: prefix + from, high: prefix + to }),
      first: ({ from, to }) =>
        this.#keys.firstKey({ low: prefix + from, high: prefix + to })?.slice(prefix.length),
    }
  }
}

interface OwnPaths extends KeyRangeReader {
  first(span: Span): string | undefined
}
