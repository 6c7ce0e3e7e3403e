/** A proxy responds to pings itself, so only the peer's own replies show that a stream works. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { makeReply } from '../../../src/rpc/communicator/handshake.js'
import { PEER_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { createServer } from '../../../src/rpc/server.js'
import { peer } from '../../../src/rpc/services.js'
import { streaming } from '../../../src/rpc/types.js'
import { freePorts } from '../../support/ports.js'
import { Seen, TestNode } from './support.js'

it('reconnects if a Hello gets no reply, but not while the peer confirms progress', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'], shouldAdvanceTime: true })
  const [own, other] = (await freePorts(2)) as [number, number]
  const identity = { clusterId: 'c1', nodeId: 'n2', uid: 'u', incarnation: 1, groupId: 0 }
  const hellos = new Seen<() => void>()
  const route = streaming(peer.exchange, (stream) => {
    let isFirst = true
    stream.onMessage(({ content }) => {
      if (content?.$case !== 'hello') return
      const own = { ...identity, protocol: 'raft' } as const
      if (isFirst) stream.write({ hello: makeReply(own, content.value, () => Buffer.of(), null) })
      else hellos.add(() => stream.write({ hello: undefined }))
      isFirst = false
    })
  })
  const server = createServer({ routes: [route], limits: PEER_PORT_LIMITS })
  await server.listen('127.0.0.1', other)
  const peers = new Map([['n2', `127.0.0.1:${other}`]])
  const node = await new TestNode('n1', own, peers, { limits: { probeMs: 10 } }).start()
  onTestFinished(async () => {
    vi.useRealTimers()
    await Promise.all([node.stop(), server.close(0)])
  })
  await hellos.count(1)
  for (let i = 0; i < 8; i++) {
    vi.advanceTimersByTime(1_000)
    hellos.all[0]!()
    await hellos.count(hellos.all.length + 2)
  }
  expect(node.counter('dials')).toBe(1)
  vi.advanceTimersByTime(6_000)
  await expect.poll(() => node.counter('dials')).toBe(2)
})
