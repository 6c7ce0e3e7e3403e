// Calls etcd's API through gRPC or JSON with Node's own HTTP clients, which put no limit on a response. Both take the
// request as JSON, and yield each response's size in the protobuf encoding. An error is thrown with its gRPC code.
import { once } from 'node:events'
import { request } from 'node:http'
import { connect } from 'node:http2'
import { etcdBindings } from '../../../dist/rpc/http/bindings.js'

const BINDINGS = etcdBindings()
const FRAME_HEADER_BYTES = 5
const NEWLINE = 10

/** RangeStream has no JSON path, and takes the request of Range. */
const bindingOf = (method) => BINDINGS.find((one) => one.method.endsWith(`/${method}`))
const failure = (code, message) => Object.assign(new Error(message), { code: Number(code) })

export async function* grpc({ clientUrl }, method, body) {
  const { method: path, codec } = bindingOf(method)
  const [message] = codec.read(JSON.stringify(body), 1)
  const session = connect(clientUrl, { settings: { initialWindowSize: 2 ** 24 } })
  try {
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' }
    const stream = session.on('error', () => {}).request(headers)
    const status = {}
    for (const event of ['response', 'trailers'])
      stream.on(event, (all) => Object.assign(status, all))
    const prefix = Buffer.alloc(FRAME_HEADER_BYTES)
    prefix.writeUInt32BE(message.length, 1)
    stream.end(Buffer.concat([prefix, message]))
    let [header, left] = [Buffer.alloc(0), 0]
    for await (let chunk of stream)
      while (chunk.length > 0) {
        const isHeader = header.length < FRAME_HEADER_BYTES
        const taken = chunk.subarray(0, isHeader ? FRAME_HEADER_BYTES - header.length : left)
        chunk = chunk.subarray(taken.length)
        if (isHeader) header = Buffer.concat([header, taken])
        if (header.length < FRAME_HEADER_BYTES) break
        left = isHeader ? header.readUInt32BE(1) : left - taken.length
        if (left > 0) continue
        yield header.readUInt32BE(1)
        header = Buffer.alloc(0)
      }
    if (status['grpc-status'] !== '0')
      throw failure(status['grpc-status'], decodeURIComponent(status['grpc-message']))
  } finally {
    session.destroy()
  }
}

export async function* json({ clientUrl }, method, body) {
  const url = `${clientUrl}${bindingOf(method).paths[0]}`
  const call = request(url, { method: 'POST', agent: false }).end(JSON.stringify(body))
  try {
    const [response] = await once(call, 'response')
    let parts = []
    for await (let chunk of response) {
      for (let at = chunk.indexOf(NEWLINE); at >= 0; at = chunk.indexOf(NEWLINE)) {
        yield sizeOfLine([...parts, chunk.subarray(0, at)])
        parts = []
        chunk = chunk.subarray(at + 1)
      }
      if (chunk.length > 0) parts.push(chunk)
    }
    if (parts.length > 0) yield sizeOfLine(parts)
  } finally {
    call.destroy()
  }
}

function sizeOfLine(parts) {
  const line = JSON.parse(Buffer.concat(parts))
  if (line.error === undefined) return sizeOf(line.result ?? line)
  const { code, message } = line.error.code === undefined ? line : line.error
  throw failure(code, message)
}

const varintBytes = (number) => Math.max(1, Math.ceil(Math.log2(number + 1) / 7))
const withLength = (bytes) => varintBytes(bytes) + bytes

/** Returns the encoded size of a message, exact enough to show that no key or value is missing. */
function sizeOf(message) {
  let bytes = 0
  for (const [name, values] of Object.entries(message))
    for (const value of [values].flat())
      if (typeof value === 'object') bytes += 1 + withLength(sizeOf(value))
      else if (['key', 'value', 'blob'].includes(name))
        bytes += 1 + withLength(Buffer.byteLength(value, 'base64'))
      else bytes += 1 + varintBytes(Number(value) || 0)
  return bytes
}
