import { expect, it } from 'vitest'
import type { Request } from '../../../src/consensus/contract.js'
import { encodeAnswer, encodeOk } from '../../../src/machine/answers.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { SessionClient } from '../../../src/node/requests/session-client.js'
import { Headers } from '../../../src/server/etcd/header.js'
import { kvRoutes } from '../../../src/server/etcd/kv-service.js'
import { nodeOf } from '../../support/fake-node.js'
import { command, range } from '../machine/helpers.js'

it('an ordered read leaves nothing in its session', async () => {
  const kv = new KvMachine()
  const asked: Request[] = []
  const replica = {
    commandTimeoutMs: 1_000,
    unavailable: () => null,
    catchingUp: () => null,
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
  const backend = new SessionClient(nodeOf(replica as never))
  const headers = new Headers({ cluster: '1', member: '1' }, () => 1)
  const space = { admit() {}, needsCompaction: () => false }
  const routes = kvRoutes({ backend, headers, space } as never)
  const route = routes.find(({ method }) => method.path.endsWith('KV/Range'))
  if (route?.kind !== 'unary') throw new Error('no such method')
  const request = command.range(range({ key: 'k' })).subarray(1)
  await route.handler(request, { remainingMs: () => 1_000, metadata: () => undefined } as never)
  expect(asked).toMatchObject([{ readOnly: true }])
})
