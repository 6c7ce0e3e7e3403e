/**
 * Copies requests out of the message that carried them. Decoded fields are views of the received
 * buffer, so retaining one request would keep the whole buffer in memory.
 */
import { concat, copyBytes, EMPTY } from '../base/bytes.js'
import type { Request } from './contract.js'
import { RequestSize } from './request-size.js'

/**
 * Buffers up to this size are not copied, unless the requests are signed: PBFT clients may be
 * faulty, and pad the buffer with invalid requests.
 */
const SMALL_BUFFER_BYTES = 8 * 1024

/** Copies each request that is under half of its buffer. For callers that keep only some. */
export function copyRequests(requests: readonly Request[]): Request[] {
  let [manifest, ownManifest] = [EMPTY, EMPTY]
  return requests.map((request) => {
    const { command, auth = EMPTY } = request
    if (2 * (command.length + auth.length) >= bufferBytes(request)) return request
    if (request.manifest !== undefined && request.manifest !== manifest) {
      manifest = request.manifest
      ownManifest = copyBytes(manifest)
    }
    const both = concat([command, auth])
    return {
      ...request,
      command: both.subarray(0, command.length),
      ...(request.auth === undefined ? {} : { auth: both.subarray(command.length) }),
      ...(request.manifest === undefined ? {} : { manifest: ownManifest }),
    }
  })
}

/**
 * For callers that keep all requests of one message. Returns them unchanged if they are most of it,
 * otherwise copies. Without the copy a client could send 1 MB of invalid data with each small
 * command, kept as long as the command.
 */
export function copyIfWasteful(requests: readonly Request[]): readonly Request[] {
  const size = new RequestSize()
  let held = 0
  for (const request of requests) {
    size.add(request)
    if (held === 0) held = bufferBytes(request)
  }
  // Copying each small command would cost Raft some percent of its throughput.
  const isTrusted = held <= SMALL_BUFFER_BYTES && requests[0]?.auth === undefined
  return isTrusted || 2 * size.bytes >= held ? requests : copyRequests(requests)
}

/**
 * Size of the buffer that a request lies in. An empty command, as when a session is opened, has no
 * buffer of its own.
 */
function bufferBytes({ command, auth = EMPTY }: Request): number {
  return (command.length > 0 ? command : auth).buffer.byteLength
}
