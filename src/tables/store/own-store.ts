/** The interface through which tables read an embedded node's store, bypassing etcd's API. */
import { VERSION } from '../../base/version.js'
import type { RevisionReader } from '../../machine/kv/revision-reader.js'
import type { KeyRange } from '../../machine/kv/store.js'

/**
 * The property under which a client exposes its in-process node's store. The symbol includes the
 * version, so that tables from another release of the package fall back to ordinary requests.
 */
export const OWN_STORE: unique symbol = Symbol.for(`quorate.ownStore ${VERSION}`)

/** The store of a node in this process. */
export interface OwnStore {
  /** False once the node or its client is closed. The store must not be read after that. */
  readonly isOpen: boolean
  /** True if the store is known to have every committed write, without asking another member. */
  readonly isCurrent: boolean
  /** Whether the node knows a leader that can confirm a read, or commit a write. */
  readonly hasLeader: boolean
  /** True if the permissions that the node has applied so far allow reading these keys. */
  mayRead(range: KeyRange): boolean
  /**
   * Returns a reader of the applied state, or null while the node serves no reads. It returns the
   * same object until a key or a permission changes.
   */
  applied(): RevisionReader | null
  /** Resolves with true once the store has every write that was committed before this call. */
  confirm(timeoutMs: number): Promise<boolean>
}
