/** Writes that are executed after the client has given up. */
import { afterEach, expect, it, vi } from 'vitest'
import { EtcdClient, op } from '../../../src/client/index.js'
import { encodePut, putRequest } from '../../../src/client/kv.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { Member } from '../server/etcd/member.js'

const ends: (() => unknown)[] = []

afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
})

/** A member that can delay the next transaction for a key until `deliver`, and executes nothing while it is `mute`. */
async function slowMember() {
  const member = new Member()
  const state = { isMute: false, asked: 0 }
  let delayed: string | null = null
  let late: () => unknown = () => {}
  let onDelayed = () => {}
  for (const [i, route] of member.routes.entries()) {
    if (route.kind !== 'unary' || !route.method.path.endsWith('KV/Txn')) continue
    const { handler } = route
    const slow: typeof handler = (request, context) => {
      state.asked++
      if (state.isMute) return new Promise(() => {})
      if (delayed === null || !Buffer.from(request as Uint8Array).includes(delayed))
        return handler(request, context)
      delayed = null
      late = () => handler(request, context)
      onDelayed()
      return new Promise(() => {})
    }
    member.routes[i] = { ...route, handler: slow }
  }
  const { channel, close } = await member.serve()
  const times = { attemptTimeoutMs: 100, requestTimeoutMs: 1_000 }
  const client = new EtcdClient({ endpoints: [channel.endpoint], ...times })
  ends.push(close, () => client.close())
  const delayNext = (key: string) => {
    delayed = key
    return new Promise<void>((resolve) => {
      onDelayed = resolve
    })
  }
  return { client, member, state, delayNext, deliver: () => late() }
}

it('a late request does not take a released lock again', async () => {
  const { client, delayNext, deliver } = await slowMember()
  const lease = await client.lease(60)
  delayNext('jobs/')
  const lock = await client.lock('jobs', { lease })
  await lock.release()
  await deliver()
  expect((await client.range('jobs/', { prefix: true })).kvs).toEqual([])
})

it('a lock whose release failed can be acquired again with the same lease', {
  tags: 'slow',
}, async () => {
  const { client, state, delayNext, deliver } = await slowMember()
  const lease = await client.lease(60)
  const lock = await client.lock('jobs', { lease })
  state.isMute = true
  await expect(lock.release()).rejects.toMatchObject({ kind: 'Indeterminate' })
  state.isMute = false
  delayNext('jobs/')
  const again = await client.lock('jobs', { lease })
  // Neither the late attempt nor the former holder can release it.
  await deliver()
  await lock.release()
  const held = async () => (await client.range('jobs/', { prefix: true, countOnly: true })).count
  expect(await held()).toBe(1)
  await again.release()
  expect(await held()).toBe(0)
})

it('a repeated release does not delete the key of the next holder with the same lease', async () => {
  const { client, member, delayNext, deliver } = await slowMember()
  const lease = await client.lease(60)
  const lock = await client.lock('jobs', { lease })
  vi.spyOn(member.backend, 'submit').mockRejectedValueOnce(
    new RpcError(Code.PERMISSION_DENIED, 'denied'),
  )
  await expect(lock.release()).rejects.toMatchObject({ kind: 'NotPermitted' })
  const delayed = delayNext('jobs/')
  const releasing = lock.release()
  await delayed
  const next = await client.lock('jobs', { lease })
  await Promise.all([releasing, deliver()])
  expect(await client.get(next.key)).not.toBeNull()
})

it('a failed release can be repeated, also after another request gave up', async () => {
  const { client, state } = await slowMember()
  const lease = await client.lease(60)
  const lock = await client.lock('jobs', { lease })
  const waits = new AbortController()
  const second = client.lock('jobs', { lease, signal: waits.signal })
  waits.abort(new Error('enough'))
  await expect(second).rejects.toThrow('enough')
  state.isMute = true
  await expect(lock.release()).rejects.toMatchObject({ kind: 'Indeterminate' })
  state.isMute = false
  await lock.release()
  expect((await client.range('jobs/', { prefix: true })).kvs).toEqual([])
})

it('a late proclamation does not replace a newer one', async () => {
  const { client, delayNext, deliver } = await slowMember()
  const leadership = await client.election('e').campaign('0')
  delayNext('e/')
  await leadership.proclaim('1')
  await leadership.proclaim('2')
  await deliver()
  expect(String((await client.election('e').leader())?.value)).toBe(String(Buffer.from('2')))
  await leadership.resign()
})

it('a write whose answer does not fit into the memory of the member is executed once and reported as indeterminate', async () => {
  const member = new Member()
  const { channel, close } = await member.serve({ unreadBytesMax: 0 })
  const client = new EtcdClient({ endpoints: [channel.endpoint], requestTimeoutMs: 1_000 })
  ends.push(close, () => client.close())
  // A tiny response always fits, so the second one has to carry the previous value.
  await client.put('k', 'v'.repeat(1_000))
  const error = await client.put('k', 'v', { prevKv: true }).catch((thrown: unknown) => thrown)
  expect(member.kv.revision).toBe(3)
  expect(error).toMatchObject({ kind: 'Indeterminate' })
})

it('a deletion returns 70 MiB of previous values', { tags: 'slow' }, async () => {
  const member = new Member()
  const { channel, close } = await member.serve()
  const client = new EtcdClient({ endpoints: [channel.endpoint], requestTimeoutMs: 50_000 })
  ends.push(close, () => client.close())
  const value = new Uint8Array(1.4 * 1024 * 1024)
  for (let i = 0; i < 50; i++) member.apply(encodePut(putRequest(`k/${i}`, value)))
  const { deleted, prevKvs } = await client.delete('k/', { prefix: true, prevKv: true })
  expect([deleted, prevKvs.length]).toEqual([50, 50])
})

it('closing a client reports sent writes as indeterminate and unsent ones as not executed', async () => {
  const { client, state } = await slowMember()
  const unsent = client.put('k', 'v')
  client.close()
  await expect(unsent).rejects.toMatchObject({ kind: 'Closed' })
  const { client: another, state: its } = await slowMember()
  its.isMute = true
  const sent = another.txn().success(op.put('k', 'v')).commit()
  const read = another.txn().success(op.get('k')).commit()
  await Promise.all([
    expect(sent).rejects.toMatchObject({ kind: 'Indeterminate' }),
    expect(read).rejects.toMatchObject({ kind: 'Closed' }),
    expect
      .poll(() => its.asked)
      .toBe(2)
      .then(() => another.close()),
  ])
  expect(state.asked).toBe(0)
})
