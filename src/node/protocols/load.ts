/** Imports only the configured protocol, which saves a seventh of the CPU time at startup. */
import type { Log } from '../../base/log.js'
import type { NodeConfig } from '../config.js'
import type { Host } from '../host/host.js'
import type { NodeProtocol, TaggedUnion } from './protocol.js'

interface Given {
  readonly host: Host
  readonly log: Log
  /** Whether the state machine writes checkpoints. */
  readonly hasPages: boolean
  /** The version of the state machine's code. */
  readonly version: number
}

/** Imports the configured protocol, and calls `use` with it. Throws NodeError. */
export async function withProtocol<T>(
  config: NodeConfig,
  { host, log, hasPages, version }: Given,
  use: <M extends TaggedUnion, R extends TaggedUnion>(protocol: NodeProtocol<M, R>) => Promise<T>,
): Promise<T> {
  if (config.protocol === 'pbft') {
    const { pbftOf } = await host.outside(() => import('./pbft.js'))
    return use(pbftOf(config, log, version, host.memory.maxBytes))
  }
  const { raftOf } = await host.outside(() => import('./raft.js'))
  return use(raftOf(config, host.memory.maxBytes, hasPages))
}
