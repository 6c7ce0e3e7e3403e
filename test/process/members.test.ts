/** Lost members: one is replaced while clients write, and the last of three continues alone. */
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { EtcdClient } from '../../src/client/etcd/client.js'
import { MAIN, testCluster } from './support/cluster.js'

it('a member whose disk is lost is replaced under load, and then the leader is removed', async () => {
  const cluster = await testCluster()
  const client = new EtcdClient({ endpoints: cluster.endpoints })
  const endpoints = ['--endpoints', cluster.endpoints.join()]
  let isOver = false
  let written = 0
  const write = async () => {
    for (; !isOver; written++) await client.put('count', String(written))
  }
  try {
    await cluster.node('n2').stop('SIGKILL')
    await rm(cluster.node('n2').dataDir, { recursive: true })
    const writing = write()
    const replace = ['member', 'replace', 'n2', '--peer-urls', cluster.node('n2').peerUrl]
    const replaced = cluster.spawn(process.execPath, [MAIN, ...replace, ...endpoints])
    const token = await replaced.logs(/QUORATE_JOIN_TOKEN=.+"/)
    const tokenFile = join(cluster.root, 'token')
    await writeFile(tokenFile, token)
    cluster.node('n2').start({ flags: ['--initial-cluster-state', 'existing'] })
    expect(await cluster.node('n2').process.exited()).toBe(2)
    expect(cluster.node('n2').log).toContain('needs its join token')
    cluster.node('n2').start({ flags: ['--join-token-file', tokenFile] })
    expect(await replaced.ended, replaced.log).toBe(0)
    expect(replaced.log).toContain('has taken the place of n2')
    isOver = true
    await writing
    expect(written).toBeGreaterThan(0)
    // Its flags still describe the old members as a new cluster.
    await cluster.node('n2').stop('SIGKILL')
    cluster.node('n2').start()
    await cluster.until('the restarted member', () => cluster.statusOf('n2'))
    const atNew = new EtcdClient({ endpoints: [cluster.endpoint('n2')] })
    await atNew.put('count', 'by the new member')
    atNew.close()

    const leader = (await client.status(cluster.endpoint('n1'))).leader
    const { members } = await client.memberRemove(leader)
    expect(members.map(({ ID }) => ID)).not.toContain(leader)
    await client.put('count', 'after')
    const found = await client.get('count')
    expect(Buffer.from(found?.value ?? []).toString()).toBe('after')
  } finally {
    isOver = true
    client.close()
    await cluster.close()
  }
})

it('`--force-new-cluster` lets the last member continue alone, and has no effect the second time', async () => {
  const cluster = await testCluster()
  const client = new EtcdClient({ endpoints: cluster.endpoints })
  try {
    await client.put('written', 'before')
    await cluster.converged()
    await Promise.all(['n1', 'n2', 'n3'].map((name) => cluster.node(name).stop('SIGKILL')))
    cluster.node('n2').start({ flags: ['--force-new-cluster'] })
    const leading = async () => {
      const status = await cluster.statusOf('n2')
      return status?.role === 'leader' ? status : null
    }
    const alone = await cluster.until('a leader', leading)
    expect(alone.configuration?.voters).toEqual(['n2'])
    const found = await client.get('written')
    expect(Buffer.from(found?.value ?? []).toString()).toBe('before')

    cluster.node('n1').start()
    await cluster.until('n1 being rejected', async () =>
      cluster.node('n1').log.includes('move the data directory of') ? true : null,
    )
    await cluster.node('n2').stop('SIGKILL')
    cluster.node('n2').start({ flags: ['--force-new-cluster'] })
    const again = await cluster.until('a leader', leading)
    expect(again.clusterId).toBe(alone.clusterId)
    await client.put('written', 'again')
    expect(cluster.node('n2').log).toContain('--force-new-cluster has no effect')
  } finally {
    client.close()
    await cluster.close()
  }
})
