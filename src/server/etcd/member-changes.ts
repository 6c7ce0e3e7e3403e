/**
 * The calls that change the members, with etcd's error texts. Any member accepts them and relays
 * them to the leader.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { NodeId } from '../../consensus/ids.js'
import type { ChangeOutcome, ChangeRefusal, MemberChange } from '../../consensus/member-change.js'
import type { Member } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { etcdCluster } from '../../rpc/etcd-services.js'
import { Code, RpcError } from '../../rpc/status.js'
import { type CallContext, type Route, type UnaryMethod, unary } from '../../rpc/types.js'
import type { Headers } from './header.js'
import type { EtcdIds } from './ids.js'
import { noLeader } from './streams.js'

export interface MemberChanges {
  /** Whether this node leads and carries out changes itself. */
  isLeader(): boolean
  /** Whether this node's list of members has a change that is not committed yet. */
  isChanging(): boolean
  /** Ends when the change is complete. It waits while another one is under way. */
  change(change: MemberChange, timeoutMs: number): Promise<ChangeOutcome>
  /** Passes a call on to the leader. Null: another member has passed it on to this one. */
  readonly passOn: PassOn | null
}

/** Rejects with RpcError. */
export type PassOn = <Req, Res>(
  method: UnaryMethod<Req, Res>,
  request: Req,
  call: CallContext,
  timeoutMs: number,
) => Promise<Res>

interface Parts {
  readonly changes: MemberChanges
  readonly headers: Headers
  readonly ids: EtcdIds
  members(): Member[]
}

/** The message for a change that waits for an upgrade. */
export const UNREADABLE_CHANGE = 'quorate: not every member can read such a change yet'

const REFUSALS: { readonly [K in ChangeRefusal]: readonly [Code, string] } = {
  'not-enabled': [Code.FAILED_PRECONDITION, UNREADABLE_CHANGE],
  busy: [Code.UNAVAILABLE, 'etcdserver: request timed out'],
  'not-found': [Code.NOT_FOUND, 'etcdserver: member not found'],
  'address-taken': [Code.FAILED_PRECONDITION, 'etcdserver: Peer URLs already exists'],
  'joined-before': [Code.FAILED_PRECONDITION, 'quorate: the member has joined before'],
  'wrong-token': [Code.FAILED_PRECONDITION, 'quorate: this is not the join token of the member'],
  'token-expired': [Code.FAILED_PRECONDITION, 'quorate: the join token has expired'],
  'not-a-learner': [Code.FAILED_PRECONDITION, 'etcdserver: can only promote a learner member'],
  'too-many-learners': [
    Code.FAILED_PRECONDITION,
    'etcdserver: too many learner members in cluster',
  ],
  behind: [
    Code.FAILED_PRECONDITION,
    'etcdserver: can only promote a learner member which is in sync with leader',
  ],
  'no-quorum': [
    Code.FAILED_PRECONDITION,
    'etcdserver: re-configuration failed due to not enough started members',
  ],
  'too-long': [Code.INVALID_ARGUMENT, 'quorate: names and URLs of all members are too long'],
}

/** Limit for calls without a deadline (ms). */
const CHANGE_MS_MAX = 30_000
/** Pause before a change is repeated that no leader has taken up (ms). */
const PAUSE_MS = 50

export function memberChangeRoutes(parts: Parts): Route[] {
  const { headers, ids } = parts
  const idOf = (member: string): NodeId => {
    const id = ids.nameOf(member)
    if (id === null) throw new RpcError(Code.NOT_FOUND, 'etcdserver: member not found')
    return id
  }
  const all = () => ({ header: headers.of(0), members: parts.members() })
  return [
    changing(parts, {
      method: etcdCluster.memberAdd,
      changeOf: ({ peerURLs, isLearner }) => {
        requirePeerUrls(peerURLs)
        const promotes = !isLearner
        return { type: 'Add', name: '', peerUrls: peerURLs, promotes, replaces: null }
      },
      answer: (id) => {
        const member = parts.members().find(({ ID }) => ID === ids.memberOf(id))
        return { ...all(), member }
      },
    }),
    changing(parts, {
      method: etcdCluster.memberRemove,
      changeOf: ({ ID }) => ({ type: 'Remove', id: idOf(ID) }),
      answer: all,
    }),
    changing(parts, {
      method: etcdCluster.memberUpdate,
      changeOf: ({ ID, peerURLs }) => {
        requirePeerUrls(peerURLs)
        return { type: 'Readdress', id: idOf(ID), peerUrls: peerURLs }
      },
      answer: all,
    }),
    changing(parts, {
      method: etcdCluster.memberPromote,
      changeOf: ({ ID }) => ({ type: 'Promote', id: idOf(ID) }),
      answer: all,
    }),
  ]
}

interface Changing<Req, Res> {
  readonly method: UnaryMethod<Req, Res>
  /** Throws RpcError. */
  readonly changeOf: (request: Req) => MemberChange
  readonly answer: (id: NodeId) => Res
}

/** Carries out the change if this node leads, else passes the call on to the leader. */
function changing<Req, Res>(parts: Parts, { method, changeOf, answer }: Changing<Req, Res>): Route {
  const { changes } = parts
  const once = async (request: Req, call: CallContext, timeoutMs: number): Promise<Res> => {
    // Only the leader knows for certain who is a member now.
    if (!changes.isLeader()) {
      if (changes.passOn === null) throw noLeader()
      return await changes.passOn(method, request, call, timeoutMs)
    }
    const outcome = await changes.change(changeOf(request), timeoutMs)
    if (outcome.type === 'Changed') return answer(outcome.id)
    throw outcome.type === 'NotLeader' ? noLeader() : changeError(outcome)
  }
  return unary(method, async (request, context) => {
    const until = performance.now() + Math.min(context.remainingMs(), CHANGE_MS_MAX)
    for (;;)
      try {
        return await once(request, context, until - performance.now())
      } catch (error) {
        const isLate = performance.now() + PAUSE_MS >= until
        if (isLate || changes.passOn === null || !isUntouched(error)) throw error
        await sleep(PAUSE_MS)
      }
  })
}

/** Whether no leader has taken the change up, as for a moment after the leader was removed. */
function isUntouched(error: unknown): boolean {
  if (!(error instanceof RpcError)) return false
  return error.undelivered !== undefined || error.message === noLeader().message
}

/** Returns the error for a change that was not made here, or perhaps not. */
export function changeError(
  outcome: Exclude<ChangeOutcome, { readonly type: 'Changed' | 'NotLeader' }>,
): RpcError {
  switch (outcome.type) {
    case 'Refused': {
      const [code, text] = REFUSALS[outcome.refusal]
      return new RpcError(code, text)
    }
    case 'Indeterminate':
      return new RpcError(
        Code.UNAVAILABLE,
        'etcdserver: request timed out, possibly due to previous leader failure',
      )
    case 'Unsupported':
      return new RpcError(
        Code.UNIMPLEMENTED,
        'quorate: over PBFT the replicas sign each change: use quorate member add, remove or replace with --cluster-file',
      )
  }
}

export function requirePeerUrls(urls: readonly string[]): void {
  if (urls.length === 0 || !urls.every(isPeerUrl))
    throw new RpcError(Code.INVALID_ARGUMENT, 'etcdserver: given member URLs are invalid')
}

/** Whether it is a URL as etcd accepts it: a scheme, and a host with a port or a socket's path. */
function isPeerUrl(text: string): boolean {
  return /^(https?|unixs?):\/\/[^/]+:[0-9]+$/.test(text) || /^unixs?:\/\/\/./.test(text)
}
