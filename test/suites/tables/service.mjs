// Starts and calls the processes of instance.mjs.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { reservePorts } from '../../../dist/cli/local/ports.js'
import { LocalProcess } from '../../../dist/cli/local/process.js'

export const THIS_BUILD = resolve(import.meta.dirname, '../../..')
export const QUOTA_BYTES = 6 * 1024 * 1024
export const scratch = mkdtempSync(join(tmpdir(), 'quorate-tables-'))

const WAIT_MS_MAX = 120_000
const JOB_BYTES = 10_000
const ports = await reservePorts()
const address = (offset) => `127.0.0.1:${ports.from + offset}`
export const endpoints = [3, 4, 5].map(address)
const processes = []
let lastId = 0

process.on('exit', (code) => {
  for (const { child, log } of processes) {
    child.kill('SIGKILL')
    if (code !== 0) console.log(`${child.spawnargs.slice(2).join(' ')}\n${log.slice(-2_000)}`)
  }
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 })
})

export const newId = () => ++lastId

/** Returns the options of one of three embedded nodes. */
export function member(n) {
  const peers = Object.fromEntries([0, 1, 2].map((one) => [`n${one}`, address(one)]))
  const listen = { listenPeer: address(n), listenClient: endpoints[n] }
  const limits = { quotaBytes: QUOTA_BYTES }
  return { name: `n${n}`, dataDir: join(scratch, `n${n}`), peers, limits, ...listen }
}

export async function start(build, options) {
  const script = join(import.meta.dirname, 'instance.mjs')
  const own = new LocalProcess([process.execPath, script, build, JSON.stringify(options)])
  const waiting = new Map()
  processes.push(own)
  own.child.on('message', ({ id, ...answer }) => waiting.get(id)(answer))
  await own.logs('serving')
  const killed = own.ended.then(() => ({ error: { kind: 'Indeterminate', message: 'killed' } }))
  return {
    kill: () => own.stop('SIGKILL'),
    /** Rejects with the kind and message of the error. */
    async call(name, ...args) {
      const id = newId()
      const answer = new Promise((answered) => waiting.set(id, answered))
      own.child.send({ id, name, args }, () => {})
      const { value, error } = await Promise.race([answer, killed])
      waiting.delete(id)
      if (error !== undefined) throw Object.assign(new Error(`${name}: ${error.message}`), error)
      return value
    },
  }
}

/** Resolves with the kind of the call's error, which must be one of these, or with null. */
export function failureOf(call, ...kinds) {
  return call.then(
    () => null,
    (error) => (kinds.includes(error.kind) ? error.kind : Promise.reject(error)),
  )
}

export async function until(what, isDone) {
  for (const end = performance.now() + WAIT_MS_MAX; !(await isDone()); await sleep(100)) {
    assert(performance.now() < end, `${what}: not within ${WAIT_MS_MAX} ms`)
    for (const { failure } of processes) assert.equal(failure, null)
  }
}

/** What the callers were told of their orders. Each order has a job that counts its deliveries. */
export class Orders {
  acknowledged = new Set()
  #rejected = new Set()

  /** Resolves with the kind of the error, or null. */
  async add(instance, count, ...args) {
    const ids = Array.from({ length: count }, newId)
    const call = instance.call('order', ids, ...args)
    const kind = await failureOf(call, 'Refused', 'Unavailable', 'Indeterminate')
    if (kind !== 'Indeterminate')
      for (const id of ids) (kind === null ? this.acknowledged : this.#rejected).add(id)
    return kind
  }

  /** Each instance adds jobs until it is refused. */
  fill(instances) {
    const fill = async (instance) => {
      for (let n = 0; (await this.add(instance, 10, JOB_BYTES)) !== 'Refused'; n += 10)
        assert(n * JOB_BYTES < 2 * QUOTA_BYTES, 'the store does not become full')
    }
    return Promise.all(instances.map(fill))
  }

  async awaitDeliveries(instance) {
    await until('the queue is empty', async () => (await instance.call('count', 'mail')) === 0)
    const stored = new Map(await instance.call('orders'))
    for (const id of this.acknowledged) assert(stored.has(id), `order ${id} is lost`)
    for (const [id, times] of stored) {
      assert(!this.#rejected.has(id), `order ${id} was rejected, and is stored`)
      assert.equal(times, 1, `order ${id} was delivered ${times} times`)
    }
    assert.deepEqual(await instance.call('dead'), [])
  }
}
