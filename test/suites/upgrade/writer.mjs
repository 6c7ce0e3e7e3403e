// A client that writes while the cluster is upgraded, and compares the answers that it got with what is
// stored.

import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import * as current from '../../../dist/client/index.js'
import { pkiFile, TIMEOUT_MS } from '../../released/clusters.mjs'

const { EtcdClient } = current
const ANN = { name: 'ann', password: 'secret' }
const PAUSE_MS = 5

/**
 * Clients of the build `before`, of today and of etcd's API write during `work`. No write that a client could repeat
 * may fail, and none may be lost or executed twice. With `hasAuth` they act as the user ann of `enableUsers`.
 */
export async function whileClientsWrite(
  cluster,
  before,
  work,
  { hasEtcd = true, hasAuth = false } = {},
) {
  const { endpoints, protocol } = cluster
  const login = hasAuth && protocol === 'raft' ? { user: ANN } : {}
  const connect = async ({ Client, readPbftTrust }) => {
    const options = { endpoints, commandTimeoutMs: TIMEOUT_MS, ...login }
    if (protocol === 'raft') return new Client(options)
    // Without a key, the client trusts on first use.
    const files = { clusterFile: cluster.clusterFile, keyFile: pkiFile(cluster, 'ann.key') }
    return new Client({ ...options, pbft: hasAuth ? await readPbftTrust(files) : {} })
  }
  const prefix = `ann/${randomUUID()}/`
  const today = await connect(current)
  const old = await connect(await import(join(before, 'dist/client/index.js')))
  const writers = [new Writer('of the release', old, prefix), new Writer('of today', today, prefix)]
  if (hasEtcd) {
    const client = new EtcdClient({ endpoints, requestTimeoutMs: TIMEOUT_MS, ...login })
    writers.push(new Writer("of etcd's API", client, prefix))
  }
  const running = writers.map((writer) => writer.run())
  try {
    // Each client has a session, and knows the replicas' keys, before a node is stopped.
    const haveWritten = async () => writers.every(({ written }) => written.length > 0) || null
    await cluster
      .until('a write of each client', haveWritten)
      .then(() => work())
      .finally(() => {
        for (const writer of writers) writer.stop()
        return Promise.all(running)
      })
    const { kvs } = await today.range(prefix, { prefix: true })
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

  constructor(name, client, prefix) {
    this.name = name
    this.client = client
    this.prefix = prefix
  }

  async run() {
    for (let i = 0; !this.#stopped; i++) {
      const key = `${this.prefix}${this.name}/${i}`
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
