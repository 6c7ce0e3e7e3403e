// What it costs to write a PBFT node's snapshot, with all that is hashed, summed up and read back, on an event loop that has nothing else
// to do: npm run build && node bench/snapshot-write.mjs [keys] [bytes of a value]
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { PutRequest } from '../dist/gen/etcd/api/etcdserverpb/rpc.js'
import { encodeCommand } from '../dist/machine/kv/commands.js'
import { KvMachine } from '../dist/machine/kv/kv-machine.js'
import { SessionMachine } from '../dist/machine/machine.js'
import { nodeFileSystem } from '../dist/node/host/file-system.js'
import { PARTS } from '../dist/node/storage.js'
import { TreeHasher } from '../dist/replica/state-transfer/tree.js'
import { SnapshotStore } from '../dist/wal/snapshot-store.js'

const TIMES = 3
const [keys, valueBytes] = [process.argv[2] ?? 150_000, process.argv[3] ?? 1_024].map(Number)
const flags = { lease: '0', prevKv: false, ignoreValue: false, ignoreLease: false }

const machine = new SessionMachine(new KvMachine())
let index = 0
function apply(session, command) {
  const request = { session, seq: ++index, ackedThrough: index - 1, command }
  machine.applyEntry({ index, time: 1, requests: [request] })
}
apply(0, new Uint8Array(0))
for (let i = 0; i < keys; i++) {
  const key = Buffer.from(`key-${String(i).padStart(12, '0')}`)
  const put = PutRequest.encode({ key, value: randomBytes(valueBytes), ...flags })
  apply(1, encodeCommand(1, put.finish()))
}

const dir = mkdtempSync(join(tmpdir(), 'quorate-snapshot-'))
const store = new SnapshotStore(nodeFileSystem, dir, {
  newHasher: () => new TreeHasher(PARTS),
  soon: setImmediate,
})
const write = promisify((at, done) => store.write(at, machine.snapshot(), done))
for (let i = 0; i < TIMES; i++) {
  const before = process.cpuUsage()
  const from = performance.now()
  const { bytes } = await write(index + i)
  const { user, system } = process.cpuUsage(before)
  const mb = bytes / 1e6
  const cpu = ((user + system) / 1e3 / mb).toFixed(1)
  const wall = ((performance.now() - from) / mb).toFixed(1)
  console.log(`${mb.toFixed(0)} MB: ${cpu} ms of CPU and ${wall} ms a MB`)
}
rmSync(dir, { recursive: true })
