// The load of a row on one cluster. bench/etcd-go/combinations.go has the same operations for etcd's Go client.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { CONNECT } from './connections.mjs'

export const PREFIX = '/bench/'
export const keyOf = (i) => `${PREFIX}key/${String(i).padStart(6, '0')}`
export const valueOfSize = (bytes) => Buffer.alloc(bytes, 'v')

/**
 * `run(calls)` makes that many calls from the row's callers, each with one call in flight. It returns the number of
 * `values` that were received in responses and events, and their `bytes`. It throws if a call fails.
 */
export function openLoad(row, access, goProgram) {
  return row.api === 'go' ? openGoLoad(row, access, goProgram) : openNodeLoad(row, access)
}

async function openNodeLoad(row, access) {
  const { callers, keys, contenders, watchers = 0 } = row
  const connections = await Promise.all(
    Array.from({ length: row.connections }, (_, i) => CONNECT[row.api](access, i)),
  )
  const connectionOf = (i) => connections[i % connections.length]
  const value = valueOfSize(row.valueBytes ?? 0)
  const revisions = Array(callers).fill(0)
  let received
  let events
  const receive = (sizes) => {
    received.values += sizes.length
    for (const size of sizes) received.bytes += size
  }
  const put = (connection, _caller, i) => connection.put(keyOf(i % keys), value)
  const call = {
    put,
    watch: put,
    get: async (connection, _caller, i) => receive(await connection.range(keyOf(i % keys), false)),
    list: async (connection) => receive(await connection.range(PREFIX, true)),
    txn: async (connection, caller) => {
      revisions[caller] = await connection.update(keyOf(caller), value, revisions[caller])
    },
    renew: async (connection, caller) => {
      if (!((await connection.renew(access.leases[caller])) > 0)) throw new Error('a lease expired')
    },
    lock: (connection, caller) =>
      connection.lockAndUnlock(`${PREFIX}lock/${Math.floor(caller / contenders)}`, caller),
  }[row.operation]

  const onEvents = (sizes) => {
    receive(sizes)
    if (received.values >= events.expected) events.resolve()
  }
  const onError = (error) => events?.reject(error)
  for (let i = 0; i < watchers; i++) await connectionOf(i).watch(PREFIX, onEvents, onError)

  async function run(calls) {
    received = { values: 0, bytes: 0 }
    events = { expected: calls * watchers, ...Promise.withResolvers() }
    if (watchers === 0) events.resolve()
    let next = 0
    const loops = Array.from({ length: callers }, async (_, caller) => {
      while (next < calls) await call(connectionOf(caller), caller, next++)
    })
    await Promise.all([...loops, events.promise])
    return received
  }

  return { run, close: () => connections.map((connection) => connection.close()) }
}

async function openGoLoad(row, access, program) {
  const settings = JSON.stringify({ ...row, ...access, prefix: PREFIX })
  const child = spawn(program, [settings], { stdio: ['pipe', 'pipe', 'inherit'] })
  const closed = once(child, 'close')
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()

  async function run(calls) {
    child.stdin.write(`${calls}\n`)
    const { done, value } = await lines.next()
    if (done) throw new Error('the Go client failed')
    return JSON.parse(value)
  }

  // The first response shows that the connections and watches are open.
  await run(0)
  return { run, close: () => child.kill() && closed }
}
