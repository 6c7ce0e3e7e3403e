/** What the client of an embedded node offers to tables besides etcd's API. */
import { VERSION } from '../../base/version.js'
import type { RevisionReader } from '../../machine/kv/revision-reader.js'
import type { KeyRange } from '../../machine/kv/store.js'

/** A program may have two copies of the package. Those of two releases use requests. */
export const OWN_STORE: unique symbol = Symbol.for(`quorate.ownStore ${VERSION}`)

/** The store of a node in this process. */
export interface OwnStore {
  /** False once the node or its client is closed. No reader may be used then. */
  readonly isOpen: boolean
  /** Whether it has all that is committed, without asking another member. */
  readonly isCurrent: boolean
  /** Whether the node knows a leader that can confirm a read, or commit a write. */
  readonly isLed: boolean
  /** Whether a request for these keys would be permitted, as far as the node has applied the log. */
  mayRead(range: KeyRange): boolean
  /**
   * Returns what the node has applied so far, or null while it serves no reads. The reader stays the
   * same object until the keys or the rights change.
   */
  applied(): RevisionReader | null
  /** Resolves with true when it has all that was committed before this call. */
  confirm(timeoutMs: number): Promise<boolean>
}
