/** etcd's tools and the revision raise of a restored or forced cluster. */
import { cp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { LocalNode } from '../../../src/cli/local/node.js'
import { MAIN } from '../../process/support/cluster.js'
import { startProgram } from './support/etcdctl.js'
import { ctl, run, stoppedCluster } from './support/programs.js'

async function put(node: LocalNode, key: string): Promise<number> {
  return JSON.parse(await ctl(node, 'put', key, 'value', '-w', 'json')).header.revision
}

async function started() {
  const { root, nodes } = await stoppedCluster({ nodes: 1, program: MAIN })
  const node = nodes[0]!
  node.start()
  await node.ready()
  await put(node, 'kept')
  const [file, copy] = [join(root, 'backup.db'), join(root, 'copy')]
  await ctl(node, 'snapshot', 'save', file)
  await node.stop('SIGTERM')
  await cp(node.dataDir, copy, { recursive: true })
  await node.restart()
  await node.ready()
  /** Replaces the node by one that lacks all later writes. */
  const recover = async (how: 'restore' | 'force') => {
    await node.stop('SIGKILL')
    await rm(node.dataDir, { recursive: true })
    const { name, dataDir, initialCluster } = node
    const where = ['--name', name, '--data-dir', dataDir, '--initial-cluster', initialCluster]
    if (how === 'force') await cp(copy, dataDir, { recursive: true })
    else await run(process.execPath, [MAIN, 'snapshot', 'restore', file, ...where])
    node.start({ flags: how === 'force' ? ['--force-new-cluster'] : [] })
    await node.ready()
  }
  return { root, node, recover }
}

it('etcdctl watch ends after a restore, a second one of the same file, and a forced cluster', async () => {
  const { node, recover } = await started()
  for (const how of ['restore', 'restore', 'force'] as const) {
    const lost = await put(node, 'watched')
    const args = [`--endpoints=${node.endpoint}`, 'watch', 'watched', `--rev=${lost}`]
    const watch = startProgram('etcdctl', args)
    await watch.lines(3)
    await recover(how)
    expect(await put(node, 'watched')).toBeGreaterThan(lost)
    expect((await watch.ended).stderr).toContain('required revision has been compacted')
  }
})

it.for(['before', 'after'])(
  'etcd restores a backup from %s the first write after a raise',
  async (when) => {
    const { root, node, recover } = await started()
    await recover('restore')
    if (when === 'after') await put(node, 'later')
    const all = async (of: LocalNode) => {
      const { header, kvs } = JSON.parse(await ctl(of, 'get', '', '--prefix', '-w', 'json'))
      return { revision: header.revision, kvs }
    }
    const ours = await all(node)
    expect(ours.revision).toBeGreaterThan(2 ** 50)
    const [file, dataDir] = [join(root, 'raised.db'), join(root, 'etcd')]
    await ctl(node, 'snapshot', 'save', file)
    await run('etcdctl', ['snapshot', 'restore', file, '--data-dir', dataDir])
    const { nodes } = await stoppedCluster({ nodes: 1, program: 'etcd', dataDirs: { n1: dataDir } })
    const etcd = nodes[0]!
    etcd.start()
    expect(await all(etcd)).toEqual(ours)
    expect(await put(etcd, 'next')).toBe(ours.revision + 1)
  },
)
