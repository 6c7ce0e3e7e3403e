/** Streams and waiting calls of a user whose access changes, in a cluster in simulated time. */
import { describe, expect, it } from 'vitest'
import { EtcdClient, type Watch } from '../../../../src/client/index.js'
import { etcdAuth, etcdElection, etcdLock } from '../../../../src/rpc/etcd-services.js'
import { Code } from '../../../../src/rpc/status.js'
import { played, type Scene, sleep } from './client-scene.js'

const APP = { name: 'app', password: 'secret' }
const rangeOf = (prefix: string) => ({
  key: Buffer.from(`${prefix}/`),
  rangeEnd: Buffer.from(`${prefix}0`),
})

/** Adds the user `app`, who may read and write `app/`. */
async function withUser(scene: Scene) {
  const root = new EtcdClient(scene.options())
  const grant = (prefix: string) =>
    root.roleGrantPermission('app', { permType: 2, ...rangeOf(prefix) })
  await root.userAdd(APP.name, APP.password)
  await root.roleAdd('app')
  await root.userGrantRole('app', 'app')
  await grant('app')
  return { root, grant, app: new EtcdClient({ ...scene.options(), user: APP }) }
}

async function follow(watch: Watch) {
  const seen: string[] = []
  const read = async () => {
    for await (const { events } of watch) seen.push(...events.map(({ kv }) => `${kv.value}`))
  }
  read().catch((error) => seen.push(error.kind))
  await watch.created
  return seen
}

/** A channel to a follower, and the metadata of a login as `app`. */
async function rawLogin(scene: Scene) {
  const channel = scene.cluster.dialFrom('raw')(scene.follower.endpoint)
  const { token } = await channel.unary(etcdAuth.authenticate, APP)
  return { channel, options: { metadata: { token } } }
}

const CHANGES: Record<string, (root: EtcdClient) => Promise<unknown>> = {
  'a revoked permission': (root) => root.roleRevokePermission('app', rangeOf('app')),
  'a revoked role': (root) => root.userRevokeRole('app', 'app'),
  'a deleted role': (root) => root.roleDelete('app'),
  'a deleted user': (root) => root.userDelete('app'),
  'a changed password': (root) => root.userChangePassword('app', 'other'),
}

describe.each(['simple', 'jwt'] as const)('with %s tokens', (tokens) => {
  const cases = Object.entries(CHANGES).slice(0, tokens === 'simple' ? undefined : 1)
  it.each(cases)('a watch receives no later value after %s', (_, change) =>
    played({ tokens }, async (scene) => {
      const { root, app } = await withUser(scene)
      const seen = await follow(app.watch('app/key'))
      await root.put('app/key', 'before')
      await sleep(100)
      await change(root)
      await root.put('app/key', 'after')
      await sleep(3_000)
      expect(seen).toEqual(['before', 'NotPermitted'])
    }),
  )

  it('1,000 watches lose no event, and only a revocation ends a stream', { tags: 'slow' }, () =>
    played({ tokens }, async (scene) => {
      const { root, app, grant } = await withUser(scene)
      let disconnects = 0
      const options = { onDisconnect: () => void disconnects++ }
      const keys = Array.from({ length: 1_000 }, (_, n) => `app/${n % 100}`)
      const all = await Promise.all(keys.map((key) => follow(app.watch(key, options))))
      for (let n = 0; n < 100; n++) {
        await (n % 2 === 0 ? root.userAdd('other', 'secret') : root.userDelete('other'))
        await root.put(`app/${n}`, 'first')
      }
      await grant('more')
      await sleep(6_000)
      expect(disconnects).toBe(0)
      await root.roleRevokePermission('app', rangeOf('more'))
      for (let n = 0; n < 100; n++) await root.put(`app/${n}`, 'second')
      await sleep(3_000)
      expect(disconnects).toBeGreaterThan(0)
      expect(new Set(all.map(String))).toEqual(new Set(['first,second']))
    }),
  )
})

it('a watch outlasts its token, also across changes of other users', () =>
  played({ tokens: 'simple' }, async (scene) => {
    const { root, app } = await withUser(scene)
    const seen = await follow(app.watch('app/key', { onDisconnect: () => seen.push('lost') }))
    await sleep(310_000)
    await root.roleAdd('other')
    await root.put('app/key', 'late')
    await sleep(100)
    expect(seen).toEqual(['late'])
  }))

it('Observe ends instead of reporting a later value', () =>
  played({ tokens: 'simple' }, async (scene) => {
    const { root } = await withUser(scene)
    const leadership = await root.election('app/election').campaign('before')
    const { channel, options } = await rawLogin(scene)
    const stream = channel.stream(etcdElection.observe, options)
    const seen: unknown[] = []
    stream.onMessage(({ kv }) => seen.push(`${Buffer.from(kv!.value)}`))
    stream.onClose((error) => seen.push(error?.code))
    stream.write({ name: Buffer.from('app/election') })
    await sleep(100)
    await root.userRevokeRole('app', 'app')
    await leadership.proclaim('after')
    await sleep(100)
    expect(seen).toEqual(['before', Code.UNAVAILABLE])
  }))

it('Observe ends after the loss of a permission that its member learned of late', () =>
  played({ tokens: 'simple' }, async (scene) => {
    const { cluster, leader, follower } = scene
    await withUser(scene)
    const root = new EtcdClient({ ...scene.options(), endpoints: [leader.endpoint] })
    await root.put('key', 'logged in')
    const { channel, options } = await rawLogin(scene)
    cluster.network.cut(leader.machine, follower.machine)
    await root.roleGrantPermission('app', { permType: 0, ...rangeOf('more') })
    const stream = channel.stream(etcdElection.observe, options)
    const seen: unknown[] = []
    stream.onMessage(({ kv }) => seen.push(`${Buffer.from(kv!.value)}`))
    stream.onClose((error) => seen.push(error?.code))
    stream.write({ name: Buffer.from('more/election') })
    await sleep(10)
    cluster.network.heal()
    await sleep(3_000)
    expect(seen).toEqual([])
    await root.roleRevokePermission('app', rangeOf('more'))
    await root.election('more/election').campaign('after')
    await sleep(100)
    expect(seen).toEqual([Code.UNAVAILABLE])
  }))

it('waiting locks are denied, and the next user gets the lock', () =>
  played({ tokens: 'simple' }, async (scene) => {
    const { root, app } = await withUser(scene)
    const held = await root.lock('app/lock')
    const { channel, options } = await rawLogin(scene)
    const request = { name: Buffer.from('app/lock'), lease: '0' }
    const waiting = [channel.unary(etcdLock.lock, request, options), app.lock('app/lock')].map(
      (call) => call.then(() => 'acquired', String),
    )
    await sleep(500)
    await root.userRevokeRole('app', 'app')
    await held.release()
    for (const outcome of await Promise.all(waiting)) expect(outcome).toMatch(/permission denied/)
    await root.lock('app/lock')
  }))
