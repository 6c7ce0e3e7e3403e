/** Embedded nodes of one test, which closes them and removes their files. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { CLUSTER_FILE, writeCluster } from '../../../src/cli/dev/folder.js'
import { keyFileOf, nodeClientOf, withKeys } from '../../../src/cli/dev/keys.js'
import {
  type ApplyContext,
  createNode,
  type EmbeddedNode,
  type NodeOptions,
  type StateMachine,
} from '../../../src/index.js'
import { freePorts } from '../../support/ports.js'

export const PATIENT = { timeoutMs: 30_000 }
export const POLL = { timeout: 30_000 }

/** A list of texts, with a chunk for each. A command answers with its index and time. */
export class Notes implements StateMachine {
  #all: string[] = []
  apply(command: Uint8Array, { index, time }: ApplyContext): Uint8Array {
    this.#all.push(Buffer.from(command).toString())
    return Buffer.from(JSON.stringify({ index, time }))
  }
  query(): Uint8Array {
    return Buffer.from(this.hash())
  }
  snapshot(): Iterable<Uint8Array> {
    return this.#all.map((one) => Buffer.from(one))
  }
  restore(chunks: Iterable<Uint8Array>): void {
    this.#all = Array.from(chunks, (chunk) => Buffer.from(chunk).toString())
  }
  hash(): string {
    return this.#all.join()
  }
}

export async function write(
  node: EmbeddedNode,
  text: string,
): Promise<{ index: number; time: number }> {
  return JSON.parse(Buffer.from(await node.submit(Buffer.from(text), PATIENT)).toString())
}

export async function read(node: EmbeddedNode): Promise<string> {
  return Buffer.from(await node.query(new Uint8Array(0), PATIENT)).toString()
}

/** `size` nodes are initial members, and up to n5 have addresses. */
export async function embedded(size: number, protocol: 'raft' | 'pbft' = 'raft', hasStore = false) {
  const root = mkdtempSync(join(tmpdir(), 'quorate-embedded-'))
  const [first = 0] = await freePorts(5)
  const address = (name: string) => `127.0.0.1:${first + Number(name.slice(1)) - 1}`
  const names = Array.from({ length: size }, (_, i) => `n${i + 1}`)
  const peers = Object.fromEntries(names.map((name) => [name, address(name)]))
  const nodes = names.map((name, i) => ({ name, clientPort: first + i, peerPort: first + i }))
  writeCluster(root, withKeys(root, { version: 1, protocol, token: `t${first}`, nodes }))
  const keysOf = (name: string) => ({
    clusterFile: join(root, CLUSTER_FILE),
    keyFile: keyFileOf(root, name),
    clientKeyFile: keyFileOf(root, nodeClientOf(name)),
  })
  const started: EmbeddedNode[] = []
  onTestFinished(async () => {
    await Promise.all(started.map((node) => node.close()))
    rmSync(root, { recursive: true, force: true })
  })
  const start = async (name: string, more: Partial<NodeOptions> = {}) => {
    const node = await createNode({
      ...{ name, peers, protocol, listenPeer: address(name), dataDir: join(root, name) },
      ...(protocol === 'pbft' ? { pbft: keysOf(name) } : {}),
      ...(hasStore ? {} : { machine: new Notes() }),
      forward: true,
      ...more,
    })
    started.push(node)
    return node
  }
  return { root, address, peers, keysOf, start }
}
