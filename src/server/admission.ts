/**
 * Admission control. Applies the rules of methods.ts before a handler runs, in this order: the
 * member serves, has a leader, is a voter, and permits the caller. Rejections and changes are
 * audited.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { assert, present } from '../base/assert.js'
import { RangeRequest } from '../gen/etcd/api/etcdserverpb/rpc.js'
import { AUTH_ERRORS } from '../machine/auth/errors.js'
import { etcdAuth } from '../rpc/etcd-services.js'
import { CHALLENGE, SIGNATURE } from '../rpc/signed-call.js'
import { Code, isGoClient, RpcError } from '../rpc/status.js'
import type {
  CallContext,
  Codec,
  Route,
  StreamHandler,
  UnaryHandler,
  UnaryMethod,
} from '../rpc/types.js'
import type { CallVerifier } from './call-verifier.js'
import { authError, notServing } from './etcd/errors.js'
import {
  LEADERLESS_TIMEOUTS_MAX,
  LeaderStreams,
  noLeader,
  openLater,
  wrapStream,
} from './etcd/streams.js'
import type { Identity } from './etcd/users/identity.js'
import { endOnAccessChange } from './etcd/users/stream-access.js'
import { type AuditTrail, addressOf, auditSubjectOf, isRefusal } from './etcd/users/trail.js'
import { HTTP_RULES, type HttpPath, type MethodRules, RULES } from './methods.js'

/**
 * The pause before rejecting a request for lack of a leader. A client with one endpoint retries 100
 * times, so its retries then last longer than a request would wait for a leader.
 */
const PAUSE_MS = 50

export interface MemberView {
  leaderKnown(): boolean
  readonly electionTimeoutMs: number
  /** For how long this member has been unable to order requests, or 0. If absent, always 0. */
  leaderlessMs?(): number
  /** Returns why the member serves no requests, or null. If absent, the member always serves. */
  unavailable?(): string | null
  /** Whether the member has seen a leader and caught up since startup. If absent, true. */
  hasStarted?(): boolean
  /** Returns why a newly joined member is not ready yet, or null. If absent, it is not joining. */
  joining?(): string | null
  /** Whether the member is a learner. If absent, it is a voter. */
  isLearner?(): boolean
}

/** What admission control consults. The checks that need an absent field are skipped. */
export interface AdmissionParts {
  /** The member's state. Only etcd's API has admission rules that depend on it. */
  readonly member?: MemberView | undefined
  readonly identity?: Identity | undefined
  /** For PBFT, where a signature identifies the user: returns whether authentication is enabled. */
  readonly needsSignature?: (() => boolean) | undefined
  /** Verifies signed unary calls, which can satisfy a rule that needs a user or root. */
  readonly signedCalls?: CallVerifier | undefined
  readonly trail?: AuditTrail | undefined
}

interface MethodAdmission extends AdmissionParts {
  readonly path: string
  readonly rules: MethodRules
  readonly codec?: Codec<unknown> | undefined
}

export function withAdmission(routes: readonly Route[], gate: AdmissionParts): Route[] {
  const { member, identity, needsSignature, signedCalls, trail } = gate
  const streams =
    member === undefined ? null : new LeaderStreams(member, () => leaderlessError(member))
  return routes.map((route): Route => {
    const { path } = route.method
    const rules = RULES.get(path)
    assert(rules !== undefined, `${path} has no rules`)
    const codec = route.kind === 'unary' ? route.method.request : undefined
    const door = { member, identity, needsSignature, signedCalls, trail, path, rules, codec }
    return route.kind === 'unary'
      ? { ...route, handler: admitCall(door, route.handler) }
      : { ...route, handler: admitStream(door, route.handler, streams) }
  })
}

/** Applies a method's admission rules to `step`, which runs instead of the method's handler. */
export function withCallAdmission<Req>(
  { path }: UnaryMethod<Req, unknown>,
  gate: AdmissionParts,
  step: UnaryHandler<Req, unknown>,
): typeof step {
  return admitCall({ ...gate, path, rules: present(RULES.get(path)) }, step)
}

/** Rejects with RpcError unless the caller may use the HTTP route. */
export async function admitHttp(
  gate: AdmissionParts,
  path: HttpPath,
  context: CallContext,
): Promise<void> {
  const door: MethodAdmission = { ...gate, path, rules: HTTP_RULES[path] }
  const { identity, rules } = door
  try {
    requireServed(door, null)
    await allow(door, context)
    // Require an existing user. A handler that only hides keys would show other data to anybody.
    if (rules.needs === 'rights' && identity?.enabled === true && identity.nameOf(context) === '')
      throw authError(AUTH_ERRORS[identity.callerOf(context) === null ? 'userEmpty' : 'denied'])
  } catch (error) {
    report(door, error, context)
    throw error
  }
}

function admitCall<Req>(
  door: MethodAdmission,
  handler: UnaryHandler<Req, unknown>,
): typeof handler {
  const { rules, identity, trail, path: method } = door
  const inSteps: typeof handler = async (request, context) => {
    try {
      if (shouldFailOver(door, request, context)) {
        await sleep(PAUSE_MS)
        if ((door.member?.leaderlessMs?.() ?? 0) > 0) throw notServing(noLeader().message)
      }
      requireServed(door, request)
      const allowed = allow(door, context, request)
      if (allowed !== null) await allowed
      if (rules.isChange !== true) return await handler(request, context)
      // Identify the user first, because the change may invalidate the caller's own token.
      const before = identity?.nameOf(context) ?? ''
      const response = await handler(request, context)
      const user = identity?.admittedAs(context) ?? before
      trail?.changed({
        user,
        address: addressOf(context),
        method,
        subject: auditSubjectOf(request),
      })
      return response
    } catch (error) {
      report(door, error, context)
      throw error
    }
  }
  return (request, context) => {
    requireMember(door, context)
    if (rules.isChange === true || hasUsers(door) || shouldFailOver(door, request, context))
      return inSteps(request, context)
    // Fast path: most calls need no extra promise.
    requireServed(door, request)
    return handler(request, context)
  }
}

function admitStream(
  door: MethodAdmission,
  handler: StreamHandler<unknown, unknown>,
  streams: LeaderStreams | null,
): typeof handler {
  return (own, context) => {
    // Check at each rejection whether to audit it: authentication may be enabled mid-stream.
    const refused = (error: RpcError): void => {
      if (hasUsers(door)) report(door, error, context)
    }
    const fail = (error: RpcError): void => {
      refused(error)
      own.fail(error)
    }
    try {
      requireMember(door, context)
      requireServed(door, null)
    } catch (error) {
      if (!(error instanceof RpcError)) throw error
      return fail(error)
    }
    const needsLeader = door.rules.outlastsLeader !== true && asksForLeader(context)
    const closing = streams !== null && needsLeader ? streams.watch(own) : {}
    const stream = wrapStream(
      own,
      door.trail === undefined ? closing : { fail, refused, ...closing },
    )
    const open = (opened: typeof stream): void => {
      const access = door.rules.sendsChanges === true ? door.identity?.accessOf(context) : null
      handler(access == null ? opened : endOnAccessChange(opened, access), context)
    }
    const allowed = allow(door, context)
    if (allowed === null) open(stream)
    else openLater(stream, allowed, open)
  }
}

/** Throws RpcError if the member is not serving, or if the call requires a leader and there is none. */
function requireMember({ member }: MethodAdmission, context: CallContext): void {
  if (member === undefined) return
  const why = member.unavailable?.() ?? null
  if (why !== null) throw notServing(why)
  if (!member.leaderKnown() && asksForLeader(context)) throw leaderlessError(member)
}

/**
 * During startup the error is never "no leader", on which etcd's clients end a watch. Otherwise:
 * 1. Two of three members run. The third restarts, but cannot connect to them.
 * 2. A client with all three endpoints asks it for a watch.
 * 3. The client would end the watch instead of trying another member.
 */
function leaderlessError(member: MemberView): RpcError {
  return member.hasStarted?.() === false ? notServing(member.joining?.() ?? undefined) : noLeader()
}

function asksForLeader(context: CallContext): boolean {
  return context.metadata('hasleader') === 'true'
}

/**
 * Whether to reject a call because there has been no leader for longer than an election takes. Only
 * etcd's Go clients are rejected, because they fail over automatically. Others would surface the
 * error, so they wait for a leader.
 */
function shouldFailOver(
  { member, rules }: MethodAdmission,
  request: unknown,
  context: CallContext,
): boolean {
  if (member?.leaderlessMs === undefined || rules.isOwn === true) return false
  if (member.leaderlessMs() < LEADERLESS_TIMEOUTS_MAX * member.electionTimeoutMs) return false
  return isGoClient(context.metadata('user-agent')) && !isSerializable(rules, request)
}

/**
 * Throws RpcError at a learner, and until a new cluster has its first users. A joining member still
 * serves logins, watches and what an operator needs. `request` is null for a stream.
 */
function requireServed({ member, identity, rules }: MethodAdmission, request: unknown): void {
  const joining = request === null || rules.needs !== 'rights' ? null : member?.joining?.()
  if (joining && !isSerializable(rules, request)) throw notServing(joining)
  if (member?.isLearner?.() === true && rules.atLearner !== true && !isSerializable(rules, request))
    throw new RpcError(Code.FAILED_PRECONDITION, 'etcdserver: rpc not supported for learner')
  if (identity?.serves === false && rules.needs !== 'nothing') throw notServing()
}

function isSerializable({ maySerialize }: MethodRules, request: unknown): boolean {
  if (maySerialize !== true || !(request instanceof Uint8Array)) return false
  try {
    return RangeRequest.decode(request).serializable
  } catch {
    return false
  }
}

function hasUsers({ identity, needsSignature }: MethodAdmission): boolean {
  return identity?.enabled ?? needsSignature?.() ?? false
}

/**
 * Authorizes the caller. Returns null if no check is needed, or else a promise that rejects with
 * RpcError if the caller is denied.
 */
function allow(
  door: MethodAdmission,
  context: CallContext,
  request?: unknown,
): Promise<void> | null {
  const { identity, rules } = door
  if (rules.needs === 'nothing' || !hasUsers(door)) return null
  if (identity === undefined)
    return rules.isSigned === true ? null : allowSigned(door, context, request)
  const known = identity.untilKnown(context)
  return rules.needs === 'rights' && known === null
    ? null
    : allowLater(identity, rules, context, known)
}

async function allowSigned(
  { signedCalls, codec, path, rules: { needs, role } }: MethodAdmission,
  context: CallContext,
  request: unknown,
): Promise<void> {
  const header = context.metadata(SIGNATURE)
  if (!header || !signedCalls || !codec || (needs !== 'user' && needs !== 'root'))
    throw authError(AUTH_ERRORS.denied)
  signedCalls.admit(header, path, codec.encode(request), role ?? needs)
}

async function allowLater(
  identity: Identity,
  { needs, isChange }: MethodRules,
  context: CallContext,
  known: Promise<unknown> | null,
): Promise<void> {
  await known
  if (needs === 'root' && isChange === true) await identity.confirmToken(context)
  if (needs === 'root') await identity.admitRoot(context)
  else if (needs === 'user' && identity.callerOf(context) === null)
    throw authError(AUTH_ERRORS.userEmpty)
}

/**
 * Audits a rejected request. It logs no names from the request, because a wrong name may be a
 * password that was typed into the wrong field.
 */
function report(door: MethodAdmission, error: unknown, context: CallContext): void {
  const { identity, trail, path: method } = door
  if (trail === undefined || !(error instanceof RpcError) || CHALLENGE in error.trailers) return
  const user = identity?.nameOf(context) ?? ''
  if (!isRefusal(error, user !== '' || !hasUsers(door))) return
  const isLogin = method === etcdAuth.authenticate.path
  trail.refused({ user, address: addressOf(context), method, reason: error.message }, isLogin)
}
