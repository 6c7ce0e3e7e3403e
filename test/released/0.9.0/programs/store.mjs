// Uses the store of an embedded node with EtcdClient and with the command line.
import { execFile } from 'node:child_process'
import { createNode } from 'quorate'
import { EtcdClient } from 'quorate/client'

const [peer, endpoint] = [0, 1].map((i) => `127.0.0.1:${Number(process.env.PORT) + i}`)
const node = await createNode({
  name: 'n1',
  peers: { n1: peer },
  listenPeer: peer,
  listenClient: endpoint,
  dataDir: 'data',
})
const client = new EtcdClient({ endpoints: [endpoint], requestTimeoutMs: 60_000 })
const pair = (kv) => `${kv.key}=${kv.value} ${kv.createRevision} ${kv.modRevision} ${kv.version}`
const refusal = (error) => console.log('refused:', error.name, error.kind)

for (const key of ['a/1', 'a/2', 'a/3', 'a/1'])
  console.log((await client.put(key, `of ${key}`)).header.revision)
console.log(pair(await client.get('a/1')), await client.get('none'))
const { kvs, more, count } = await client.range('a/', { prefix: true, limit: 2 })
console.log(kvs.map(pair).join(), more, count)
console.log((await client.delete('a/2')).deleted)
console.log(pair(await client.get('a/2', { revision: 4 })))
await client.compact(5)
await client.get('a/2', { revision: 4 }).catch(refusal)
await client.put('', 'no key').catch(refusal)

for (const words of [
  ['put', 'b', 'two words'],
  ['get', 'a/', '--prefix'],
  ['get', 'b', '--print-value-only'],
  ['get', 'a/1', '--rev', '2'],
  ['del', 'a/', '--prefix'],
  ['get', '--no-such-flag'],
]) {
  const all = [
    'node_modules/quorate/bin/quorate.js',
    ...words,
    '--endpoints',
    endpoint,
    '--command-timeout',
    '60s',
  ]
  const [error, output] = await new Promise((done) =>
    execFile(process.execPath, all, (...result) => done(result)),
  )
  console.log(`$ quorate ${words.join(' ')}\n${output}exit ${error?.code ?? 0}`)
}
await client.close()
await node.close()
