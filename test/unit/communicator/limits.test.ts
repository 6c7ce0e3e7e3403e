/** One caller must not use up what the peer port needs for the other members. */
import { once } from 'node:events'
import { type ClientHttp2Session, connect } from 'node:http2'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { digest, mac } from '../../../src/crypto/hashing.js'
import type { Hello } from '../../../src/gen/quorate/peer/v1/peer.js'
import { makeHello } from '../../../src/rpc/communicator/handshake.js'
import { HELLO_BYTES_MAX } from '../../../src/rpc/frame-codec.js'
import { PEER_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { peer } from '../../../src/rpc/services.js'
import { Code } from '../../../src/rpc/status.js'
import { freePorts } from '../../support/ports.js'
import { message } from '../rpc/raw-frames.js'
import { addresses, others, TestNode } from './support.js'

const MIB = 1024 * 1024
const SECRET = Buffer.from('what only members know')

let n1: TestNode
let n2: TestNode
let session: ClientHttp2Session

beforeEach(async () => {
  const ports = await freePorts(3)
  const start = (id: string, port = 0) =>
    new TestNode(id, port, others(addresses(ports), id), {
      identity: { protocol: 'pbft' },
      bootstrap: () => new Uint8Array(10_000),
      proof: { hashing: { digest, mac }, secretWith: () => SECRET, isRequired: () => false },
      portLimits: { ...PEER_PORT_LIMITS, receivingBytesMax: MIB },
    }).start()
  n1 = await start('n1', ports[0])
  n2 = await start('n2', ports[1])
  await n2.reaches(n1)
  session = connect(`http://127.0.0.1:${n1.port}`).on('error', () => {})
})
afterEach(async () => {
  session.destroy()
  await Promise.all([n1.stop(), n2.stop()])
})

/** A Hello of n3. Its bytes are the same on all three kinds of stream. */
function hello(more: Partial<Hello> = {}): Buffer {
  const self = { clusterId: 'c1', nodeId: 'n3', uid: 'u-n3', incarnation: 1, groupId: 0 }
  const value = { ...makeHello({ ...self, protocol: 'pbft' }, 'n1', () => EMPTY), ...more }
  return message(Buffer.from(peer.exchange.request.encode({ content: { $case: 'hello', value } })))
}

function call({ path }: { readonly path: string }) {
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' }
  return session.request(headers).on('error', () => {})
}

it.each([
  ['exchange', 'challenged'],
  ['snapshot', 'challenged'],
  ['snapshot', 'welcomed'],
  ['state', 'welcomed'],
] as const)('rejects a large message on the %s stream of a %s replica', async (kind, outcome) => {
  const stream = call(peer[kind])
  stream.write(hello({ proves: outcome === 'challenged' }))
  await once(stream, 'data')
  stream.end(hello({ label: 'x'.repeat(HELLO_BYTES_MAX) }))
  const [trailers] = await once(stream, 'trailers')
  expect(Number(trailers['grpc-status'])).toBe(Code.RESOURCE_EXHAUSTED)
})

it.each(['challenged', 'welcomed'])(
  "receives a member's messages while a %s caller leaves a large one incomplete",
  async (outcome) => {
    const stream = call(peer.exchange)
    const prefix = message(Buffer.alloc(MIB - 5)).subarray(0, 5)
    stream.write(Buffer.concat([hello({ proves: outcome === 'challenged' }), prefix]))
    await once(stream, 'response')
    n2.send(n1, 'x'.repeat(100_000))
    await Promise.race([n1.messages.count(1), n1.gone.count(1)])
    expect(n1.gone.all).toEqual([])
  },
)

it('disconnects a member that repeats its Hello and reads no replies', async () => {
  const count = 400
  const welcomed = () => n1.hellos.all.filter((one) => one.startsWith('n3')).length
  call(peer.exchange).write(Buffer.concat(Array.from({ length: count }, () => hello())))
  await Promise.race([n1.gone.count(1), n1.hellos.until(() => welcomed() === count)])
  expect(n1.gone.all).toEqual(['n3'])
})
