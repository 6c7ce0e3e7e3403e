/** Damage to the log of a stopped node, and what the node does and logs at its next start. */
import { readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import { runHere } from '../unit/cli/run.js'
import { testCluster } from './support/cluster.js'
import { sharedCluster } from './support/shared.js'

/** The record with which a node closes its log. */
const LAST_RECORD_BYTES = 200

/** The newest segment of a stopped node, and where its used part ends. */
async function lastSegment(cluster: LocalCluster, name: string) {
  const folder = join(cluster.node(name).dataDir, 'wal')
  const file = (await readdir(folder))
    .filter((one) => one.endsWith('.seg'))
    .sort()
    .at(-1)!
  const path = join(folder, file)
  const bytes = await readFile(path)
  let end = bytes.length
  while (end > 0 && bytes[end - 1] === 0) end--
  return { path, file, bytes, end }
}

/** Stops a node that closes its log. On a busy machine it may be too late, ends with 1, and is started again. */
async function stopClosed(cluster: LocalCluster, name: string): Promise<void> {
  await cluster.until(`${name} closing its log`, async () => {
    if ((await cluster.node(name).stop('SIGTERM')) === 0) return true
    cluster.node(name).start()
    await cluster.until(name, () => cluster.statusOf(name))
    return null
  })
}

/**
 * Stops a node whose last record lies in one sector. If it lies in two, damage to it looks like a write that a power
 * loss has interrupted, and is cut off.
 */
async function closedInOneSector(cluster: LocalCluster, name: string) {
  return cluster.until('a last record in one sector', async () => {
    await stopClosed(cluster, name)
    const segment = await lastSegment(cluster, name)
    if ((segment.end - 1) % 512 >= LAST_RECORD_BYTES) return segment
    cluster.node(name).start()
    await cluster.client.put('k', 'moves the end')
    await cluster.converged()
    return null
  })
}

async function withData(cluster: LocalCluster): Promise<void> {
  for (let i = 0; i < 50; i++) await cluster.client.put(`k${i}`, 'v'.repeat(200))
  await cluster.converged()
}

const shared = sharedCluster({}, withData)

it('an unfinished write at the end of the log is cut off, and the node catches up', async () => {
  const { cluster } = shared
  await cluster.node('n2').stop('SIGKILL')
  const { path, bytes, end } = await lastSegment(cluster, 'n2')
  // The first half of a record without the second: what a power loss leaves.
  const half = bytes.subarray(600, 700)
  bytes.set(half, Math.ceil(end / 8) * 8)
  await writeFile(path, bytes)
  cluster.node('n2').start()
  await cluster.converged()
  expect(cluster.node('n2').log).toContain('the log ended in an unfinished write')
})

it('a log that was deleted, is damaged at its end or has lost it stops the node, while the others continue', async () => {
  const { cluster } = shared
  const { path, file, bytes, end } = await closedInOneSector(cluster, 'n2')
  const { dataDir } = cluster.node('n2')
  const dump = (await runHere(['wal', 'dump', dataDir])).stdout
  const isRefused = async () => {
    cluster.node('n2').log = ''
    cluster.node('n2').start()
    expect(await cluster.node('n2').process.exited()).toBe(7)
    return cluster.node('n2').log
  }

  // Its identity is still there.
  const log = join(dataDir, 'wal')
  await rename(log, `${log}.away`)
  expect(await isRefused()).toContain('wiped')
  await rm(log, { recursive: true, force: true })
  await rename(`${log}.away`, log)

  const damaged = Buffer.from(bytes)
  damaged[end - 20]! ^= 0x10
  await writeFile(path, damaged)
  const said = await isRefused()
  expect(said).toMatch(new RegExp(`WAL_CORRUPT: ${file} at byte [0-9]+`))
  expect(said).not.toMatch(/^ {4}at /m)
  await cluster.client.put('k', 'the others go on')
  const verify = await runHere(['wal', 'verify', dataDir])
  expect(verify.code).toBe(7)
  expect(verify.stdout + verify.stderr).toContain(file)

  const [, from] = dump.match(/\.seg (\d+) batch \d+ Append (?:[5-9]|\d\d)@/) ?? []
  await writeFile(path, Buffer.from(bytes).fill(0, Number(from), end))
  expect((await runHere(['wal', 'verify', dataDir])).code).toBe(7)
  // It is refused at each start, until the end is back.
  for (let start = 0; start < 2; start++) await isRefused()

  await writeFile(path, bytes)
  expect((await runHere(['wal', 'verify', dataDir])).code).toBe(0)
  cluster.node('n2').start()
  await cluster.converged()
})

it('damage at a different place in the log of every node is repaired, and `wal verify` reports it', async () => {
  const { cluster } = shared
  const names = cluster.names
  await Promise.all(names.map((name) => stopClosed(cluster, name)))
  for (const [i, name] of names.entries()) {
    const { path, bytes } = await lastSegment(cluster, name)
    bytes.fill(0x5a, 3_000 + 4_000 * i, 4_000 + 4_000 * i)
    await writeFile(path, bytes)
  }
  const { file } = await lastSegment(cluster, 'n2')
  const { dataDir } = cluster.node('n2')
  const verify = await runHere(['wal', 'verify', dataDir])
  expect(verify.code).toBe(7)
  expect(verify.stdout).toMatch(new RegExp(`damaged: ${file} at byte [0-9]+.*asks them`))
  const dump = await runHere(['wal', 'dump', dataDir])
  expect(dump.code).toBe(0)
  expect(dump.stdout).toMatch(/Append[\s\S]*damaged: Lost through [0-9]+[\s\S]*Append/)

  // There is no leader at first.
  for (const name of names) cluster.node(name).start()
  await cluster.leader()
  await cluster.converged()
  for (let i = 0; i < 50; i++) expect(await cluster.client.get(`k${i}`)).not.toBeNull()
  for (const name of names) {
    const { log } = cluster.node(name)
    expect(log).toContain(`the log is damaged: ${file} at byte`)
    expect(log).toContain('asking peers')
    expect(log).toContain('log-healed')
  }
  // The repaired entries are in the log: the next start finds none missing.
  await cluster.node('n2').stop('SIGTERM')
  cluster.node('n2').start()
  await cluster.converged()
  expect(cluster.node('n2').log).toContain('the log is damaged, but no entry is missing')
})

it('entries that every node has lost are reported as lost, with file and offset', async () => {
  const cluster = await testCluster({ nodes: 2 })
  try {
    for (const key of ['before', 'nowhere', 'after']) await cluster.client.put(key, 'v')
    await cluster.converged()
    const names = cluster.names
    await Promise.all(names.map((name) => stopClosed(cluster, name)))
    for (const name of names) {
      const { path, bytes } = await lastSegment(cluster, name)
      bytes[bytes.indexOf('nowhere')] = 0
      await writeFile(path, bytes)
    }
    for (const name of names) cluster.node(name).start()
    // Once the first node gives up, the other can no longer ask it, so it may not reach a conclusion.
    const ends = names.map(async (name) => ({
      name,
      code: await cluster.node(name).process.exited(),
    }))
    const { name, code } = await Promise.race(ends)
    expect(code).toBe(7)
    expect(cluster.node(name).log).toMatch(
      /WAL_CORRUPT: wal-.* at byte [0-9]+.*no member has the missing entries/,
    )
  } finally {
    await cluster.close()
  }
})

it('the node of a one-member cluster rejects a damaged log and leaves the file unchanged', async () => {
  const cluster = await testCluster({ nodes: 1 })
  try {
    for (let i = 0; i < 5; i++) await cluster.client.put(`k${i}`, 'v'.repeat(200))
    await cluster.node('n1').stop('SIGTERM')
    const { path, file, bytes } = await lastSegment(cluster, 'n1')
    const value = bytes.indexOf('v'.repeat(200))
    bytes[value] = (bytes[value] ?? 0) ^ 0x10
    await writeFile(path, bytes)
    cluster.node('n1').start()
    expect(await cluster.node('n1').process.exited()).toBe(7)
    expect(cluster.node('n1').log).toMatch(new RegExp(`WAL_CORRUPT: ${file} at byte [0-9]+`))
    expect((await readFile(path)).equals(bytes)).toBe(true)
  } finally {
    await cluster.close()
  }
})
