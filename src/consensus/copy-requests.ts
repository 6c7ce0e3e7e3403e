/**
 * Copies requests out of the message that carried them. Decoded fields are views of the received
 * buffer, so retaining one request would keep the whole buffer in memory.
 */
import { concat, copyBytes, EMPTY } from '../base/bytes.js'
import type { Request } from './contract.js'
import { RequestSize } from './request-size.js'

/**
 * Requests in a buffer up to this size are not copied, unless they are signed: a faulty PBFT client
 * may pad the buffer with invalid requests.
 */
const SMALL_BUFFER_BYTES = 8 * 1024

/** Copies each request that fills under half of its buffer. Use it to keep some of a message. */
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
 * Copies a message's requests unless they fill most of its buffer. Use it to keep all of them.
 * Otherwise a client could send 1 MB of invalid data with each small command, and that data would
 * stay in memory as long as the command.
 */
export function copyIfWasteful(requests: readonly Request[]): readonly Request[] {
  const size = new RequestSize()
  let held = 0
  for (const request of requests) {
    size.add(request)
    if (held === 0) held = bufferBytes(request)
  }
  // Skip small unsigned messages: copying them would cost Raft several percent of throughput.
  const isTrusted = held <= SMALL_BUFFER_BYTES && requests[0]?.auth === undefined
  return isTrusted || 2 * size.bytes >= held ? requests : copyRequests(requests)
}

/** Returns the size of a request's underlying buffer: that of `auth` if the command is empty. */
function bufferBytes({ command, auth = EMPTY }: Request): number {
  return (command.length > 0 ? command : auth).buffer.byteLength
}
