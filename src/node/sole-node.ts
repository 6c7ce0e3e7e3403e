/** The options of a single-node cluster, which needs only a data directory. */
import type { NodeConfig } from './config.js'
import { type NodeOptions, toConfig } from './node-options.js'

/**
 * The options for a cluster of one member, which opens no peer port. To grow it, restart the node
 * with its `name`, a `listenPeer`, and itself in `peers`.
 */
export interface SoleNodeOptions extends Omit<NodeOptions, 'name' | 'listenPeer' | 'peers'> {
  /** The node's name. Default: `n1`. */
  readonly name?: string
  /** Leave it out: the node has no peer port. */
  readonly listenPeer?: undefined
  /** Leave it out: the node is the only member. */
  readonly peers?: undefined
}

/** A placeholder peer address: every member needs one, even if nothing connects to it. */
const ADDRESS = '127.0.0.1:2380'

export function isSole(options: NodeOptions | SoleNodeOptions): options is SoleNodeOptions {
  return options.peers === undefined && options.listenPeer === undefined
}

export function soleConfig(options: SoleNodeOptions): NodeConfig {
  return toConfig(asMember(options), false)
}

export function asMember({ name = 'n1', ...options }: SoleNodeOptions): NodeOptions {
  return { ...options, name, listenPeer: ADDRESS, peers: { [name]: ADDRESS } }
}
