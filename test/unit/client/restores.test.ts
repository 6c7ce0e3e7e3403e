/** Watches that resume at a member with a lower revision or another cluster id. */
import { describe, expect, it } from 'vitest'
import { CompactedError } from '../../../src/client/index.js'
import { gatewayIdentity } from '../../../src/node/gateway/api.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { elapse, scripted } from './scripted-watches.js'

const PAUSE_MS = 1_000
const OWN = { clusterId: '1', memberId: '2' }
const OTHER = { clusterId: '7', memberId: '8' }
const at = (revision: number) => ({ header: { revision } })
const listOf = (...ids: string[]) => ({ members: ids.map((ID) => ({ ID, name: `n${ID}` })) })

/** Two watches at revision 50, at member 1 of cluster 1. */
function watching() {
  const scene = scripted()
  const { client, server, last } = scene
  const [watch, second] = [client.watch('a'), client.watch('b')]
  last().confirm(50)
  const outcomes: unknown[] = []
  for (const one of [watch, second])
    one.next().then(
      ({ value }) => outcomes.push(value?.revision),
      (error) => outcomes.push(error),
    )
  const calls: string[] = []
  const serve = (respond: (method: string) => unknown): void => {
    server.respond = (method) => (method === 'Check' ? null : calls.push(method) && respond(method))
  }
  const moveTo = async (ids: typeof OWN, revision: number): Promise<void> => {
    last().end()
    await elapse(PAUSE_MS)
    last().ids = ids
    last().confirm(revision)
  }
  return { ...scene, watch, outcomes, calls, serve, moveTo }
}

const BOTH_ENDED = [expect.any(CompactedError), expect.any(CompactedError)]

describe('a watch that resumes below its revision', () => {
  it('ends if a linearizable read is below it too', async () => {
    const { outcomes, serve, moveTo } = watching()
    serve(() => at(49))
    await moveTo(OWN, 20)
    await elapse(0)
    expect(outcomes).toEqual(BOTH_ENDED)
    expect(outcomes[0]).toMatchObject({ message: expect.stringContaining('restored') })
  })

  it('continues if the member only lags', async () => {
    const { outcomes, serve, moveTo, last } = watching()
    serve(() => at(50))
    await moveTo(OWN, 20)
    await elapse(0)
    last().put('a', 51)
    await elapse(0)
    expect([outcomes, last().cancelled]).toEqual([[51], []])
  })

  it('continues while there is no quorum, and ends once a read shows the restore', async () => {
    const { outcomes, serve, moveTo } = watching()
    serve(() => Promise.reject(new RpcError(Code.DEADLINE_EXCEEDED, 'Deadline exceeded')))
    await moveTo(OWN, 20)
    await elapse(3 * PAUSE_MS)
    expect(outcomes).toEqual([])
    serve(() => at(20))
    await elapse(PAUSE_MS)
    expect(outcomes).toEqual(BOTH_ENDED)
  })

  it('continues, and stops asking, if reads are not permitted', async () => {
    const { outcomes, calls, serve, moveTo } = watching()
    serve(() => Promise.reject(new RpcError(Code.PERMISSION_DENIED, 'denied')))
    await moveTo(OWN, 20)
    await elapse(3 * PAUSE_MS)
    expect([outcomes, calls]).toEqual([[], ['Range', 'Range']])
  })

  it('shares its read with other watches', async () => {
    const { client, calls, serve, moveTo, last } = watching()
    for (let i = 0; i < 500; i++) client.watch(`k${i}`)
    last().confirm(50)
    serve(() => at(50))
    await moveTo(OWN, 20)
    await elapse(PAUSE_MS)
    expect(calls).toEqual(['Range', 'Range'])
  })
})

describe('a watch that resumes under another cluster id', () => {
  it.each([
    ['Raft', () => ({ protocol: 'raft' })],
    ['etcd', () => Promise.reject(new RpcError(Code.UNIMPLEMENTED, 'unknown service'))],
  ])('ends, and delivers no event, if %s has other members', async (_, status) => {
    const { outcomes, serve, moveTo, last } = watching()
    serve((method) => (method === 'Status' ? status() : listOf('8', '9')))
    await moveTo(OTHER, 90)
    last().put('a', 60)
    await elapse(0)
    expect(outcomes).toEqual(BOTH_ENDED)
  })

  const gateway = { ID: '8', name: gatewayIdentity('id', new Uint8Array(32)).name }
  const denied = () => Promise.reject(new RpcError(Code.PERMISSION_DENIED, 'denied'))

  it.each([
    ['a member of the same cluster', OTHER, 'raft', () => listOf('1', '8')],
    ['its own member', { ...OTHER, memberId: '1' }, 'raft', () => listOf('1', '8')],
    ['a gateway', OTHER, '', () => ({ members: [gateway] })],
    ['a PBFT replica, after its own was removed', OTHER, 'pbft', () => listOf('8', '9')],
    ['a server that withholds the member list', OTHER, '', denied],
  ])('misses no event at %s', async (_, ids, protocol, list) => {
    const { outcomes, serve, moveTo, last } = watching()
    serve((method) => (method === 'Status' ? { protocol } : list()))
    await moveTo(ids, 90)
    last().put('a', 60)
    await elapse(0)
    expect(last().creates.map(({ startRevision }) => startRevision)).toEqual([51])
    last().confirm(90)
    last().put('a', 60)
    await elapse(0)
    expect(outcomes).toEqual([60])
  })

  it("reports the server's compaction", async () => {
    const { watch, serve, moveTo, last } = watching()
    serve(() => listOf('8'))
    await moveTo(OTHER, 90)
    const { watchId } = last().watches.get('a')!
    last().respond(0, { watchId, canceled: true, compactRevision: 80 })
    await expect(watch.next()).rejects.toMatchObject({ compactRevision: 80 })
  })
})

it.each([
  ['a member', '1', 7],
  ["etcd's gRPC proxy", '0', 1_000],
])(
  'a watch from a future revision that %s confirms needs no check',
  async (_, clusterId, revision) => {
    const { client, server, last } = scripted()
    const calls: string[] = []
    server.respond = (method) => calls.push(method)
    client.watch('a', { startRevision: 1_000 })
    last().ids = { clusterId, memberId: '1' }
    last().confirm(revision)
    last().end()
    await elapse(PAUSE_MS)
    last().confirm(7)
    await elapse(3 * PAUSE_MS)
    expect(calls.filter((method) => method !== 'Check')).toEqual([])
  },
)

it('an observer reads again if the cluster was restored between its read and its watch', async () => {
  const { client, server, last } = scripted()
  const leaderAt = (revision: number) => ({ ...at(revision), kvs: [{ modRevision: revision }] })
  const leaders = client.election('e').observe()
  server.respond = () => leaderAt(50)
  await leaders.next()
  server.respond = () => leaderAt(20)
  const seen: unknown[] = []
  void leaders.next().then(({ value }) => seen.push(value))
  await elapse(0)
  last().confirm(20)
  await elapse(2 * PAUSE_MS)
  expect(seen).toEqual([{ modRevision: 20 }])
})
