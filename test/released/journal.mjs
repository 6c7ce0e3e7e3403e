// A program's own state machine, embedded with any build. The recorded directories depend on its snapshots' format.
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const RETRY_MS_MAX = 60_000

/** The state is all commands in a row, so it shows one that is lost, repeated or out of order. */
export class Journal {
  #bytes = Buffer.alloc(0)

  apply(command) {
    this.#bytes = Buffer.concat([this.#bytes, command])
    return new Uint8Array(0)
  }

  query() {
    return this.#bytes
  }

  snapshot() {
    return [this.#bytes]
  }

  restore(chunks) {
    this.#bytes = Buffer.concat([...chunks])
  }

  hash() {
    return createHash('sha256').update(this.#bytes).digest('hex')
  }
}

/** Runs a member of a local cluster within this process. */
export function embedJournal(createNode, cluster, name) {
  return embed(createNode, cluster, name, new Journal())
}

export function embed(createNode, cluster, name, machine) {
  const { protocol, nodes, root } = cluster
  const peers = Object.fromEntries(nodes.map((one) => [one.name, new URL(one.peerUrl).host]))
  const pki = (file) => join(root, 'pki', file)
  const pbft = {
    clusterFile: pki('cluster.json'),
    keyFile: pki(`${name}.key`),
    clientKeyFile: pki('door.key'),
  }
  return createNode({
    ...{ name, peers, protocol, dataDir: cluster.node(name).dataDir, listenPeer: peers[name] },
    ...(protocol === 'pbft' ? { pbft } : {}),
    machine,
    limits: {
      snapshotEntries: 20,
      keepEntries: 5,
      segmentBytes: 8 * 1024,
      commandTimeoutMs: 30_000,
    },
  })
}

/** Tries the nodes in turn: over Raft only the leader accepts a command. */
export async function appendJournal(nodes, text) {
  let turn = 0
  await retry(() => nodes[turn++ % nodes.length].submit(Buffer.from(text)))
}

export async function readJournal(node) {
  return Buffer.from(await retry(() => node.query(new Uint8Array(0)))).toString()
}

/** Repeats a request that was certainly not executed. */
export async function retry(request) {
  for (const end = performance.now() + RETRY_MS_MAX; ; await sleep(10))
    try {
      return await request()
    } catch (error) {
      if ([undefined, 'Indeterminate'].includes(error.outcome) || performance.now() > end)
        throw error
    }
}
