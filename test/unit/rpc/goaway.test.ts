import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { rawFrame, rawHeaders, reset, TYPE } from './raw-frames.js'

const RPC = new URL('../../../dist/rpc', import.meta.url)
/** A server in a process of its own, which must not end. */
const SERVER = `
import { createServer } from "${RPC}/server.js"
import { CLIENT_PORT_LIMITS } from "${RPC}/limits.js"
console.log((await createServer({ limits: CLIENT_PORT_LIMITS, routes: [] }).listen('127.0.0.1', 0)).port)`

it('a malformed frame after a GOAWAY ends its connection, not the process', async () => {
  const node = spawn(process.execPath, ['--input-type=module', '-e', SERVER])
  onTestFinished(() => void node.kill())
  const port = Number((await once(node.stdout, 'data'))[0])
  const fields = { ':method': 'POST', ':scheme': 'http', ':path': '/x', ':authority': 'x' }
  const request = (stream: number) =>
    rawFrame(TYPE.HEADERS, 4, stream, rawHeaders({ ...fields, 'content-type': 'application/grpc' }))
  const bytes = Buffer.concat([
    Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
    rawFrame(TYPE.SETTINGS, 0, 0),
    request(1),
    reset(1, 11),
    rawFrame(TYPE.GOAWAY, 0, 0, Buffer.alloc(8)),
    request(7),
    rawFrame(TYPE.SETTINGS, 0, 0, Buffer.alloc(2)),
  ])
  // The server closes each connection. Its answer on the next shows that it has survived the last.
  for (let i = 0; i < 30; i++) {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    socket.resume().write(bytes)
    await new Promise((resolve) => socket.on('close', resolve))
    expect(socket.bytesRead).toBeGreaterThan(0)
  }
  const ended = once(node, 'exit')
  expect(node.kill('SIGKILL')).toBe(true)
  expect(await ended).toEqual([null, 'SIGKILL'])
})
