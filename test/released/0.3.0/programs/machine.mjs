// Embeds a machine of its own, keeps the node's status to look at it later, and restarts.
import { format } from 'node:util'
import { createNode } from 'quorate'

class Sum {
  sum = 0
  apply(command) {
    this.sum += command[0]
    return this.query()
  }
  query = () => Buffer.from(String(this.sum))
  snapshot = () => [this.query()]
  restore(chunks) {
    this.sum = Number(Buffer.concat([...chunks]))
  }
  hash = () => `sum=${this.sum}`
}

const LONG = { timeoutMs: 60_000 }
const text = (bytes) => Buffer.from(bytes).toString()
const peers = { n1: `127.0.0.1:${process.env.PORT}` }
const options = { name: 'n1', peers, listenPeer: peers.n1, dataDir: 'data' }
const start = (more) => createNode({ ...options, machine: new Sum(), ...more })
const refusal = (error) => console.log('refused:', error.name, error.exitCode, error.outcome)

let node = await start()
const kept = []
for (const step of [1, 2, 3]) {
  const sum = text(await node.submit(Uint8Array.of(step), LONG))
  const { role, leader, formed, stateHash } = node.status()
  console.log(sum, role, leader, formed, stateHash)
  console.log('logged with its hash:', format(node.status()).includes(stateHash))
  kept.push([stateHash, node.status()])
}
for (const [hash, { stateHash }] of kept)
  console.log('kept with the hash of another state:', ![hash, ''].includes(stateHash))
await node.close()
await node.submit(Uint8Array.of(1)).catch(refusal)
await start({ name: 'n2', dataDir: 'other' }).catch(refusal)

node = await start()
console.log('after a restart:', text(await node.query(new Uint8Array(0), LONG)))
await node.close()
