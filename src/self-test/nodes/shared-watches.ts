/**
 * The watches of one client share a stream, while its connections are cut, the history is compacted,
 * its tokens expire and one consumer is slow. Each has to deliver every event once, or report a true
 * compaction.
 */
import { isDeepStrictEqual } from 'node:util'
import { CompactedError } from '../../client/errors.js'
import { EtcdClient } from '../../client/etcd/client.js'
import { WATCH } from '../../client/etcd/methods.js'
import type { Watch } from '../../client/etcd/watch.js'
import { DEFAULT_USERS } from '../../node/config.js'
import type { Channel } from '../../rpc/types.js'
import { check } from '../../sim/checkers/violation.js'
import { recordHistory, write } from './clients/keys.js'
import { attempt, type Cluster } from './cluster.js'
import { changeOf } from './history.js'
import { SHARED_WATCHES } from './plan.js'

const MACHINE = 'watcher'
const TOKEN_TTL_MS = 4_000
/** Hashing the large values would take most of the run's time. */
const STATE_CHECK_MS = 600_000
/** The slow consumer watches this key. Its values fill the client's buffer within seconds. */
const LARGE_KEY = '/w/large'
const PADDING = ' '.repeat(8_500)
const IDLE_KEY = '/w/idle'
const KEYS = ['/w/a', '/w/b', '/w/c']
const LASTING_MAX = 12
/** Time for the client to notice a dead watch stream, and to get a heartbeat on its replacement. */
const HEARTBEATS_MS = 22_000

interface Follower {
  readonly prefix: string
  readonly watch: Watch
  /** The revision up to which the watch has delivered its events. */
  revision: number
}

export class SharedWatches {
  readonly #cluster: Cluster
  readonly #struck: Map<string, number>
  readonly #client: EtcdClient
  readonly #writer: EtcdClient
  readonly #followers = new Set<Follower>()
  /** The highest revision for which a compaction was requested. */
  #compacted = 0
  #streams = 0
  #mayBeCompacted = true

  constructor(cluster: Cluster, struck: Map<string, number>) {
    this.#cluster = cluster
    this.#struck = struck
    for (const member of cluster.members) {
      const users = { ...(member.config.users ?? DEFAULT_USERS), tokenTtlMs: TOKEN_TTL_MS }
      const jwt = users.jwt && { jwt: { ...users.jwt, ttlMs: TOKEN_TTL_MS } }
      member.config = {
        ...member.config,
        stateCheckMs: STATE_CHECK_MS,
        users: { ...users, ...jwt },
      }
    }
    const options = cluster.clientOptions(MACHINE)
    const dial = (endpoint: string) => this.#counted(options.dial(endpoint))
    this.#client = new EtcdClient({ ...options, dial })
    this.#writer = cluster.etcd('writer')
  }

  async work(): Promise<void> {
    const cluster = this.#cluster
    void recordHistory(cluster, cluster.etcd('observer'))
    this.#follow(IDLE_KEY, 0)
    await Promise.all([this.#write(), this.#watch(), this.#compact(), this.#cut()])
  }

  async judge(): Promise<void> {
    const cluster = this.#cluster
    const { history, world } = cluster
    await cluster.sleep(Math.max(0, cluster.faultsEndAt - world.now))
    await this.#catchUp([...KEYS, LARGE_KEY, IDLE_KEY])
    // Test that idle watches survive a compaction. None is behind now, and only the stream's
    // heartbeat can advance them past the writes to other keys.
    this.#follow(IDLE_KEY, history.revision)
    this.#mayBeCompacted = false
    await this.#catchUp(['/other', '/other'])
    this.#follow(IDLE_KEY, history.revision)
    await cluster.sleep(HEARTBEATS_MS)
    this.#compacted = history.revision
    await attempt(() => this.#writer.compact(this.#compacted))
    for (const stream of this.#connections) stream.reset()
    await this.#catchUp([IDLE_KEY, ...KEYS])
  }

  get #connections() {
    const all = [...this.#cluster.network.streams]
    return all.filter(({ owner, isConnecting }) => owner.machine === MACHINE && !isConnecting)
  }

  /** Writes these keys, and waits until every watch has delivered all of its events. */
  async #catchUp(keys: readonly string[]): Promise<void> {
    const cluster = this.#cluster
    const { history } = cluster
    for (const key of keys)
      await cluster.until('a write succeeds', async () => (await this.#put(key)) === null)
    const isComplete = (one: Follower) => this.#changesOf(one, history.revision).length === 0
    await cluster.until(
      'every watch delivers its last event',
      () => history.revision >= history.highest && [...this.#followers].every(isComplete),
    )
  }

  #put(key: string): Promise<Error | null> {
    const padding = key === LARGE_KEY ? PADDING : ''
    return write(this.#cluster, key, (value) => this.#writer.put(key, value + padding))
  }

  async #write(): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(40))
      await this.#put(cluster.one(cluster.one(...KEYS), LARGE_KEY, LARGE_KEY))
  }

  async #watch(): Promise<void> {
    const cluster = this.#cluster
    const { history, world } = cluster
    let slow: Follower | null = null
    while (await cluster.pause(500)) {
      if (slow === null || !this.#followers.has(slow))
        slow = this.#follow(LARGE_KEY, history.revision, world.int(66, 90))
      const after = Math.max(0, history.revision + cluster.one(0, 0, 3, -world.int(0, 60)))
      const follower = this.#follow(cluster.one(...KEYS, IDLE_KEY), after)
      if (this.#followers.size <= LASTING_MAX && world.chance(0.5)) continue
      void cluster.sleep(world.int(0, cluster.one(5, 3_000))).then(() => {
        this.#followers.delete(follower)
        follower.watch.close()
      })
    }
  }

  async #compact(): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(4_000)) {
      const revision = cluster.history.revision - cluster.one(0, 20, 200)
      if (revision <= this.#compacted) continue
      this.#compacted = revision
      const result = await attempt(() => this.#writer.compact(revision))
      if (!(result instanceof Error)) cluster.mark('compacted')
    }
  }

  async #cut(): Promise<void> {
    const cluster = this.#cluster
    while (await cluster.pause(6_000)) {
      this.#struck.set(SHARED_WATCHES, (this.#struck.get(SHARED_WATCHES) ?? 0) + 1)
      const isSilent = cluster.world.chance(0.3)
      for (const stream of this.#connections)
        if (isSilent) stream.drop()
        else stream.reset()
    }
  }

  #changesOf({ prefix, revision: after }: Pick<Follower, 'prefix' | 'revision'>, last: number) {
    return this.#cluster.history.changes.filter(
      ({ key, revision }) => key.startsWith(prefix) && revision > after && revision <= last,
    )
  }

  /** Watches from revision `after` + 1. The consumer starts once `backlog` events are waiting. */
  #follow(prefix: string, after: number, backlog = 0): Follower {
    const watch = this.#client.watch(prefix, {
      prefix: true,
      prevKv: true,
      startRevision: after + 1,
    })
    const follower = { prefix, watch, revision: after }
    this.#followers.add(follower)
    this.#consume(follower, backlog).catch(this.#cluster.runtime.fail)
    return follower
  }

  async #consume(follower: Follower, backlog: number): Promise<void> {
    const cluster = this.#cluster
    const { prefix, watch } = follower
    const isDue = () => this.#changesOf(follower, cluster.history.revision).length >= backlog
    while (!isDue() && (await cluster.pause(200)));
    const error = await attempt(async () => {
      for await (const { revision, events } of watch) {
        const before = { ...follower }
        const delivered = events.map(changeOf)
        follower.revision = revision
        cluster.history.at(revision, () => {
          const wanted = this.#changesOf(before, revision)
          check(
            revision > before.revision && isDeepStrictEqual(delivered, wanted),
            'watch',
            () =>
              `${prefix} after ${before.revision} up to ${revision}: ${delivered.length} of ${wanted.length}`,
          )
        })
      }
    })
    if (!this.#followers.delete(follower)) return
    const isTrue =
      error instanceof CompactedError &&
      error.compactRevision > follower.revision + 1 &&
      error.compactRevision <= this.#compacted
    const told = () => `${prefix} after ${follower.revision} has ended: ${error?.message}`
    check(isTrue, 'watch', told)
    check(this.#mayBeCompacted, 'idle-watch', told)
    cluster.mark('watch-compacted')
  }

  /** Counts the client's watch streams. Only a new token justifies a second one. */
  #counted(channel: Channel): Channel {
    const cluster = this.#cluster
    const open = channel.stream.bind(channel)
    channel.stream = (method, options) => {
      const stream = open(method, options)
      if (method.path !== WATCH.path) return stream
      const isShared = ++this.#streams === 1 || cluster.plan.tokens !== null
      check(isShared, 'one-stream', () => `a client has ${this.#streams} watch streams`)
      if (this.#streams > 1) cluster.mark('watch-stream-added')
      const [cancel, write] = [stream.cancel.bind(stream), stream.write.bind(stream)]
      // Count a stream as closed when it is cancelled, which the client does for every stream.
      stream.cancel = () => {
        this.#streams--
        cancel()
      }
      let hasLarge = false
      stream.write = (request) => {
        const isLarge = Buffer.from(method.request.encode(request)).includes(LARGE_KEY)
        if (isLarge && hasLarge) cluster.mark('slow-watch-recreated')
        hasLarge ||= isLarge
        return write(request)
      }
      return stream
    }
    return channel
  }
}
