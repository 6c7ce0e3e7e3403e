/** The public types of the node that `createNode` returns. */
import type { ErrorKind, QuorateError } from '../../base/error-kind.js'
// Declares `Symbol.asyncDispose` for applications whose compiler settings lack it.
import type { EtcdClient } from '../../client/index.js'
import type { Members } from './members-api.js'

/** What `node.status()` returns. */
export interface QuorateNodeStatus {
  /**
   * With Raft: `leader`, `follower`, `candidate`, `pre-candidate` or `learner`. With PBFT: for
   * example `primary` or `backup`.
   */
  readonly role: string
  /**
   * The Raft term or PBFT view, plus the clock in microseconds at the last restore or forced
   * cluster. It increases with each leader change, and is 0 while a starting node does not know it.
   */
  readonly term: number
  /** The name of the leader or primary, or null if this node knows none. */
  readonly leader: string | null
  /** The highest log index that this node knows to be committed. */
  readonly commitIndex: number
  /** The highest log index that this node's state machine has applied. */
  readonly appliedIndex: number
  /**
   * The hash of the state at `appliedIndex`, or empty. A custom state machine is hashed on first
   * access, so read this at once: it is empty if the node has since applied more or closed.
   */
  readonly stateHash: string
  /** False while the node is waiting for the other initial members to bootstrap the cluster. */
  readonly formed: boolean
  /**
   * True once the node serves, has caught up and, unless it is a learner, votes. During a rolling
   * restart, wait until all members are ready before you stop the next one.
   */
  readonly ready?: boolean
  /** An estimate of `context.time` now, in ms. Subtract it from a deadline to get the time left. */
  readonly time?: number
  /** The version of your state machine with which the cluster executes commands. */
  readonly machineVersion?: number
  /** Problems that an operator should fix, one sentence each, such as diverged states. */
  readonly warnings?: readonly string[]
  /** On a leader with an archive: the age in ms of the oldest unarchived change, or 0. */
  readonly archiveBehindMs?: number
}

/** A running node, which replicates the commands of a state machine. */
export interface QuorateNode {
  /** `host:port`, with `https://` if it uses TLS, or null if the node has no client port. */
  readonly clientEndpoint: string | null
  /**
   * Resolves with the name of the leader once it is known. Rejects with a SubmitError (NotLeader)
   * after `timeoutMs`, if given, and when the node stops.
   */
  leaderKnown(options?: { readonly timeoutMs?: number }): Promise<string>
  /**
   * Replicates a command, executes it exactly once and resolves with the machine's result once this
   * node has applied it. Waits for a leader if none is known; `timeoutMs` limits the total time.
   * Rejects with a SubmitError, whose `mayHaveEffect` tells whether the command may have been executed,
   * or with what the machine's `check` throws.
   */
  submit(command: Uint8Array, options?: { readonly timeoutMs?: number }): Promise<Uint8Array>
  /**
   * Queries the state machine. The result is linearizable unless `consistency` is `stale`, which
   * reads this node's current state and needs no leader. Right after startup, both kinds can wait:
   * for a leader, or until the node has applied the entries that it knows to be committed. A long
   * query of the store also waits for its turn, and fails as `Overloaded` after `timeoutMs`.
   */
  query(
    query: Uint8Array,
    options?: { readonly consistency?: 'linearizable' | 'stale'; readonly timeoutMs?: number },
  ): Promise<Uint8Array>
  /** Returns what this node knows now, without asking the others. */
  status(): QuorateNodeStatus
  /**
   * Enables all features of this release once every member runs it. Afterwards no member can be
   * downgraded. Rejects with a SubmitError that names a member still on an earlier release. With
   * `holdMachineVersion`, it also raises the cluster to this node's state machine version, which
   * all members must support.
   */
  finishUpgrade(options?: { readonly timeoutMs?: number }): Promise<void>
  /** `failed` is emitted when the node had to stop because of an error. */
  on(event: 'failed', listener: (error: Error) => void): void
  /** Stops the node, and frees its ports and its data directory. */
  close(): Promise<void>
}

/**
 * The work that `whileLeading` runs on the leader. `signal` aborts when the node stops leading.
 * `term` is higher for each later leader, also after a restore.
 */
export type LeaderTask = (signal: AbortSignal, tenure: { readonly term: number }) => unknown

/**
 * The node that `createNode` returns. It is a separate type so that applications which implement
 * `QuorateNode` keep compiling.
 */
export interface EmbeddedNode extends QuorateNode {
  /**
   * Keys, watches, leases, locks and elections of the key-value store, without a port or a login. It
   * works on any member, and closes with the node.
   */
  readonly client: EtcdClient
  /**
   * Runs the task each time this node becomes leader, once it has applied all committed entries and
   * the previous run has returned. Resolves after the node has stopped or `signal` has aborted. If
   * the task throws while the node is leader, this rejects and does not run it again.
   */
  whileLeading(task: LeaderTask, options?: { readonly signal?: AbortSignal }): Promise<void>
  /** Resolves with the node's metrics in Prometheus's text format, without those of the process. */
  metrics(): Promise<string>
  /** Lists, adds, replaces and removes members. */
  readonly members: Members
  /**
   * Saves the state to a file for `restoreFrom`, without blocking commands. The backup has every
   * write acknowledged before the call or, with `stale`, this node's current state. Rejects with a
   * SubmitError if that state is not available in `timeoutMs`, or a NodeError if the write fails.
   */
  backup(
    file: string,
    options?: { readonly consistency?: 'linearizable' | 'stale'; readonly timeoutMs?: number },
  ): Promise<void>
  /** `removed` is emitted when the node has stopped because it was removed or replaced. */
  on(event: 'failed' | 'removed', listener: (error: Error) => void): void
  /** `await using` closes the node. */
  [Symbol.asyncDispose](): Promise<void>
}

/** The error of a command or query that did not succeed. */
export class SubmitError extends Error implements QuorateError {
  /** The name of the class, as a stack trace shows it. */
  override readonly name = 'SubmitError'
  /** The kind of failure (docs/reference/errors.md). It can be more specific than `outcome`. */
  readonly kind: ErrorKind
  /** Whether the call may have changed something, or may still do so. */
  readonly mayHaveEffect: boolean
  /**
   * `NotLeader` and `Overloaded` mean that the command was not executed. `Indeterminate` means that
   * it may have been executed, or may still be.
   */
  readonly outcome: 'NotLeader' | 'Overloaded' | 'Indeterminate'
  /** With NotLeader: the leader, if known. */
  readonly leader: string | null

  /**
   * Creates the error, for example in a test. By default, `kind` is derived from `outcome` and
   * `leader`.
   */
  constructor(
    outcome: SubmitError['outcome'],
    message: string,
    leader: string | null = null,
    kind: ErrorKind = outcome === 'NotLeader' && leader === null ? 'NoLeader' : outcome,
  ) {
    super(message)
    this.kind = kind
    this.mayHaveEffect = kind === 'Indeterminate'
    this.outcome = outcome
    this.leader = leader
  }
}
