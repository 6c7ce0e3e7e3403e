/** Long responses on a JSON stream, which are converted as the client reads. */
import { afterEach, expect, test } from 'vitest'
import { etcdMaintenance } from '../../../src/rpc/etcd-services.js'
import { createGateway } from '../../../src/rpc/http/gateway.js'
import { CLIENT_PORT_LIMITS } from '../../../src/rpc/limits.js'
import { Code, RpcError } from '../../../src/rpc/status.js'
import { streaming } from '../../../src/rpc/types.js'
import { type World, world } from './support.js'

const LONG = 900_000

let w: World
afterEach(() => w.end())

interface Writer {
  /** Sends a blob of this length. */
  write(bytes: number): boolean
  onDrain(callback: () => void): void
  end(): void
  fail(error: RpcError): void
}

/** Returns the length of each blob that the client receives, or the error's message. */
async function received(send: (writer: Writer) => void): Promise<(number | string)[]> {
  const route = streaming(etcdMaintenance.snapshot, (stream) =>
    send({
      write: (bytes) => {
        const blob = new Uint8Array(bytes)
        return stream.write({ header: undefined, remainingBytes: 0, blob, version: '' })
      },
      onDrain: (callback) => stream.onDrain(callback),
      end: () => stream.end(),
      fail: (error) => stream.fail(error),
    }),
  )
  // The budget holds one long response, but not its text.
  const limits = { ...CLIENT_PORT_LIMITS, unreadJsonBytesMax: 1_000_000 }
  const gateway = createGateway({ ...limits, routes: [route], onError: () => {} })
  w = await world([], { http1: (request, response) => gateway(request.url!)!(request, response) })
  const url = `http://127.0.0.1:${w.port}/v3/maintenance/snapshot`
  const text = await (await fetch(url, { method: 'POST', body: '{}' })).text()
  return text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
    .map(({ result, error }) => error?.message ?? atob(result.blob).length)
}

test('short responses and the end keep their order around long ones', async () => {
  const lengths = [1, 500_000, 2, 100_000, 3]
  const lines = await received((writer) => {
    for (const bytes of lengths) writer.write(bytes)
    writer.end()
  })
  expect(lines).toEqual(lengths)
})

test('an error follows the whole of a long response', async () => {
  const lines = await received((writer) => {
    writer.write(LONG)
    writer.fail(new RpcError(Code.UNAVAILABLE, 'stopped'))
  })
  expect(lines).toEqual([LONG, 'stopped'])
})

test('a writer that waits for the drain finds the budget free again', async () => {
  const lines = await received((writer) => {
    let left = 3
    const send = () => (left-- > 0 ? expect(writer.write(LONG)).toBe(false) : writer.end())
    writer.onDrain(send)
    send()
  })
  expect(lines).toEqual([LONG, LONG, LONG])
})

test('a writer that does not wait is stopped by the budget', async () => {
  const lines = await received((writer) => void [writer.write(LONG), writer.write(LONG)])
  expect(lines).toEqual([LONG, 'too many responses are waiting to be read'])
})
