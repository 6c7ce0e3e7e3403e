// A client that writes while the cluster is upgraded, and compares the answers that it got with what is
// stored.

import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, EtcdClient } from '../../../dist/client/index.js'
import { TIMEOUT_MS } from '../../released/clusters.mjs'

const PAUSE_MS = 5

/**
 * Clients of the build `before`, of today and of etcd's API write during `work`. No write that a client could repeat
 * may fail, and none may be lost or executed twice.
 */
export async function whileClientsWrite(
  { endpoints, protocol },
  before,
  work,
  { hasEtcd = true } = {},
) {
  const old = await import(join(before, 'dist/client/index.js'))
  // Over PBFT they trust on first use.
  const options = {
    endpoints,
    commandTimeoutMs: TIMEOUT_MS,
    ...(protocol === 'pbft' ? { pbft: {} } : {}),
  }
  const today = new Client(options)
  const writers = [
    new Writer('of the release', new old.Client(options)),
    new Writer('of today', today),
  ]
  if (hasEtcd)
    writers.push(
      new Writer("of etcd's API", new EtcdClient({ endpoints, requestTimeoutMs: TIMEOUT_MS })),
    )
  const running = writers.map((writer) => writer.run())
  try {
    await work().finally(() => {
      for (const writer of writers) writer.stop()
      return Promise.all(running)
    })
    const { kvs } = await today.range('w/', { prefix: true })
    const found = new Map(kvs.map(({ key, version }) => [Buffer.from(key).toString(), version]))
    const faults = writers.flatMap((writer) => writer.faultsIn(found))
    if (faults.length > 0) throw new Error(faults.slice(0, 20).join('\n'))
  } finally {
    for (const { client } of writers) client.close()
  }
  console.log(
    writers.map(({ written, name }) => `${written.length} writes by clients ${name}`).join(', '),
  )
}

/** Writes one key after the other, each once. */
class Writer {
  written = []
  #faults = []
  #stopped = false

  constructor(name, client) {
    this.name = name
    this.client = client
  }

  async run() {
    for (let i = 0; !this.#stopped; i++) {
      const key = `w/${this.name}/${i}`
      try {
        await this.client.put(key, 'once')
        this.written.push(key)
      } catch (error) {
        // etcd's API has no sessions: a client cannot safely repeat a write whose answer was lost.
        if (!(this.client instanceof EtcdClient) || error.kind !== 'Indeterminate')
          this.#faults.push(`a client ${this.name} gave up: ${error.kind}: ${error.message}`)
      }
      await sleep(PAUSE_MS)
    }
  }

  stop() {
    this.#stopped = true
  }

  faultsIn(found) {
    const lost = this.written.filter((key) => !found.has(key))
    const twice = this.written.filter((key) => String(found.get(key)) !== '1')
    const faults = [...this.#faults]
    if (lost.length > 0)
      faults.push(`${lost.length} writes ${this.name} were lost, such as ${lost[0]}`)
    else if (twice.length > 0)
      faults.push(`${twice.length} writes ${this.name} were executed twice`)
    if (this.written.length === 0) faults.push(`clients ${this.name} wrote nothing`)
    return faults
  }
}
