/**
 * The promise `fleets`. Many callers use a healthy cluster at once. Their sizes shrink as their number
 * grows, so that all calls together fit the memory budgets of a node with 1 GiB (docs/reference/limits.md).
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { chance, nextInt, pick, type RandomState, shuffled } from '../../../src/base/random.js'
import { type ClientEvents, op } from '../../../src/client/index.js'
import type { SeededPromise } from './case.js'
import type { Program } from './program.js'
import type { Scene } from './scene.js'
import { sleep, until } from './site.js'

const CALLERS = [3, 30, 150, 500]
const CLIENTS_MAX = 8
/** For the responses of all callers together. The budget is 128 MiB. */
const RESPONSES_BYTES_MAX = 100_000_000
/** For the requests of all callers together. The budget is 32 MiB. */
const REQUESTS_BYTES_MAX = 8_000_000
const VALUE_BYTES_MAX = 1_000_000
/** The sizes of a deletion beside those responses. */
const DELETED_BYTES = [1_000_000, 24_000_000]
const COLLECTION_KEYS_MAX = 3_000
/** What a key adds to a response beside its value. */
const KEY_BYTES = 50
const TXN_KEYS_MAX = 100
const POLL_INTERVAL_MS = 250
/** Only in simulated time, where a busy machine cannot cause such a stall. */
const STALL_MS_MAX = 20_000
const FAILURES = 'quorate:client:failure'
/** Other failed attempts are slow or cancelled ones. */
const REJECTION = /too many|too large|space exceeded|exhausted|overload|no leader/i
/** No call may fail for being slow. */
const CALL = { timeoutMs: 240_000 }

/** The calls of one long-lived client. */
interface Store {
  read(key: string): Promise<string | undefined>
  /** Resolves with the number of keys, as does `clear`. */
  list(prefix: string): Promise<number>
  write(keys: readonly string[], value: string): Promise<unknown>
  /** Deletes the keys, and fetches their last values if the API can. */
  clear(prefix: string): Promise<number>
}

/** Keys with a common prefix, and values of one size. */
interface Collection {
  readonly prefix: string
  readonly keys: number
  readonly valueBytes: number
}

export const fleets: SeededPromise = ({ way, isSimulated }) => {
  if (isSimulated === (way.needsProcesses === true)) return []
  const cases = CALLERS.map((callers) => ({
    name: `${callers} callers`,
    run: (scene: Scene, random: RandomState) => runFleet(scene, random, callers),
  }))
  // The largest fleet always runs where that takes no processes.
  return isSimulated ? [cases.slice(0, -1), cases.slice(-1)] : [cases]
}

async function runFleet(scene: Scene, random: RandomState, callers: number): Promise<string[]> {
  const programs = [await scene.start({ gatewayFlags: { commandTimeout: '240s' } })]
  // Tables and embedded nodes have one instance in a process.
  const isShared = scene.way.api === 'tables' || scene.way.home !== 'server'
  const clients = isShared ? 1 : nextInt(random, 1, CLIENTS_MAX)
  while (programs.length < clients) programs.push(await scene.way.open(scene))
  const stores = programs.map(storeOf)

  const alarms = async () => (await scene.asOtherApplication((etcd) => etcd.alarms(CALL))).alarms
  // A new gateway has to reach the replicas first, and a member has to learn of the new user.
  await until('a first read', () => Promise.all([alarms(), stores[0]!.read('first')]))

  const violations = new Map<string, string>()
  let completedAt = performance.now()
  const call = async <T>(what: string, made: Promise<T>, expected?: T): Promise<void> => {
    try {
      const result = await made
      completedAt = performance.now()
      // After a failed write or deletion, the expected results are unknown.
      if (violations.size === 0 && expected !== undefined && result !== expected)
        throw new Error(
          `it returned ${String(result).slice(0, 20)} instead of ${String(expected).slice(0, 20)}`,
        )
    } catch (error) {
      violations.set(what, `${what} failed: ${error}`)
    }
  }

  // The clients retry a rejected call, which would hide it. Real cases share this process.
  const onFailure = (event: unknown) => {
    const { reason } = event as ClientEvents[typeof FAILURES]
    if (REJECTION.test(reason)) violations.set(reason, `a call was rejected and retried: ${reason}`)
  }
  if (scene.site.isSimulated) subscribe(FAILURES, onFailure)
  scene.own({ close: () => unsubscribe(FAILURES, onFailure) })

  // One collection has many small values, and the other has values of 1 KB or more.
  const bytesMax = RESPONSES_BYTES_MAX / callers
  const collectionOf = (prefix: string, bytes: number, valueBytes: number): Collection => {
    const keys = Math.min(COLLECTION_KEYS_MAX, Math.ceil(bytes / (valueBytes + KEY_BYTES)))
    return { prefix, keys, valueBytes }
  }
  const otherBytes = bytesMax / 3
  const valueBytesMax = Math.floor(Math.min(VALUE_BYTES_MAX, otherBytes))
  const valueBytes = Math.floor(valueBytesMax / sizeUpTo(random, valueBytesMax / 1_000))
  const collections = [
    collectionOf('small/', bytesMax, sizeUpTo(random, 30)),
    collectionOf('large/', otherBytes, valueBytes),
  ]
  const fill = async (store: Store, collection: Collection) => {
    for (const keys of batchesOf(collection))
      await call('a write', store.write(keys, textOf(collection.valueBytes)))
  }
  for (const collection of collections) await fill(stores[0]!, collection)
  const disposable = collectionOf(
    'disposable/',
    pick(random, DELETED_BYTES),
    sizeUpTo(random, 30) * 30_000,
  )

  const writeBytesMax = Math.min(VALUE_BYTES_MAX, REQUESTS_BYTES_MAX / callers)
  const ownKeys = new Array<number>(callers).fill(0)
  type Operation = (store: Store, caller: number) => Promise<unknown>
  const lists = collections.map(
    ({ prefix, keys, valueBytes }): Operation =>
      (store) =>
        call(`a list of ${keys} values of ${valueBytes} bytes`, store.list(prefix), keys),
  )
  const read: Operation = (store) => {
    const { prefix, keys, valueBytes } = pick(random, collections)
    return call('a read', store.read(prefix + nextInt(random, 0, keys - 1)), textOf(valueBytes))
  }
  const write: Operation = (store, caller) => {
    const value = textOf(chance(random, 0.3) ? writeBytesMax : sizeUpTo(random, writeBytesMax))
    return call('a write', store.write([`own/${caller}/${ownKeys[caller]!++}`], value))
  }
  const remove: Operation = (store, caller) => {
    const keys = ownKeys.splice(caller, 1, 0)[0]
    return call('a deletion', store.clear(`own/${caller}/`), keys)
  }
  const operations = [...lists, read, write, remove]

  // In a round, all callers make the same call, or each draws its calls. Meanwhile one more
  // caller may delete a whole collection.
  const rounds = [...operations.map((one) => [one]), operations]
  for (const choices of shuffled(random, rounds)) {
    const isMixed = choices.length > 1
    if (isMixed) await fill(stores[0]!, disposable)
    const spreadMs = pick(random, [0, 0, 50])
    const calls = Array.from({ length: callers }, async (_, caller) => {
      if (spreadMs > 0) await sleep(nextInt(random, 0, spreadMs))
      for (let left = isMixed ? 2 : 1; left > 0; left--)
        await pick(random, choices)(stores[caller % clients]!, caller)
    })
    if (isMixed)
      calls.push(call('a deletion', stores[0]!.clear(disposable.prefix), disposable.keys))
    const round = Promise.all(calls).then(() => true)
    for (let isOver = false; !isOver;) {
      isOver = await Promise.race([round, sleep(POLL_INTERVAL_MS).then(() => false)])
      // Stop at once, because the retries of rejected reads can take minutes to simulate.
      const rejection = await rejectionOf(scene)
      if (rejection !== null) return [...violations.values(), rejection]
      if (!isOver && scene.site.isSimulated && performance.now() - completedAt > STALL_MS_MAX)
        return [...violations.values(), `no call has completed for ${STALL_MS_MAX} ms`]
    }
    for (const { alarm } of await alarms()) violations.set('alarm', `the alarm ${alarm} is raised`)
    await sleep(scene.site.isSimulated ? pick(random, [0, 2_000]) : 0)
  }
  return [...violations.values()]
}

/** Over PBFT a replica rejects a read by not replying, so only its metrics show that. */
async function rejectionOf({ site, servers }: Scene): Promise<string | null> {
  for (const name of servers) {
    const metrics = await site.metrics(site.seat(name).client)
    const counters = metrics.match(/^quorate_work_rejected_total.*/gm)!
    const counter = counters.find((line) => !line.endsWith(' 0'))
    if (counter !== undefined) return `${name} had too many requests: ${counter}`
  }
  return null
}

/** Draws a size, with the same probability for each order of magnitude. */
function sizeUpTo(random: RandomState, bytesMax: number): number {
  return Math.floor(bytesMax ** (nextInt(random, 0, 1_000) / 1_000))
}

function textOf(bytes: number): string {
  return 'x'.repeat(bytes)
}

function* batchesOf({ prefix, keys, valueBytes }: Collection): Generator<string[]> {
  const size = Math.min(TXN_KEYS_MAX, Math.floor(VALUE_BYTES_MAX / valueBytes))
  for (let from = 0; from < keys; from += size)
    yield Array.from({ length: Math.min(size, keys - from) }, (_, at) => `${prefix}${from + at}`)
}

function storeOf({ client, etcd, tables }: Program): Store {
  const keys = client ?? etcd
  if (keys === undefined) {
    const db = tables!()
    return {
      read: (key) => db.read(({ rows }) => rows.get(key), CALL),
      list: async (prefix) => (await db.read(({ rows }) => rows.list({ prefix }), CALL)).length,
      write: (keys, value) =>
        db.write(({ rows }) => {
          for (const key of keys) rows.set(key, value)
        }, CALL),
      clear: (prefix) => db.clear('rows', { prefix, ...CALL }),
    }
  }
  const all = { prefix: true, ...CALL }
  return {
    read: async (key) => (await keys.get(key, CALL))?.value.toString(),
    list: async (prefix) => (await keys.range(prefix, all)).kvs.length,
    write(names, value) {
      if (names.length === 1) return keys.put(names[0]!, value, CALL)
      const success = names.map((name) => op.put(name, value))
      if (client) return client.txn({ compare: [], success, failure: [] }, CALL)
      return etcd!
        .txn(CALL)
        .success(...success)
        .commit()
    },
    async clear(prefix) {
      const options = { ...all, prevKv: true }
      return (await (client?.del(prefix, options) ?? etcd!.delete(prefix, options))).prevKvs.length
    },
  }
}
