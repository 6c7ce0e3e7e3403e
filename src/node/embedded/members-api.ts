/** The types of `node.members`. */
import type { ErrorKind, QuorateError } from '../../base/error-kind.js'

/** A member of the cluster, as this node sees it. */
export interface Member {
  /** In hex, as `quorate member list` shows it. A replacement has the same name and a new id. */
  readonly id: string
  /** Raft: empty until an added member has started. */
  readonly name: string
  /** The `host:port` at which the other members reach this member. */
  readonly address: string
  /** The member's client endpoint. Null if it has none, or has not contacted this node. */
  readonly clientEndpoint: string | null
  /** A `joining` member votes once it has caught up. A `learner` waits for `promote`. */
  readonly state: 'unstarted' | 'joining' | 'learner' | 'voter'
  /** Whether this node has a connection to the member. */
  readonly connected: boolean
}

/** The `createNode` options for a new member. The token is secret, and valid for an hour. */
export interface Invitation {
  /** The name of the new member. */
  readonly name: string
  /** The `host:port` at which the other members expect the new member. */
  readonly listenPeer: string
  /** The members' `host:port` by name, through which the new member finds the cluster. */
  readonly peers: Readonly<Record<string, string>>
  /** The secret that lets one node with an empty directory join as this member. */
  readonly joinToken: string
}

/**
 * Adds or removes a PBFT replica, or replaces its key. `publicKey` is what `quorate keygen` prints.
 * Addresses are `host:port`.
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

/** The options of every membership change. */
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
   * Raft: adds a new member with the same name, which replaces `member` once it has caught up. By
   * default it has the same `address`.
   */
  replace(
    member: string,
    options?: ChangeOptions & { readonly address?: string },
  ): Promise<Invitation>
  /** Raft: removes a member permanently. */
  remove(member: string, options?: ChangeOptions): Promise<void>
  /**
   * With `autoJoin`: sets the desired members, and resolves once all others are removed. A number N
   * selects the first N names of a series such as `web-0`, `web-1`.
   */
  scale(wanted: number | readonly string[], options?: ChangeOptions): Promise<void>
  /** Raft: promotes a learner to a voter. */
  promote(member: string, options?: ChangeOptions): Promise<void>
  /** Raft: changes the address at which the others reach a member. */
  update(member: string, address: string, options?: ChangeOptions): Promise<void>
  /** PBFT: returns a change as JSON, which a quorum of the replicas has to sign. */
  propose(change: ReplicaChange, options?: ChangeOptions): Promise<string>
  /** PBFT: adds this replica's signature. Sign only changes that its operator has approved. */
  sign(change: string, options?: ChangeOptions): Promise<string>
  /** PBFT: applies a signed change. Resolves with the contents of the new cluster file. */
  commit(change: string, options?: ChangeOptions): Promise<string>
}

/** A membership change was rejected, or its outcome is unknown. */
export class MemberError extends Error implements QuorateError {
  /** The name of the class, as a stack trace shows it. */
  override readonly name = 'MemberError'
  /** The kind of failure (docs/reference/errors.md). It can be more specific than `outcome`. */
  readonly kind: ErrorKind
  /** Whether the call may have changed something, or may still do so. */
  readonly mayHaveEffect: boolean
  /** `Indeterminate` means that the change may have been made, or may still be. */
  readonly outcome: 'Refused' | 'Indeterminate'

  /** Creates the error, for example in a test. `kind` defaults to `outcome`. */
  constructor(outcome: MemberError['outcome'], message: string, kind: ErrorKind = outcome) {
    super(message)
    this.kind = kind
    this.mayHaveEffect = kind === 'Indeterminate'
    this.outcome = outcome
  }
}
