/**
 * The machine that a node runs on: its network, its disk, its limits, and work on other threads. A
 * process uses the real one, and the whole-node simulator passes in a simulated one.
 */
import { useCompiledCrc32c } from '../../base/crc32c.js'
import type { Network } from '../../rpc/byte-stream.js'
import { SharedPort } from '../../rpc/port.js'
import { SYSTEM_RESOLVER } from '../../rpc/resolver.js'
import { dialSocket } from '../../rpc/socket-stream.js'
import { bcrypt } from '../../server/etcd/users/bcrypt.js'
import type { Bcrypt } from '../../server/etcd/users/passwords.js'
import type { ObjectStore } from '../archive/objects.js'
import { loadCrc32c } from './checksums.js'
import { descriptorsMax } from './descriptors.js'
import { type Disk, realDisk } from './disk.js'
import { MemoryWatch, memoryMax } from './memory.js'

export interface Host {
  /** True on a real host, where this process's statistics, such as CPU time, describe the node. */
  readonly isProcess: boolean
  /** Whether the node's timers keep the process alive. Default: true. */
  readonly holdsProcess?: boolean
  readonly network: Network
  readonly disk: Disk
  /** Overrides the archive's object store. Default: the folder or bucket in the settings. */
  readonly archive?: ObjectStore | undefined
  readonly bcrypt: Bcrypt
  /** How many files and sockets the process may have open. */
  readonly descriptorsMax: number
  readonly memory: MemoryWatch
  /** Runs work that completes outside the simulated event loop, such as loading a module. */
  outside<T>(work: () => Promise<T>): Promise<T>
}

/** Returns the host for a real process. `collect` runs a quick garbage collection. */
export function realHost(collect?: () => void): Host {
  useCompiledCrc32c(loadCrc32c())
  return {
    isProcess: true,
    network: {
      dial: dialSocket,
      resolver: SYSTEM_RESOLVER,
      openPort: (options) => new SharedPort(options),
    },
    disk: realDisk,
    bcrypt,
    descriptorsMax: descriptorsMax(),
    memory: new MemoryWatch(memoryMax(), collect),
    outside: (work) => work(),
  }
}
