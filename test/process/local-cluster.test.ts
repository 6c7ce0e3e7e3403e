/** The launcher of tests and benches. Their verdicts depend on what it reports. */
import { existsSync, readdirSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { LocalCluster } from '../../src/cli/local/cluster.js'

it('starts PBFT over TLS, restarts a node, and leaves nothing behind', async () => {
  const cluster = await LocalCluster.start({ protocol: 'pbft', tls: true })
  onTestFinished(() => cluster.close())
  await cluster.node('n2').restart()
  await cluster.client.put('a', '1', { timeoutMs: 60_000 })
  await cluster.converged()
  const { pids } = cluster
  await cluster.close()
  expect(pids).toHaveLength(4)
  for (const pid of pids) expect(() => process.kill(pid, 0)).toThrow('ESRCH')
  expect(existsSync(cluster.root)).toBe(false)
})

it('reports each end of a node that the caller did not ask for', async () => {
  const cluster = await LocalCluster.start({ nodes: 1 })
  onTestFinished(() => cluster.close())
  const node = cluster.node('n1')
  node.process.child.kill('SIGKILL')
  await node.process.ended
  await expect(cluster.healthy()).rejects.toThrow('n1 ended with SIGKILL')
  await node.start().stop('SIGKILL')
  for (const code of [2, 7]) {
    node.start({ flags: ['--no-such-flag'] }).mayExit(code)
    await node.process.ended
  }
  await cluster.close()
  expect(cluster.failures).toEqual([
    expect.stringContaining('n1 ended with SIGKILL'),
    expect.stringContaining('n1 ended with exit code 2'),
  ])
})

it('says why a cluster does not start, and deletes its folder', async () => {
  const outer = await LocalCluster.create()
  onTestFinished(() => outer.close())
  const starting = LocalCluster.start({ program: 'no-such-program', parentDir: outer.root })
  await expect(starting).rejects.toThrow('no-such-program ENOENT')
  expect(readdirSync(outer.root)).toEqual([])
})
