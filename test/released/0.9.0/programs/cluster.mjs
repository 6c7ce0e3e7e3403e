// Forms a cluster with `initCluster`, lets it archive to a folder, and restores an earlier revision from there.
import { writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode, initCluster, isQuorateError } from 'quorate'

const print = (...values) => console.log(JSON.stringify(values))
const read = async (node) => Buffer.from((await node.client.get('key')).value).toString()
const names = ['n1', 'n2', 'n3']
const peers = Object.fromEntries(
  names.map((name, i) => [name, `127.0.0.1:${Number(process.env.PORT) + i}`]),
)
const clusterSecretFile = 'cluster.secret'
writeFileSync(clusterSecretFile, '0123456789abcdef'.repeat(4), { mode: 0o600 })

const shared = { peers, clusterSecretFile, autoJoin: true }
const waiting = names.map((name) =>
  createNode({ ...shared, name, dataDir: name, listenPeer: peers[name] }),
)
print((await initCluster({ peers, clusterSecretFile, timeoutMs: 60_000 })).outcome)
const nodes = await Promise.all(waiting)
print((await initCluster({ peers, clusterSecretFile, timeoutMs: 60_000 })).outcome)
await nodes[0].client.put('key', 'in the cluster')
print(await read(nodes[2]))
await Promise.all(nodes.map((node) => node.close()))

for (const value of ['good', 'bad']) {
  const lone = await createNode({ dataDir: 'lone', archive: 'archive' })
  await lone.client.put('key', value)
  while (lone.status().archiveBehindMs !== 0) await sleep(20)
  await lone.close()
}
for (const [dataDir, restoreRevision] of [['newest'], ['earlier', 2], ['never', 99]])
  try {
    const node = await createNode({ dataDir, restoreFrom: 'archive', restoreRevision })
    print(dataDir, await read(node))
    await node.close()
  } catch (error) {
    print(dataDir, isQuorateError(error), error.kind, error.mayHaveEffect)
  }
