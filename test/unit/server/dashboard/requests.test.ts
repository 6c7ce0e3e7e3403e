import { expect, it } from 'vitest'
import { StatusResponse } from '../../../../src/gen/quorate/v1/quorate.js'
import { quorate } from '../../../../src/rpc/services.js'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import { type CallContext, type Channel, unary } from '../../../../src/rpc/types.js'
import { pageRequests, type RequestParts } from '../../../../src/server/dashboard/requests.js'

const refused = (message: string) => new RpcError(Code.PERMISSION_DENIED, message)

function setup(parts: Partial<RequestParts>) {
  return pageRequests({
    mayWrite: true,
    self: 'n1',
    routes: [],
    store: null,
    members: () => [{ id: 'n2', name: 'n2', endpoint: '127.0.0.1:1' }],
    watchers: new Set(),
    gauges: async () => [],
    samples: () => [],
    agreedTimeMs: () => 0,
    connect: () => {
      throw new Error('dialled')
    },
    userOf: () => '',
    requireRead: () => {},
    requireRoot: () => Promise.resolve(),
    passedOn: () => ({}),
    onError: () => {},
    ...parts,
  })
}

const CONTEXT = { metadata: () => undefined } as unknown as CallContext

it("forwards no request to another node under this node's own identity", async () => {
  const fields = { node: 'n2', to: 'n2', peers: ['n1'], kinds: [] }
  const denied = setup({ requireRoot: () => Promise.reject(refused('denied')) })
  const unnamed = setup({
    passedOn: (_, advice) => {
      throw refused(advice)
    },
  })
  for (const name of ['lead', 'partition', 'byzantine'] as const) {
    const ask = (requests: typeof denied) =>
      requests.get(`/dashboard/${name}`)?.answer(fields, CONTEXT)
    await expect(ask(denied)).rejects.toThrow('denied')
    await expect(ask(unnamed)).rejects.toThrow('open the dashboard of 127.0.0.1:1')
  }
})

it('explains why another node does not report to a caller with a certificate', async () => {
  const channel: Partial<Channel> = {
    unary: () =>
      Promise.reject(new RpcError(Code.INVALID_ARGUMENT, 'etcdserver: user name is empty')),
    close: () => {},
  }
  const requests = setup({
    routes: [unary(quorate.status, () => StatusResponse.decode(new Uint8Array(0)))],
    connect: () => channel as Channel,
  })
  const answer = await requests.get('/dashboard/cluster')?.answer({}, CONTEXT)
  expect(answer).toMatchObject({
    nodes: [{ name: 'n2', problem: expect.stringContaining('cannot see your certificate') }],
  })
})

it('rejects a revision that is not a number', () => {
  const changes = setup({ store: {} as never }).get('/dashboard/changes')
  for (const since of ['x', {}, null])
    expect(() => changes?.answer({ prefix: '', since }, CONTEXT)).toThrow(
      'since: expected a number',
    )
})
