import { expect, it } from 'vitest'
import { etcdCluster } from '../../../../src/rpc/etcd-services.js'
import { Member } from './member.js'

it('a linearizable list of the members waits until a change is committed', async () => {
  const member = new Member()
  const { channel, close } = await member.serve()
  const list = (linearizable: boolean) => channel.unary(etcdCluster.memberList, { linearizable })
  member.isChanging = true
  const waited = list(true).then(() => !member.isChanging)
  for (let n = 0; n < 3; n++) await list(false)
  member.isChanging = false
  expect(await waited).toBe(true)
  await close()
})
