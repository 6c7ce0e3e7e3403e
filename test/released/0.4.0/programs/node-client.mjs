// Uses the store of a lone node without a port, and reads a range as a stream.
import { createNode } from 'quorate'

const node = await createNode({ dataDir: 'data' })
for (let i = 0; i < 5; i++) await node.client.put(`key/${i}`, String(i))
for (const [key, limit] of [
  ['key/', 0],
  ['key/', 2],
  ['none/', 0],
]) {
  const values = []
  let last
  for await (last of node.client.rangeStream(key, { prefix: true, limit }))
    values.push(...last.kvs.map(({ value }) => Buffer.from(value).toString()))
  console.log(values.join(), last.header.revision, last.more, last.count)
}
const before = node.status()
await node.client.put('key/0', 'changed')
const { role, leader, formed, stateHash, warnings } = node.status()
console.log(role, leader, formed, warnings, before.stateHash, stateHash)
await node.close()
