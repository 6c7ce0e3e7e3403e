import { expect, it } from 'vitest'
import type { EtcdClient } from '../../../../src/client/etcd/client.js'
import { attempt } from '../../../../src/self-test/nodes/cluster.js'
import { simulated } from './simulated.js'

it.each([
  ['raft', 3],
  ['pbft', 4],
] as const)('over %s, a cut-off member sends only a stale backup', (protocol, members) =>
  simulated({ protocol, members }, async (cluster) => {
    const [cut, ...others] = cluster.members
    for (const member of cluster.members) member.start()
    await cluster.until('all are ready', () =>
      cluster.members.every(({ node }) => node?.status.notReady() === null),
    )
    const client = cluster.etcd('operator', null)
    const save = (options: Parameters<EtcdClient['snapshot']>[1] = {}) =>
      attempt(async () => {
        for await (const _ of client.snapshot(cut!.endpoint, options));
        return 'saved'
      })
    expect(await save()).toBe('saved')
    for (const { machine } of others) {
      cluster.network.cut(machine, cut!.machine)
      cluster.network.cut(cut!.machine, machine)
    }
    expect(String(await save())).toContain("consistency 'stale'")
    // The member also rejects a client that does not check, such as etcdctl.
    client.ping = async () => {}
    expect(String(await save())).toContain('quorate snapshot save --consistency stale')
    expect(await save({ consistency: 'stale' })).toBe('saved')
  }),
)
