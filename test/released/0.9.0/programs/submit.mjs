// `SubmitCommand` without a session, as bytes on the wire: what any gRPC client sends and gets.
import { once } from 'node:events'
import { connect } from 'node:http2'
import { buffer } from 'node:stream/consumers'
import { createNode } from 'quorate'

const listenClient = `127.0.0.1:${process.env.PORT}`
const node = await createNode({ dataDir: 'data', listenClient })
await node.client.put('first', 'write')
const session = connect(`http://${listenClient}`)

/** A field of protobuf with less than 128 bytes. */
function field(number, ...parts) {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)))
  return Buffer.concat([Buffer.of(number * 8 + 2, content.length), content])
}

async function submit(name, request) {
  const stream = session.request({
    ':method': 'POST',
    ':path': '/quorate.v1.Quorate/SubmitCommand',
    'content-type': 'application/grpc',
  })
  const headers = {}
  for (const event of ['response', 'trailers'])
    stream.on(event, (more) => Object.assign(headers, more))
  stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, request.length), request]))
  const [body] = await Promise.all([buffer(stream), once(stream, 'close')])
  console.log(JSON.stringify([name, headers['grpc-status'], body.toString('hex', 5)]))
}

const [PUT, GET, DELETE] = [2, 3, 4]
await submit('put', field(PUT, field(1, 'x'), field(2, '1')))
await submit('get', field(GET, field(1, 'x')))
await submit('delete', field(DELETE, field(1, 'x')))
await submit('get', field(GET, field(1, 'x')))
await submit('no key', field(PUT, field(2, '1')))
session.close()
await node.close()
