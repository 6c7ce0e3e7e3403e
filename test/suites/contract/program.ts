/** What the promises ask of a way in, and how each of the three APIs does it. */
import type { Client, EtcdClient, Lease } from '../../../src/client/index.js'
import type { EmbeddedNode } from '../../../src/index.js'
import { queue, type Tables, table } from '../../../src/tables/index.js'
import { quorate } from '../../process/support/cluster.js'

export const LAYOUT = { rows: table<string>(), jobs: queue<string>() }
export type Db = Tables<typeof LAYOUT>

/** The kinds of error that an API has for each cause. Those of a command are its exit codes. */
type Kinds = Readonly<Record<'tooLarge' | 'full' | 'denied' | 'unavailable', readonly string[]>>

export interface Calls {
  readonly kinds: Kinds
  /** A write that got no answer is not sent again. */
  readonly hasPlainPuts?: true
  put(key: string, value: string): Promise<unknown>
  get(key: string): Promise<string | null>
  delete(key: string): Promise<unknown>
  /** Yields the values of the key from now on. */
  watch?(key: string): AsyncIterable<string | null>
  /** Puts the key with a lease that is kept alive. */
  lease?(key: string, seconds: number): Promise<Lease>
  tables?(): Db
  /** The objects behind these calls, for promises that use more of their APIs. */
  readonly client?: Client
  readonly etcd?: EtcdClient
  readonly node?: EmbeddedNode
  /** What it has told its user beside the results. */
  readonly warnings?: readonly string[]
}

/** How the manual says to look at the program's node. */
export interface Signs {
  /** May also reject. */
  isReady(): Promise<boolean>
  /** The sentences of its status. */
  problems(): Promise<readonly string[]>
  metrics?(): Promise<string>
}

export type Program = Calls & Signs

const OF_CLIENTS: Kinds = {
  tooLarge: ['InvalidRequest'],
  full: ['Overloaded'],
  denied: ['NotPermitted'],
  unavailable: ['Unavailable', 'NoLeader'],
}

export function clientCalls(client: Client): Calls {
  return {
    kinds: OF_CLIENTS,
    client,
    put: (key, value) => client.put(key, value),
    get: async (key) => (await client.get(key))?.value.toString() ?? null,
    delete: (key) => client.del(key),
  }
}

export function etcdCalls(client: EtcdClient, tables: () => Db): Calls {
  return {
    kinds: OF_CLIENTS,
    etcd: client,
    hasPlainPuts: true,
    put: (key, value) => client.put(key, value),
    get: async (key) => (await client.get(key))?.value.toString() ?? null,
    delete: (key) => client.delete(key),
    async *watch(key) {
      const { kvs, header } = await client.range(key)
      const watch = client.watch(key, { startRevision: header!.revision + 1 })
      yield kvs[0]?.value.toString() ?? null
      for await (const { events } of watch) yield* events.map(({ kv }) => kv.value.toString())
    },
    async lease(key, seconds) {
      const lease = await client.lease(seconds)
      await client.put(key, 'leased', { lease: lease.id })
      return lease
    },
    tables,
  }
}

export function tablesCalls(db: Db): Calls {
  return {
    kinds: {
      tooLarge: ['TooLarge'],
      full: ['Refused'],
      denied: ['Refused'],
      unavailable: ['Unavailable'],
    },
    put: (key, value) => db.write(({ rows }) => rows.set(key, value)),
    get: async (key) => (await db.read(({ rows }) => rows.get(key))) ?? null,
    delete: (key) => db.write(({ rows }) => rows.delete(key)),
    watch: (key) => db.watch(async ({ rows }) => (await rows.get(key)) ?? null),
    tables: () => db,
  }
}

export function commandCalls(dataDir: string): Calls {
  const warnings: string[] = []
  const tables = async (args: string[], input = '') => {
    const ran = await quorate(['tables', ...args, '--data-dir', dataDir], { input })
    const { code, stdout, stderr } = ran
    if (code !== 0 && args[0] === 'get' && /has no row|no table/.test(stderr)) return 'null'
    if (code !== 0)
      throw Object.assign(new Error(stderr), { kind: `exit ${code}`, mayHaveEffect: code === 4 })
    warnings.push(stderr)
    return stdout
  }
  return {
    kinds: { tooLarge: ['exit 2'], full: ['exit 3'], denied: ['exit 6'], unavailable: ['exit 3'] },
    put: (key, value) => tables(['set', 'rows', key, '--create'], JSON.stringify(value)),
    get: async (key) => JSON.parse(await tables(['get', 'rows', key])),
    delete: (key) => tables(['delete', 'rows', key]),
    warnings,
  }
}
