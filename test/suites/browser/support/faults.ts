/** Real clusters whose leader gets a fault while clients write, and their recordings. */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../../src/cli/local/cluster.js'
import { EtcdClient } from '../../../../src/client/index.js'
import { type ClusterOptions, quorate, testCluster } from '../../../process/support/cluster.js'

/** In every key and value. */
export const SECRET = 'MARKED-SECRET'
const ELECTION_TIMEOUT_MS = 1_000
const SLOW_SYNC_MS = 3_000
const WRITERS = 3

export type Fault = 'slow disk' | 'cut link' | 'killed leader'

export async function startCluster(options: ClusterOptions = {}): Promise<LocalCluster> {
  const execArgv = ['--require', join(import.meta.dirname, 'node-faults.cjs')]
  const cluster = await testCluster({
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    execArgv,
    ...options,
  })
  onTestFinished(() => cluster.close())
  return cluster
}

/** Clients write through these nodes until the result is called. */
export function write(
  cluster: LocalCluster,
  names: readonly string[],
  pauseMs = 100,
): () => Promise<void> {
  const client = new EtcdClient({ endpoints: names.map((name) => cluster.endpoint(name)) })
  let isOver = false
  const writers = Array.from({ length: WRITERS }, async (_, i) => {
    while (!isOver) {
      await client.put(`${SECRET}-key-${i}`, `${SECRET}-value-${i}`).catch(() => {})
      await sleep(pauseMs)
    }
  })
  return async () => {
    isOver = true
    await Promise.all(writers)
    client.close()
  }
}

/** Resolves when the fault is over, with the leaders before and after it. */
export async function strike(
  cluster: LocalCluster,
  fault: Fault,
): Promise<{ readonly before: string; readonly after: string }> {
  const before = await cluster.leader()
  const others = cluster.names.filter((name) => name !== before)
  const stopWriting = write(cluster, others)
  await sleep(1_000)
  const end = await begin(cluster, fault, before, others)
  const after = await cluster.until('another leader', async () => {
    const all = await cluster.status(others)
    const [{ leader = '' } = {}] = all
    const isAgreed = all.length === others.length && all.every((one) => one.leader === leader)
    return isAgreed && others.includes(leader) ? leader : null
  })
  await sleep(300)
  await end()
  await stopWriting()
  await cluster.converged()
  return { before, after }
}

/** Returns what ends the fault. */
async function begin(cluster: LocalCluster, fault: Fault, leader: string, others: string[]) {
  if (fault === 'killed leader') {
    await cluster.node(leader).stop('SIGKILL')
    return () => cluster.node(leader).start()
  }
  if (fault === 'slow disk') {
    const file = join(cluster.node(leader).dataDir, 'slow-disk')
    writeFileSync(file, String(SLOW_SYNC_MS))
    return () => rmSync(file)
  }
  const { client } = cluster
  await client.setPartition(cluster.endpoint(leader), others)
  for (const name of others) await client.setPartition(cluster.endpoint(name), [leader])
  return () => Promise.all(cluster.endpoints.map((endpoint) => client.setPartition(endpoint, [])))
}

/** Runs `quorate incident save`, and returns the folder and its files. */
export async function save(cluster: LocalCluster, name: string, flags: readonly string[] = []) {
  const dir = join(cluster.root, name)
  // It finds the others.
  const endpoints = cluster.endpoint('n1')
  const ran = await quorate(['incident', 'save', '--dir', dir, '--endpoints', endpoints, ...flags])
  if (ran.code !== 0) throw new Error(ran.stderr)
  const files = readdirSync(dir).map((one) => ({ name: one, bytes: readFileSync(join(dir, one)) }))
  return { dir, files }
}
