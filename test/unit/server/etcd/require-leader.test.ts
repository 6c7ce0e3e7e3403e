import { expect, it } from 'vitest'
import { utf8Encode } from '../../../../src/base/utf8.js'
import type { WatchRequest } from '../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdKv, etcdWatch } from '../../../../src/rpc/etcd-services.js'
import { type RpcError, WITH_NOT_EXECUTED } from '../../../../src/rpc/status.js'
import { command, put } from '../../machine/helpers.js'
import { refusal } from './member.js'
import { servedMember } from './served.js'

const at = servedMember()

const metadata = { hasleader: 'true' }

const createWatch: WatchRequest = {
  requestUnion: {
    $case: 'createRequest',
    value: {
      key: utf8Encode('k'),
      rangeEnd: new Uint8Array(0),
      startRevision: 1,
      filters: [],
      progressNotify: false,
      prevKv: false,
      fragment: false,
      watchId: 5,
    },
  },
}

it('rejects a request that requires a leader if none is known', async () => {
  const request = command.put(put({ key: 'k' })).subarray(1)
  at.member.leader = false
  expect(await refusal(at.channel.unary(etcdKv.put, request, { metadata }))).toBe(
    '14 etcdserver: no leader',
  )
  await at.channel.unary(etcdKv.put, request)
  // A member that has just started may never find a leader, while others have one.
  at.member.hasStarted = false
  const early = at.channel.unary(etcdKv.put, request, { metadata })
  await expect(early).rejects.toMatchObject({ trailers: WITH_NOT_EXECUTED })
  at.member.hasStarted = true
  at.member.leader = true
  await at.channel.unary(etcdKv.put, request, { metadata })
  expect(at.member.kv.revision).toBe(3)
})

it('ends only streams that require a leader if none is known for long', async () => {
  const open = (options: object) => {
    const stream = at.channel.stream(etcdWatch.watch, options)
    const ends: (RpcError | null)[] = []
    stream.onClose((error) => ends.push(error))
    stream.onMessage(() => {})
    stream.write({ requestUnion: { $case: 'progressRequest', value: {} } })
    return { stream, ends }
  }
  const asking = open({ metadata })
  const other = open({})
  await expect.poll(() => asking.ends).toEqual([])
  at.member.leader = false
  await expect
    .poll(() => asking.ends.map((error) => error?.message))
    .toEqual(['etcdserver: no leader'])
  const late = open({ metadata })
  await expect
    .poll(() => late.ends.map((error) => error?.message))
    .toEqual(['etcdserver: no leader'])
  expect(other.ends).toEqual([])
  other.stream.cancel()
})

it('before the member has started, a stream without a leader ends with an error after which etcd clients repeat it', async () => {
  const { member } = at
  member.leader = false
  member.hasStarted = false
  const watch = () => {
    const stream = at.channel.stream(etcdWatch.watch, { metadata })
    const heard: unknown[] = []
    stream.onClose((error) => heard.push(error?.message))
    stream.onMessage((answer) => heard.push(answer))
    stream.write(createWatch)
    return { stream, heard }
  }
  const early = watch()
  // After "no leader" they would end the watch instead.
  await expect
    .poll(() => early.heard)
    .toEqual(['the node is starting or stopping, or has had no quorum since its start'])
  member.leader = true
  const later = watch()
  await expect.poll(() => later.heard).toMatchObject([{ created: true, watchId: 5 }])
  later.stream.cancel()
})

it('a member that serves nothing says why, and that the request was not executed', async () => {
  const { member, channel } = at
  member.unavailable = 'the cluster has not formed yet: waiting for n2'
  const request = command.put(put({ key: 'k' })).subarray(1)
  const error = await channel.unary(etcdKv.put, request).catch((thrown: RpcError) => thrown)
  expect(error).toMatchObject({ message: member.unavailable, trailers: WITH_NOT_EXECUTED })
  const stream = channel.stream(etcdWatch.watch)
  const ended = new Promise((resolve) => stream.onClose((why) => resolve(why?.message)))
  expect(await ended).toBe(member.unavailable)
})
