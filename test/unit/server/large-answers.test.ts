import { expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { Channels } from '../../../src/client/channels.js'
import { dialEndpoint } from '../../../src/client/dial.js'
import { encodePut, encodeTxn, putRequest, rangeRequest } from '../../../src/client/kv.js'
import { SUBMIT_COMMANDS } from '../../../src/client/methods.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import type { Request } from '../../../src/consensus/contract.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { signerOf } from '../../support/keys.js'
import { FakePbft } from '../client/fake-pbft.js'

it('many requests for a large answer in one message do not stop a replica', {
  tags: 'slow',
}, async () => {
  const signer = signerOf(77)
  const cluster = await FakePbft.start({ clients: [signer] })
  const voice = { suite: nodeSuite, signer, clusterId: 'c', epoch: 0 }
  const n1 = cluster.node('n1')
  let index = 0
  const apply = (request: Request) => {
    const [signed] = signRequests(voice, [request])
    n1.apply({ index: ++index, time: 1_000, requests: [signed!] })
    return signed!
  }
  apply({ session: 0, seq: 5, ackedThrough: 0, command: EMPTY })
  const session = 1
  let seq = 0
  const ask = (command: Uint8Array) =>
    apply({ session, seq: ++seq, ackedThrough: seq - 1, command })
  for (let i = 0; i < 16; i++) ask(encodePut(putRequest(`k${i}`, 'x'.repeat(1_000_000))))
  const all = rangeRequest('k', { prefix: true })
  const large = ask(
    encodeTxn({
      compare: [],
      success: [
        { request: { $case: 'requestPut', value: putRequest('last', '1') } },
        { request: { $case: 'requestRange', value: all } },
      ],
      failure: [],
    } as never),
  )
  const channels = new Channels(dialEndpoint, 1_000)
  const stream = channels.to(n1.endpoint).stream(SUBMIT_COMMANDS)
  const { auth, manifest, command, ackedThrough } = large
  const one = { session, seq, ackedThrough, command, timeoutMs: 0 }
  const commands = Array.from({ length: 256 }, () => ({ ...one, auth: auth!, manifest: manifest! }))
  // CPU time of each turn of the event loop. A busy machine delays a turn, but does not increase its CPU time.
  let dearestMs = 0
  let from = process.cpuUsage()
  const eachTurn = () => {
    const { user, system } = process.cpuUsage(from)
    dearestMs = Math.max(dearestMs, (user + system) / 1_000)
    from = process.cpuUsage()
    turn = setImmediate(eachTurn)
  }
  let turn = setImmediate(() => {})
  await new Promise<void>((resolve) => {
    stream.onClose(() => resolve())
    eachTurn()
    stream.write({ commands, listen: [] })
    setTimeout(resolve, 3_000)
  })
  clearImmediate(turn)
  expect(dearestMs).toBeLessThan(1_000)
  channels.close()
  await cluster.close()
})
