/** Clients that hold leases, locks and elected roles. Each must last until its loss is reported. */
import { utf8Encode } from '../../../base/utf8.js'
import type { EtcdClient } from '../../../client/etcd/client.js'
import type { Lease } from '../../../client/etcd/lease.js'
import { etcdElection, etcdLock } from '../../../rpc/etcd-services.js'
import { check } from '../../../sim/checkers/violation.js'
import { attempt, type Cluster } from '../cluster.js'
import type { Change } from '../history.js'
import { write } from './keys.js'

const TTL_S = 3
const WAIT_MS_MAX = 5_000

/** Checks that a leased key exists while its client holds the lease, and expires afterwards. */
export async function holdLeases(cluster: Cluster, client: EtcdClient): Promise<void> {
  const { history, world } = cluster
  const expiring: Promise<unknown>[] = []
  while (await cluster.pause(1_000)) {
    const lease = await attempt(() => client.lease(TTL_S))
    if (lease instanceof Error) continue
    const key = `/lease/${lease.id}`
    const stays = (change: Change): void =>
      check(
        change.key !== key || change.value !== null || lease.lost.aborted,
        'lease',
        () => `${key} is deleted at ${change.revision}, while its client holds the lease`,
      )
    history.listeners.add(stays)
    const error = await write(cluster, key, (value) => client.put(key, value, { lease: lease.id }))
    await cluster.sleep(world.int(0, 2_000 * TTL_S))
    history.listeners.delete(stays)
    if (lease.lost.aborted) cluster.mark('lease-lost')
    if (world.chance(0.5)) await attempt(() => lease.revoke())
    lease.release()
    if (error !== null) continue
    const isDeleted = () => history.lastOf(key, history.revision)?.value === null
    const expired = cluster.until(`${key} expires`, isDeleted)
    expiring.push(expired.then(() => cluster.mark('lease-expired'), cluster.runtime.fail))
  }
  await Promise.all(expiring)
}

interface Holder {
  /** The fencing token, or null if the lock or election service was used. */
  readonly token: number | null
  readonly lost: AbortSignal
  release(): Promise<unknown>
}

/** Clients that compete for one lock or one election. */
export class LockContenders {
  readonly #cluster: Cluster
  readonly #kind: 'lock' | 'election'
  #holder: Holder | null = null
  #token = 0

  constructor(cluster: Cluster, kind: 'lock' | 'election') {
    this.#cluster = cluster
    this.#kind = kind
  }

  async enter(machine: string): Promise<void> {
    const cluster = this.#cluster
    const client = cluster.etcd(machine)
    const asksService = cluster.plan.tokens === null && cluster.world.chance(0.5)
    while (await cluster.pause(1_000)) {
      if (this.#holder !== null) cluster.mark('lock-waited')
      const holder = await attempt(() =>
        asksService ? this.#byService(client, machine) : this.#byClient(client),
      )
      if (holder === null || holder instanceof Error) continue
      if (!holder.lost.aborted) this.#take(holder)
      await cluster.pause(500)
      if (this.#holder === holder) this.#holder = null
      await attempt(() => holder.release())
    }
  }

  #take(holder: Holder): void {
    const kind = this.#kind
    const isFree = this.#holder === null || this.#holder.lost.aborted
    check(isFree, 'one-holder', () => `two clients hold the ${kind}`)
    const { token } = holder
    check(token === null || token > this.#token, 'fencing', () => `${token} after ${this.#token}`)
    this.#token = token ?? this.#token
    this.#holder = holder
    this.#cluster.mark(kind === 'lock' ? 'lock-held' : 'elected')
  }

  /** Takes the lock or wins the election with the client library. Returns null on a timeout. */
  async #byClient(client: EtcdClient): Promise<Holder | null> {
    const waiting = new AbortController()
    void this.#cluster.sleep(WAIT_MS_MAX).then(() => waiting.abort())
    const options = { ttl: TTL_S, signal: waiting.signal }
    try {
      if (this.#kind === 'lock') return await client.lock('/lock', options)
      const leader = await client.election('/election').campaign('me', options)
      return { token: leader.revision, lost: leader.lost, release: () => leader.resign() }
    } catch (error) {
      if (error === waiting.signal.reason) return null
      throw error
    }
  }

  /** Uses etcd's lock or election service, in which a member waits on the client's behalf. */
  async #byService(client: EtcdClient, machine: string): Promise<Holder> {
    const cluster = this.#cluster
    const lease: Lease = await client.lease(TTL_S)
    const channel = cluster.dialFrom(machine)(cluster.one(...cluster.members).endpoint)
    const request = { name: utf8Encode(`/${this.#kind}`), lease: lease.id, value: utf8Encode('me') }
    const options = { timeoutMs: WAIT_MS_MAX }
    try {
      if (this.#kind === 'lock') await channel.unary(etcdLock.lock, request, options)
      else await channel.unary(etcdElection.campaign, request, options)
      return { token: null, lost: lease.lost, release: () => lease.revoke() }
    } catch (error) {
      await attempt(() => lease.revoke())
      throw error
    } finally {
      channel.close()
    }
  }
}
