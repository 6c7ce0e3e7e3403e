// Tries each limit on a response just below and above its size, through gRPC and JSON, unary and streamed. The node has
// the memory of the Helm chart's default, and the heap that Node derives from it. It must serve or reject each response
// as docs/reference/etcd-compatibility.md says, and stay within that memory. Linux.
//
//   npm run build && node test/suites/responses/run.mjs [part of a case's name]
import { equal, ok, rejects } from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { LocalCluster } from '../../../dist/cli/local/cluster.js'
import { EtcdClient, op } from '../../../dist/client/index.js'
import { Code } from '../../../dist/rpc/status.js'
import { grpc, json } from './calls.mjs'

const MIB = 2 ** 20
/** The stated limits, in MiB. */
const [RESPONSE, JSON_RESPONSE, WATCHED_REVISION] = [256, 32, 48]
/** With its key and fields, such a value takes just under 1 MiB of a response. */
const VALUE = Buffer.alloc(MIB - 500, 'v')
const TIMEOUT_MS = 300_000

const chart = parse(
  readFileSync(new URL('../../../deploy/helm/quorate/values.yaml', import.meta.url), 'utf8'),
)
const memoryMib = 1024 * Number(/^(\d+)Gi$/.exec(chart.resources.limits.memory)[1])
/** In a container, Node's heap is half of the memory limit. */
const execArgv = [
  `--max-old-space-size=${memoryMib / 2}`,
  `--import=data:text/javascript,process.constrainedMemory=()=>${memoryMib * MIB}`,
]

const keyOf = (i) => `k/${String(i).padStart(6, '0')}`
const keys = (count) => ({ key: btoa(keyOf(0)), range_end: btoa(keyOf(count)) })
const ranges = (times, count) => Array(times).fill({ request_range: keys(count) })
const PUT = { request_put: { key: btoa('written') } }

/** Requests whose responses have this many MiB. Each key has 1 MiB. */
const READS = {
  Range: (mib) => ['Range', keys(mib)],
  'sorted Range': (mib) => ['Range', { ...keys(mib), sort_order: 'DESCEND', sort_target: 'MOD' }],
  Txn: (mib) => ['Txn', { success: ranges(1, mib) }],
  'nested Txn': (mib) => ['Txn', { success: [{ request_txn: { success: ranges(1, mib) } }] }],
}
const WRITES = {
  'Txn that writes': (mib) => ['Txn', { success: [PUT, ...ranges(1, mib)] }],
  'DeleteRange with prev_kv': (mib) => ['DeleteRange', { ...keys(mib), prev_kv: true }],
}

class Trial {
  constructor(cluster) {
    this.cluster = cluster
    this.node = cluster.nodes[0]
    const timeouts = { requestTimeoutMs: TIMEOUT_MS, attemptTimeoutMs: TIMEOUT_MS }
    this.client = new EtcdClient({ endpoints: cluster.endpoints, ...timeouts })
  }

  async fill(mib) {
    for (let i = 0; i < mib; i++) await this.client.put(keyOf(i), VALUE)
  }

  async revision() {
    return (await this.client.range('written')).header.revision
  }

  /** Returns the total size of a call's responses, in MiB. */
  async mib(transport, [method, body]) {
    let bytes = 0
    for await (const size of transport(this.node, method, body)) bytes += size
    return bytes / MIB
  }

  async serves(transport, call, mib) {
    near(await this.mib(transport, call), mib)
  }

  /** Watches a deletion of `mib` keys, and returns the size of its largest message in MiB. */
  async watchDeletion(transport, mib, fragment) {
    await this.fill(mib)
    const request = { create_request: { ...keys(mib), prev_kv: true, fragment } }
    const responses = transport(this.node, 'Watch', request)
    await responses.next()
    await this.client.delete(keyOf(0), { rangeEnd: keyOf(mib) })
    let [bytes, largest] = [0, 0]
    for await (const size of responses) {
      bytes += size
      largest = Math.max(largest, size)
      if (bytes >= mib * VALUE.length) return largest / MIB
    }
    throw new Error(`the watch ended after ${bytes} bytes`)
  }
}

function near(found, mib) {
  ok(found > 0.98 * mib && found < 1.001 * mib, `${found} MiB instead of ${mib}`)
}

/** Each case gets a new node. */
const CASES = new Map()
for (const [name, transport, limit, watchLimit] of [
  ['gRPC', grpc, RESPONSE, WATCHED_REVISION],
  ['JSON', json, JSON_RESPONSE, JSON_RESPONSE],
]) {
  CASES.set(`${name}: reads of ${limit} MiB`, async (trial) => {
    await trial.fill(limit + 1)
    for (const read of Object.values(READS)) {
      await trial.serves(transport, read(limit), limit)
      const call = read(limit + 1)
      // The JSON port does not know whether a Txn has written, so it never invites a retry.
      const code = transport === json && call[0] === 'Txn' ? Code.UNKNOWN : Code.RESOURCE_EXHAUSTED
      await rejects(trial.mib(transport, call), { code, message: /too large|larger than/ })
    }
  })
  CASES.set(`${name}: ${limit} MiB of small keys`, async (trial) => {
    // Each key takes at least 21 bytes, in each of 128 ranges.
    const count = Math.floor((limit * MIB) / 128 / 21)
    for (let from = 0; from < count; from += 128) {
      const puts = Array.from({ length: 128 }, (_, i) => op.put(keyOf(from + i), 'v'))
      await trial.client
        .txn()
        .success(...puts)
        .commit()
    }
    const share = (0.99 * limit) / 128 / (await trial.mib(grpc, ['Range', keys(count)]))
    const success = ranges(128, Math.floor(share * count))
    await trial.serves(transport, ['Txn', { success }], limit)
  })
  CASES.set(`${name}: a watched revision of ${watchLimit} MiB`, async (trial) => {
    near(await trial.watchDeletion(transport, watchLimit, false), watchLimit)
    await rejects(trial.watchDeletion(transport, watchLimit + 1, false), {
      code: Code.RESOURCE_EXHAUSTED,
    })
  })
  CASES.set(`${name}: watched revisions in fragments`, async (trial) => {
    for (const mib of [JSON_RESPONSE, WATCHED_REVISION, WATCHED_REVISION + 1])
      ok((await trial.watchDeletion(transport, mib, true)) < 2)
  })
  CASES.set(`${name}: streams without a limit`, async (trial) => {
    await trial.fill(limit + 1)
    ok((await trial.mib(transport, ['Snapshot', {}])) > limit)
    if (transport === grpc) await trial.serves(grpc, ['RangeStream', keys(limit + 1)], limit + 1)
  })
}
for (const [name, write] of Object.entries(WRITES)) {
  CASES.set(`JSON: a ${name}, of ${JSON_RESPONSE} MiB`, async (trial) => {
    await trial.fill(JSON_RESPONSE)
    await trial.serves(json, write(JSON_RESPONSE), JSON_RESPONSE)
    await trial.fill(JSON_RESPONSE + 1)
    const before = await trial.revision()
    await rejects(trial.mib(json, write(JSON_RESPONSE + 1)), { message: /was executed.*too large/ })
    equal(await trial.revision(), before + 1)
  })
  CASES.set(`gRPC: a ${name}, of ${RESPONSE} MiB or half of the free memory`, async (trial) => {
    await trial.fill(RESPONSE + 1)
    const before = await trial.revision()
    const isRejection = ({ message }) => /larger than|MB are free/.test(message)
    await rejects(trial.mib(grpc, write(RESPONSE + 1)), isRejection)
    // Find the largest response that the node accepts.
    for (let mib = RESPONSE; ; mib -= 16) {
      ok(mib > 0, 'every size was rejected')
      equal(await trial.revision(), before)
      const found = await trial
        .mib(grpc, write(mib))
        .catch((error) => ok(isRejection(error), error))
      if (found !== undefined) return near(found, mib)
    }
  })
}
CASES.set(`Client: a read and a write of ${RESPONSE} MiB`, async (trial) => {
  await trial.fill(2)
  const client = trial.cluster.newClient({
    commandTimeoutMs: TIMEOUT_MS,
    attemptTimeoutMs: TIMEOUT_MS,
  })
  const gets = (times) => Array(times).fill(op.get('k/', { prefix: true }))
  try {
    for (const success of [gets(128), [op.put('written', ''), ...gets(127)]]) {
      const { responses } = await client.txn({ compare: [], success, failure: [] })
      equal(responses.at(-1).response.value.kvs.length, 2)
    }
  } finally {
    client.close()
  }
})
// Single keys are not reserved in advance, and these exceed the budget of a port.
for (const protocol of ['raft', 'pbft'])
  for (const transport of protocol === 'raft' ? ['unary', 'stream'] : ['stream'])
    CASES.set(
      `Client: an unexpected response of 150 MiB, ${protocol}, ${transport}`,
      async (trial) => {
        const client = trial.cluster.newClient({ commandTimeoutMs: 60_000, transport })
        try {
          await client.put('large', Buffer.alloc(1.25 * MIB))
          const success = [op.put('written', ''), ...Array(120).fill(op.get('large'))]
          const { responses } = await client.txn({ compare: [], success, failure: [] })
          equal(responses.at(-1).response.value.kvs[0].value.length, 1.25 * MIB)
          equal((await client.range('written')).kvs[0].version, 1)
        } finally {
          client.close()
        }
      },
    )

let failures = 0
for (const [name, run] of CASES) {
  if (!name.includes(process.argv[2] ?? '')) continue
  const flags = ['--election-timeout', '10000']
  const members = name.includes('pbft') ? { protocol: 'pbft', nodes: 4 } : { nodes: 1 }
  const cluster = await LocalCluster.start({ ...members, execArgv, flags, waitMsMax: TIMEOUT_MS })
  const trial = new Trial(cluster)
  try {
    await run(trial)
    // Use a new connection, as parsing a response may have kept this process from answering pings.
    await trial.mib(grpc, ['Put', PUT.request_put])
    const status = readFileSync(`/proc/${cluster.pids[0]}/status`, 'utf8')
    const peakMib = Math.round(Number(/VmHWM:\s*(\d+)/.exec(status)[1]) / 1024)
    ok(peakMib < memoryMib, `the node has used ${peakMib} MiB`)
    console.log(`ok      ${name} (the node's peak: ${peakMib} MiB)`)
  } catch (error) {
    failures++
    console.log(`FAILED  ${name}:`, error, ...cluster.failures)
  } finally {
    trial.client.close()
    await cluster.close()
  }
}
process.exit(failures === 0 ? 0 : 1)
