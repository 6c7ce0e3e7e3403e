/** The types of `node.members`. */
import type { ErrorKind, QuorateError } from '../../base/error-kind.js'

/** A member of the cluster, as this node sees it. */
export interface Member {
  /** In hex, as `quorate member list` shows it. A replacement has the same name and a new id. */
  readonly id: string
  /** Raft: empty until an added member has started. */
  readonly name: string
  /** `host:port` for the other members. */
  readonly address: string
  /** Null if it has no client port, or has not been heard of. */
  readonly clientEndpoint: string | null
  /** `joining`: it will vote once it has caught up. A `learner` waits for `promote`. */
  readonly state: 'unstarted' | 'joining' | 'learner' | 'voter'
  /** Whether this node has a connection to it. */
  readonly connected: boolean
}

/** Options of `createNode` for a new member. The token is a secret, and valid for an hour. */
export interface Invitation {
  /** The name of the new member. */
  readonly name: string
  /** The `host:port` at which the other members expect it. */
  readonly listenPeer: string
  /** The `host:port` of the members by their names, through which it finds the cluster. */
  readonly peers: Readonly<Record<string, string>>
  /** Admits one node with an empty directory as this member. */
  readonly joinToken: string
}

/**
 * Adds or removes a PBFT replica, or gives one another key. `publicKey` is what `quorate keygen`
 * prints. Addresses are `host:port`.
 */
export type ReplicaChange =
  | {
      readonly add: string
      readonly publicKey: string
      readonly address: string
      readonly clientEndpoint?: string
    }
  | { readonly replace: string; readonly publicKey: string }
  | { readonly remove: string }

/** The options of each change of the members. */
export interface ChangeOptions {
  /** How long to wait for the change. Default: 30 s. */
  readonly timeoutMs?: number
}

/**
 * Lists and changes the members of a cluster. Works on any member, and rejects with a MemberError.
 * `member` is a name, an id or an address.
 *
 *     const invitation = await node.members.add('n4', '10.0.0.4:7001')
 *     await createNode({ ...invitation, dataDir, machine })   // on the new machine
 */
export interface Members {
  /** Returns the members as this node knows them. It needs no leader. */
  list(): Member[]
  /** Raft: adds a member, which votes once it has caught up, unless it is a `learner`. */
  add(
    name: string,
    address: string,
    options?: ChangeOptions & { readonly learner?: boolean },
  ): Promise<Invitation>
  /**
   * Raft: adds a member of the same name, which takes the place of this one once it has caught up.
   * By default it has the same `address`.
   */
  replace(
    member: string,
    options?: ChangeOptions & { readonly address?: string },
  ): Promise<Invitation>
  /** Raft: removes a member permanently. */
  remove(member: string, options?: ChangeOptions): Promise<void>
  /**
   * With `autoJoin`: sets the wanted members, and resolves once all others are removed. A number means
   * the first so many of names such as `web-0`, `web-1`.
   */
  scale(wanted: number | readonly string[], options?: ChangeOptions): Promise<void>
  /** Raft: gives a learner its vote. */
  promote(member: string, options?: ChangeOptions): Promise<void>
  /** Raft: changes the address at which the others reach a member. */
  update(member: string, address: string, options?: ChangeOptions): Promise<void>
  /** PBFT: returns a change as JSON, which a quorum of the replicas has to sign. */
  propose(change: ReplicaChange, options?: ChangeOptions): Promise<string>
  /** PBFT: returns the change with this replica's signature. Sign only what its operator wants. */
  sign(change: string, options?: ChangeOptions): Promise<string>
  /** PBFT: puts a signed change into force. Resolves with the text of the new cluster file. */
  commit(change: string, options?: ChangeOptions): Promise<string>
}

/** A change of the members was refused, or its outcome is unknown. */
export class MemberError extends Error implements QuorateError {
  /** The name of the class, as a stack trace shows it. */
  override readonly name = 'MemberError'
  /** What has gone wrong, in the terms of docs/reference/errors.md. It can be more exact than `outcome`. */
  readonly kind: ErrorKind
  /** Whether the call may have changed something, or may still do so. */
  readonly mayHaveEffect: boolean
  /** Indeterminate: the change may have been made, or may still be. */
  readonly outcome: 'Refused' | 'Indeterminate'

  /** Creates one, for instance for a fake in a test. `kind` defaults to `outcome`. */
  constructor(outcome: MemberError['outcome'], message: string, kind: ErrorKind = outcome) {
    super(message)
    this.kind = kind
    this.mayHaveEffect = kind === 'Indeterminate'
    this.outcome = outcome
  }
}
