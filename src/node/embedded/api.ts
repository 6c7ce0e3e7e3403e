/** What a program gets from `createNode`. */
import type { ErrorKind, QuorateError } from '../../base/error-kind.js'
// Declares `Symbol.asyncDispose` for programs whose compiler lacks it.
import type { EtcdClient } from '../../client/index.js'
import type { Members } from './members-api.js'

/** What `node.status()` returns. */
export interface QuorateNodeStatus {
  /**
   * Raft: `leader`, `follower`, `candidate`, `pre-candidate` or `learner`. PBFT: such as `primary`
   * or `backup`.
   */
  readonly role: string
  /** Raft's term or PBFT's view. It rises with each change of the leader. */
  readonly term: number
  /** The name of the leader or primary, or null if this node knows none. */
  readonly leader: string | null
  /** The last entry of the log that this node knows to be committed. */
  readonly commitIndex: number
  /** The last entry that its state machine has applied. */
  readonly appliedIndex: number
  /**
   * The hash of the state at `appliedIndex`, or empty. A machine of your own is hashed when this field
   * is first read, so read it at once: it is empty if the node has applied more or closed by then.
   */
  readonly stateHash: string
  /** False while the node waits for the other initial members, and so runs no protocol yet. */
  readonly formed: boolean
  /**
   * Whether the node serves, is up to date and, if it has joined as a voter, votes. Wait for it on all
   * members before you stop the next one.
   */
  readonly ready?: boolean
  /** The version of your machine with which the cluster executes commands. */
  readonly machineVersion?: number
  /** What an operator should put right, a sentence each, such as states that differ. */
  readonly warnings?: readonly string[]
  /** With an archive, on the leader: the age of the oldest change that it lacks, in ms. 0: it has all. */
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
   * Queries the machine. The answer is linearizable unless `consistency` is `stale`: then it is
   * this node's current state, which needs no leader. Right after a start, both can wait: until a
   * leader is known, or until the node has applied what it knew to be committed.
   */
  query(
    query: Uint8Array,
    options?: { readonly consistency?: 'linearizable' | 'stale'; readonly timeoutMs?: number },
  ): Promise<Uint8Array>
  /** Returns what this node knows now, without asking the others. */
  status(): QuorateNodeStatus
  /**
   * Enables all features of this release, once every member runs it. Afterwards no member can
   * return to an earlier release. Rejects with a SubmitError that names a member which still runs
   * an earlier release. With `holdMachineVersion`, it also raises the cluster to the version of this
   * node's machine, which all members must run.
   */
  finishUpgrade(options?: { readonly timeoutMs?: number }): Promise<void>
  /** `failed` is emitted when the node had to stop because of an error. */
  on(event: 'failed', listener: (error: Error) => void): void
  /** Stops the node, and frees its ports and its data directory. */
  close(): Promise<void>
}

/**
 * The work that `whileLeading` runs on the leader. `signal` aborts when the node stops leading.
 * `term` is higher for each later leader.
 */
export type LeaderTask = (signal: AbortSignal, tenure: { readonly term: number }) => unknown

/**
 * The node that `createNode` returns. It is a type of its own, so that programs which implement
 * `QuorateNode` keep compiling.
 */
export interface EmbeddedNode extends QuorateNode {
  /**
   * Keys, watches, leases, locks and elections of the key-value store, without a port or a login. It
   * works on any member, and closes with the node.
   */
  readonly client: EtcdClient
  /**
   * Runs the task each time that this node becomes the leader, once it has applied all that was
   * committed and the last run has returned. Resolves after the node has stopped or `signal` has
   * aborted. Rejects, and runs the task no more, if it throws while the node leads.
   */
  whileLeading(task: LeaderTask, options?: { readonly signal?: AbortSignal }): Promise<void>
  /** Resolves with the node's metrics in Prometheus's text format, without those of the process. */
  metrics(): Promise<string>
  /** Lists, adds, replaces and removes members. */
  readonly members: Members
  /**
   * Writes the state to a file for `restoreFrom`, while commands go on. It has all that was
   * acknowledged before the call, or, if `stale`, what this node has. `timeoutMs` limits the wait for
   * that state. Rejects with a SubmitError then, and with a NodeError if the file cannot be written.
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
  /** What has gone wrong, in the terms of docs/reference/errors.md. It can be more exact than `outcome`. */
  readonly kind: ErrorKind
  /** Whether the call may have changed something, or may still do so. */
  readonly mayHaveEffect: boolean
  /**
   * NotLeader and Overloaded: not executed. Indeterminate: it may have been executed, or may still
   * be.
   */
  readonly outcome: 'NotLeader' | 'Overloaded' | 'Indeterminate'
  /** With NotLeader: the leader, if known. */
  readonly leader: string | null

  /**
   * Creates one, for instance for a fake in a test. By default `kind` follows from `outcome` and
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
