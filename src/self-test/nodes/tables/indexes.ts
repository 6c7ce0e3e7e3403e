/**
 * Instances with different layouts write one table while its indexes are added and dropped. The
 * expected index entries are computed here from the store's raw keys.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { EtcdClient } from '../../../client/etcd/client.js'
import { compare, op } from '../../../client/etcd/txn.js'
import { check } from '../../../sim/checkers/violation.js'
import { hasKind, messageOf } from '../../../tables/api/errors.js'
import { Database } from '../../../tables/database.js'
import { indexed, type StoredIndex, type Tables, table } from '../../../tables/index.js'
import { attempt, type Cluster } from '../cluster.js'
import { optionsOf, withLostResponses } from './sources.js'

const PREFIX = '/indexes/'
/** The number of rows. It exceeds the first batch of an index backfill. */
const ROWS = 24

type Row = { tag?: string; team: string; note?: number }
const PLAIN = table<Row>()
const TAG = { on: ['tag'], unique: true } as const
const TEAM = { on: ['team', 'tag'] } as const
const FULL = { rows: indexed(PLAIN, { tag: TAG, team: TEAM }) }
const LAYOUTS = [{}, {}, { tag: TAG }, { team: TEAM }, FULL.rows.indexes, { team: TAG }] as const
type Db = Tables<typeof FULL>
type Name = keyof typeof FULL.rows.indexes

export class IndexWorkload {
  readonly #cluster: Cluster
  /** No layout has an index before this time. */
  readonly #firstAt: number
  /** The rows with equal tags at the last audit, and the index catalog's revision then. */
  #last = { revision: 0, duplicates: new Set<string>() }

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#firstAt = cluster.world.now + cluster.one(0, 1_500, 3_000)
  }

  /** Deploys a new layout every few calls. Must be called in the instance's process. */
  async serve(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    while (!cluster.isOver) {
      const indexes = world.now < this.#firstAt ? {} : cluster.one<object>(...LAYOUTS)
      const db = this.#open(client, indexes)
      for (let calls = world.int(1, 8); calls > 0 && !cluster.isOver; calls--) {
        void this.#call(db, indexes).catch(this.#tolerate)
        // Align all instances' calls in time, so that they conflict and overlap with backfills.
        await sleep(250 - (world.now % 250) + world.exponential(5))
      }
      void db.close()
    }
  }

  /** Seeds the table, then audits the indexes until the faults end. */
  async operate(): Promise<void> {
    const cluster = this.#cluster
    const client = cluster.etcd('operator')
    const rows = Array.from({ length: ROWS }, (_, at) => this.#putOf(`k${at}`))
    const isNew = compare.version(`${PREFIX}~format`, '=', 0)
    await attempt(() =>
      client
        .txn()
        .if(isNew)
        .success(...rows)
        .commit(),
    )
    while (await cluster.pause(300)) await this.#audit(client)
  }

  async judge(client: EtcdClient): Promise<void> {
    const cluster = this.#cluster
    const db = this.#open(client, FULL.rows.indexes)
    for (const name of ['tag', 'team'] as const)
      await cluster.until(`the index ${name} is ready`, async () => {
        const stored = (await db.indexes().catch(this.#tolerate))?.find((one) => one.name === name)
        if (name === 'team' && stored?.unique)
          await db.dropIndex('rows', name).catch(this.#tolerate)
        return this.#query(db, name).catch(this.#tolerate)
      })
    await cluster.until('the indexes are audited', () => this.#audit(client))
    await db.close()
  }

  #open(client: EtcdClient, indexes: object): Db {
    const { onError } = optionsOf(this.#cluster)
    const layout = { rows: { ...PLAIN, indexes } } as typeof FULL
    const options = { prefix: PREFIX, onError: (e: Error) => isClash(e) || onError?.(e) }
    return new Database(withLostResponses(this.#cluster, client), layout, options, () => Date.now())
  }

  async #call(db: Db, indexes: object): Promise<unknown> {
    const cluster = this.#cluster
    const { world } = cluster
    const name = cluster.one<Name>('tag', 'team')
    if (world.chance(0.06)) {
      if (await db.dropIndex('rows', name)) cluster.mark('index-dropped')
      return
    }
    if (name in indexes && world.chance(0.3)) return this.#query(db, name)
    // Only layouts with the unique index write the `own` tags, so no two rows may ever share one.
    const isPromised = 'tag' in indexes
    const tag = () => (isPromised && world.chance(0.6) ? `own${world.int(0, 3)}` : this.#anyTag())
    const changes = Array.from({ length: cluster.one(1, 1, 2, 6) }, () => ({
      how: cluster.one('set', 'expire', 'tag', 'note', 'note', 'delete'),
      key: `k${world.int(0, ROWS - 1)}`,
      row: { team: cluster.one('red', 'blue'), ...(world.chance(0.9) && { tag: tag() }) },
      ms: world.int(1, 1_500),
    }))
    return db.write(async ({ rows }) => {
      for (const { how, key, row, ms } of changes)
        if (how === 'delete') rows.delete(key)
        else if (how === 'tag') await rows.update(key, row)
        else if (how === 'note') await rows.update(key, { note: ms })
        else rows.set(key, row, how === 'expire' ? { ttlMs: ms } : {})
    })
  }

  async #query(db: Db, name: Name): Promise<true> {
    const [all, listed, count] = await db.read(({ rows }) =>
      Promise.all([rows.list(), rows.by[name].list(), rows.by[name].count()]),
    )
    const [wanted, found] = [all.filter(([, row]) => 'tag' in row), listed].map((rows) =>
      String(rows.map(([key]) => key).sort()),
    )
    check(found === wanted && count === listed.length, 'index-equals-table', () => {
      return `${name} lists ${found} and counts ${count}, and the table has ${wanted}`
    })
    this.#cluster.mark('index-queried')
    return true
  }

  async #audit(client: EtcdClient): Promise<boolean> {
    const answer = await attempt(() => client.range(PREFIX, { prefix: true }))
    if (answer instanceof Error) return false
    const under = (folder: string) =>
      answer.kvs
        .map((kv) => ({ ...kv, key: textOf(kv.key), value: textOf(kv.value) }))
        .filter(({ key }) => key.startsWith(PREFIX + folder))
        .map((kv) => ({ ...kv, key: kv.key.slice(PREFIX.length + folder.length) }))
    const rows = under('rows/')
      .map(({ key, value }): Row & { key: string } => ({ key, ...JSON.parse(value).row }))
      .filter(({ tag }) => tag !== undefined)
    const duplicates = new Set(
      rows.flatMap((a) =>
        rows
          .filter((b) => a.tag === b.tag && a.key < b.key)
          .map((b) => `${a.tag} ${a.key} ${b.key}`),
      ),
    )
    const [catalog] = under('~indexes/all')
    const all: StoredIndex[] = JSON.parse(catalog?.value ?? '{"indexes":[]}').indexes
    const ready = all.filter(({ state }) => state === 'ready')
    const isEnforced =
      ready.some(({ unique }) => unique) && catalog?.modRevision === this.#last.revision
    for (const pair of duplicates) {
      const isOlder = !isEnforced || this.#last.duplicates.has(pair)
      check(isOlder && !pair.startsWith('own'), 'no-duplicate', () => `two rows have ${pair}`)
    }
    this.#last = { revision: catalog?.modRevision ?? 0, duplicates }
    for (const name of ['tag', 'team']) {
      const index = ready.find((one) => one.name === name)
      if (index === undefined && all.some((one) => one.name === name)) continue
      const entryOf = (row: Row & { key: string }) =>
        index?.on.map((field) => `${Reflect.get(row, field)}#`).join('') + row.key
      const wanted = String(index === undefined ? [] : rows.map(entryOf).sort())
      const found = String(under(`rows~by~${name}/`).map(({ key }) => key))
      check(found === wanted, 'index-equals-table', () => `${name} has ${found}, not ${wanted}`)
    }
    return true
  }

  #putOf(key: string) {
    const row: Row = { team: 'red', tag: this.#anyTag() }
    return op.put(`${PREFIX}rows/${key}`, JSON.stringify({ row }))
  }

  #anyTag(): string {
    return `any${this.#cluster.world.int(0, 2 * ROWS)}`
  }

  readonly #tolerate = (error: unknown): null => {
    this.#cluster.world.tell(() => `tables: ${messageOf(error)}`)
    if (hasKind(error, 'Duplicate')) this.#cluster.mark('duplicate-refused')
    else if (!hasKind(error, 'Unavailable', 'Indeterminate', 'Closed') && !isClash(error))
      throw error
    return null
  }
}

const isClash = (error: unknown): boolean => messageOf(error).includes(' is declared ')
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()
