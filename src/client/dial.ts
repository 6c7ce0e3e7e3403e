/** Opens channels with the clients' default limits. */
import { ANSWER_BYTES_MAX } from '../machine/kv/replies.js'
import { type ConnectOptions, connect } from '../rpc/channel.js'
import type { ClientTls } from '../rpc/tls/dial.js'
import type { Channel } from '../rpc/types.js'

/**
 * The size of the largest result plus its envelope. A smaller limit could reject the response to a
 * write that has already been executed.
 */
const RECEIVE_BYTES_MAX = ANSWER_BYTES_MAX + 64 * 1024

export function dialEndpoint(endpoint: string, options: ConnectOptions = {}): Channel {
  return connect(endpoint, { receiveBytesMax: RECEIVE_BYTES_MAX }, options)
}

export function dialWith(tls: ClientTls | null): (endpoint: string) => Channel {
  const options = tls === null ? {} : { tls }
  return (endpoint) => dialEndpoint(endpoint, options)
}
