/** Reads a request's whole body, up to a limit. */
import type { IncomingMessage } from 'node:http'
import type { ByteBudget } from '../byte-budget.js'

/**
 * How much of a rejected body is still read: a client that is disconnected while it sends does not
 * see the response.
 */
const DROPPED_BYTES_MAX = 64 * 1024 * 1024

/**
 * Returns the body, or why it is rejected. The promise rejects if the client disconnects. The
 * body's bytes stay reserved in `budget` until `turn` resolves. The rest of a rejected body is read
 * and dropped, so that the connection can be reused.
 */
export async function readBody(
  request: IncomingMessage,
  bytesMax: number,
  budget: ByteBudget,
  turn: () => Promise<void>,
): Promise<Buffer | 'too large' | 'overloaded'> {
  if (Number(request.headers['content-length'] ?? 0) > bytesMax) return reject(request, 'too large')
  const chunks: Buffer[] = []
  let bytes = 0
  try {
    const pieces: AsyncIterable<Buffer> = request.iterator({ destroyOnReturn: false })
    for await (const chunk of pieces) {
      if (bytes + chunk.length > bytesMax) return reject(request, 'too large')
      if (!budget.reserve(chunk.length)) return reject(request, 'overloaded')
      bytes += chunk.length
      chunks.push(chunk)
    }
    await turn()
    return Buffer.concat(chunks)
  } finally {
    budget.release(bytes)
  }
}

function reject<T>(request: IncomingMessage, why: T): T {
  let left = DROPPED_BYTES_MAX
  request.on('data', (chunk: Buffer) => {
    left -= chunk.length
    if (left < 0) request.socket.destroy()
  })
  return why
}
