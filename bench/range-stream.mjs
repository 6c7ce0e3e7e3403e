// A RangeStream to a slow reader, while another client overwrites its keys and compacts. Fails unless the reader gets
// one revision or etcd's error, and the node's memory hardly grows. Linux.
//
//   npm run build && node bench/range-stream.mjs [megabytes] [raft|pbft]
import { equal, ok, rejects } from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { EtcdClient, op } from '../dist/client/index.js'

const [megabytes, protocol] = [Number(process.argv[2] ?? 1_000), process.argv[3] ?? 'raft']
const VALUE = Buffer.alloc(10_000, 'v')
const KEYS_A_MEGABYTE = 100
const KEYS = megabytes * KEYS_A_MEGABYTE
/** The reader takes 20 MB a second, and stops for a while after the first part. */
const MS_A_KEY = 0.5
const STALL_MS = 10_000
const GROWTH_MIB_MAX = 128

const keyOf = (i) => `key/${String(i).padStart(9, '0')}`
const flags = ['--quota-backend-bytes', String(2e6 * megabytes), '--election-timeout', '10000']
const cluster = await LocalCluster.start({ protocol, nodes: protocol === 'raft' ? 1 : 4, flags })
const [node] = cluster.nodes
const options = { endpoints: [node.endpoint], requestTimeoutMs: 60_000, attemptTimeoutMs: 60_000 }
const [reader, writer] = [new EtcdClient(options), new EtcdClient(options)]

function memoryMib() {
  const status = readFileSync(`/proc/${node.process.child.pid}/status`, 'utf8')
  return Math.round(Number(/VmRSS:\s*(\d+)/.exec(status)[1]) / 1024)
}

/** `compactAt`: given the revision of the stream and the newest one, returns the one to compact halfway. */
async function read(compactAt) {
  const { revision } = (await writer.put('begin', '')).header
  const before = memoryMib()
  let [keys, writes, peak, last] = [0, 0, before, null]
  const timer = setInterval(() => {
    peak = Math.max(peak, memoryMib())
  }, 20)
  try {
    for await (const part of reader.rangeStream('key/', { prefix: true })) {
      const from = keys
      for (const { key, modRevision } of part.kvs) {
        equal(String(key), keyOf(keys++))
        ok(modRevision <= revision, 'a key of a later revision')
      }
      const { header } = await writer.put(keyOf((++writes * 7919) % KEYS), VALUE)
      if (from < KEYS / 2 && keys >= KEYS / 2)
        await writer.compact(compactAt(revision, header.revision))
      await sleep(from === 0 ? STALL_MS : MS_A_KEY * part.kvs.length)
      last = part
    }
    equal(last.header.revision, revision)
    equal(last.count, KEYS)
    equal(keys, KEYS)
  } finally {
    clearInterval(timer)
    console.log(
      `${keys / KEYS_A_MEGABYTE} MB read, ${writes} writes: ${before} MiB before, at most ${peak - before} more`,
    )
    ok(peak - before <= GROWTH_MIB_MAX, 'the memory has grown')
  }
}

try {
  await cluster.leader()
  for (let from = 0; from < KEYS; from += KEYS_A_MEGABYTE) {
    const puts = Array.from({ length: KEYS_A_MEGABYTE }, (_, i) => op.put(keyOf(from + i), VALUE))
    await writer
      .txn()
      .success(...puts)
      .commit()
  }
  // Garbage of the loading would hide a growth.
  await sleep(STALL_MS)
  await read((own) => own)
  console.log('ok: one revision, with a compaction up to it')
  await rejects(
    read((_, newest) => newest),
    /required revision has been compacted/,
  )
  console.log("ok: etcd's error, with a compaction beyond it")
} finally {
  reader.close()
  writer.close()
  await cluster.close()
}
