import { expect, it } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { encodeAnswer, encodeOk } from '../../../src/machine/answers.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { etcdApi } from '../../../src/node/etcd.js'
import { realHost } from '../../../src/node/host/host.js'
import { command, range } from '../machine/helpers.js'

it('an ordered read leaves nothing in its session', async () => {
  const kv = new KvMachine()
  const asked: Request[] = []
  const replica = {
    ...{ name: 'n1', commandTimeoutMs: 1_000, signing: null, progress: { term: 1, leader: 'n1' } },
    unavailable: () => null,
    catchingUp: () => null,
    holds: () => {},
    // PBFT supports only ordered reads.
    read: (_: number, done: (outcome: unknown) => void) => done({ type: 'Unsupported' }),
    query: (query: Uint8Array) => kv.query(query),
    submit: (request: Request, _: number, done: (outcome: unknown) => void) => {
      const isOpening = request.session === 0
      if (!isOpening) asked.push(request)
      const opened = encodeAnswer({ type: 'SessionOpened', session: 1 })
      done({ type: 'Answer', bytes: isOpening ? opened : encodeOk(kv.query(request.command)) })
    },
  }
  const address = { host: '127.0.0.1', port: 1 }
  const config = {
    ...{ name: 'n1', clusterToken: 't', pbft: null, initialCluster: [{ name: 'n1', address }] },
    ...{ limits: { autoCompaction: null, quotaBytes: null }, timing: { electionTimeoutMs: 10 } },
  }
  const { routes } = etcdApi(config as never, { replica, kv, times: {}, host: realHost() } as never)
  const route = routes.find(({ method }) => method.path.endsWith('KV/Range'))
  if (route?.kind !== 'unary') throw new Error('no such method')
  const request = command.range(range({ key: 'k' })).subarray(1)
  await route.handler(request, { remainingMs: () => 1_000, metadata: () => undefined } as never)
  expect(asked).toMatchObject([{ readOnly: true }])
})
