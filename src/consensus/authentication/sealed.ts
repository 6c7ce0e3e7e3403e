/**
 * Signs what clients and replicas send each other: requests, replies, and the proof that a client
 * may receive replies. Each signature is valid only in its cluster and epoch, and for its own kind.
 */
import { EMPTY } from '../../base/bytes.js'
import { utf8Encode } from '../../base/utf8.js'
import { Writer } from '../../base/varint.js'
import { makeAuth, principalOf } from '../auth.js'
import type { Request } from '../contract.js'
import { writeText } from '../encoding.js'
import type { NodeId } from '../ids.js'
import { macOf } from './macs.js'
import { MANIFEST_REQUESTS_MAX, makeManifest } from './manifest.js'
import { isSameRealm, type SigningRealm, writeRealm } from './realm.js'
import type { RequestMacs } from './request-macs.js'
import { SEAL_LEAVES_MAX, seal } from './seals.js'
import type { Signer } from './suite.js'
import { encodeWarrantProof, type Warrant, warrantBytes } from './warrants.js'

const REQUEST_CONTEXT = utf8Encode('quorate-pbft-request-1')
const READ_CONTEXT = utf8Encode('quorate-pbft-unordered-read-1')
const REPLIES_CONTEXT = utf8Encode('quorate-pbft-replies-1')

/** A signing identity: a client's or replica's key, with its cluster and epoch. */
export interface SigningIdentity extends SigningRealm {
  readonly signer: Signer
  readonly macs?: RequestMacs
}

export interface RequestResult {
  readonly session: number
  readonly seq: number
  /** The requestDigest, so that the reply is not valid for another request. */
  readonly request: Uint8Array
  /** The state machine's response. */
  readonly answer: Uint8Array
  /** Present if the request is a read that was not ordered. `request` is its readDigest then. */
  readonly readEpoch?: number | undefined
}

/** Results that a replica signs. */
export interface Replies {
  readonly replica: NodeId
  /** The replica's view when it replied, from which clients find the primary. */
  readonly view: number
  readonly answers: readonly RequestResult[]
}

const HASHED = new Writer(4_096)

function hashedWriter(length: number): Writer {
  return length <= 2_048 ? HASHED.restart() : new Writer(256 + length)
}

/** Caches request digests, which are needed on arrival, in the batch and for the reply. */
const DIGESTS = new WeakMap<
  Request,
  { readonly realm: SigningRealm; readonly digest: Uint8Array }
>()

/** Returns a hash over everything that the client signs. */
export function requestDigest(realm: SigningRealm, request: Request): Uint8Array {
  const known = DIGESTS.get(request)
  if (known !== undefined && isSameRealm(known.realm, realm)) return known.digest
  const digest = digestOf(realm, principalOf(request.auth), request)
  DIGESTS.set(request, { realm, digest })
  return digest
}

function digestOf(realm: SigningRealm, principal: Uint8Array, request: Request): Uint8Array {
  const w = hashedWriter(request.command.length).chunk(REQUEST_CONTEXT)
  writeRealm(w, realm)
  w.raw(principal)
  w.varint(request.session).varint(request.seq).varint(request.ackedThrough)
  w.byte(request.readOnly === true ? 1 : 0).chunk(request.command)
  return realm.suite.digest(w.finish())
}

/**
 * Returns the digest that identifies a request in an unordered reply. It must differ from the
 * request's digest. Otherwise:
 * 1. A client submits an ordered read, and waits for f+1 replies.
 * 2. A faulty replica sends the request as an unordered read to a lagging replica.
 * 3. The faulty replica relays that stale reply, together with a matching one of its own.
 */
export function readDigest(
  { suite }: SigningRealm,
  request: Uint8Array,
  epoch: number,
): Uint8Array {
  return suite.digest(hashedWriter(0).chunk(READ_CONTEXT).varint(epoch).chunk(request).finish())
}

/** What signing adds to a request, and the digest that was computed for it. */
interface Proved {
  readonly digest: Uint8Array
  readonly proof: Uint8Array
  readonly manifest: Uint8Array
}

function withProof(
  voice: SigningIdentity,
  request: Request,
  { digest, proof, manifest }: Proved,
): Request {
  const { session, seq, ackedThrough, command, readOnly, enables } = request
  const asked = {
    session,
    seq,
    ackedThrough,
    command,
    auth: makeAuth(voice.signer.publicKey, proof),
  }
  const plain = readOnly === undefined ? { manifest, ...asked } : { manifest, readOnly, ...asked }
  const signed = enables === undefined ? plain : { ...plain, enables }
  DIGESTS.set(signed, { realm: voice, digest })
  return signed
}

/** Drops the cached digest of a finished request, because its batch may stay in memory for long. */
export function forgetDigest(request: Request): void {
  DIGESTS.delete(request)
}

/** Signs the requests with the client's key, with one signature per MANIFEST_REQUESTS_MAX. */
export function signRequests(voice: SigningIdentity, requests: readonly Request[]): Request[] {
  const { suite, signer } = voice
  return inPieces(requests, (some) => {
    const digests = some.map((request) => digestOf(voice, signer.publicKey, request))
    const manifest = makeManifest(suite, signer, digests)
    const macs = voice.macs?.areDue(some.length) === true ? voice.macs : undefined
    return some.map((request, place) => {
      const digest = digests[place] ?? EMPTY
      const vector = macs?.of(digest) ?? EMPTY
      const proof = new Writer(1 + vector.length).byte(place).raw(vector).finish()
      return withProof(voice, request, { digest, proof, manifest })
    })
  })
}

function inPieces<T>(all: readonly T[], sign: (some: readonly T[]) => Request[]): Request[] {
  const signed: Request[] = []
  for (let at = 0; at < all.length; at += MANIFEST_REQUESTS_MAX)
    signed.push(...sign(all.slice(at, at + MANIFEST_REQUESTS_MAX)))
  return signed
}

/** Signs a warrant, which lets the key `delegate` sign for this client in this session. */
export function signWarrant(
  voice: SigningIdentity,
  session: number,
  delegate: Uint8Array,
): Warrant {
  return { delegate, signature: voice.signer.sign(warrantBytes(voice, { session, delegate })) }
}

/** A client's request that a delegated key signs. */
export interface DelegatedRequest {
  readonly voice: SigningIdentity
  readonly request: Request
  readonly warrant: Warrant
}

/** Signs requests of several clients with the delegated key, one signature per manifest. */
export function signAsDelegate(
  { suite, signer }: Pick<SigningIdentity, 'suite' | 'signer'>,
  asked: readonly DelegatedRequest[],
): Request[] {
  return inPieces(asked, (some) => {
    const digests = some.map(({ voice, request }) =>
      digestOf(voice, voice.signer.publicKey, request),
    )
    const manifest = makeManifest(suite, signer, digests)
    return some.map(({ voice, request, warrant }, place) => {
      const digest = digests[place] ?? EMPTY
      return withProof(voice, request, {
        digest,
        proof: encodeWarrantProof(warrant, place),
        manifest,
      })
    })
  })
}

/** The approximate encoded size of a reply's session, seq, two lengths and request digest. */
const ANSWERED_BYTES = 56

export function repliesDigest(realm: SigningRealm, replies: Replies): Uint8Array {
  const { replica, view, answers } = replies
  let length = 0
  for (const { answer } of answers) length += ANSWERED_BYTES + answer.length
  const w = hashedWriter(length).chunk(REPLIES_CONTEXT)
  writeRealm(w, realm)
  writeText(w, replica)
  w.varint(view).varint(answers.length)
  for (const { session, seq, request, answer } of answers)
    w.varint(session).varint(seq).chunk(request).chunk(answer)
  return realm.suite.digest(w.finish())
}

/** Returns a MAC of the replies, for the one client that shares `key` with the replica. */
export function macReplies(realm: SigningRealm, key: Uint8Array, replies: Replies): Uint8Array {
  return macOf(realm.suite, key, repliesDigest(realm, replies))
}

/** True if the MAC was made for this client by the replica named in `replies`. */
export function verifyRepliesMac(
  voice: SigningIdentity,
  replies: Replies,
  mac: Uint8Array,
): boolean {
  return voice.macs?.isGood(mac, replies.replica, repliesDigest(voice, replies)) === true
}

/** Signs the replies in bulk. Each item gets a Merkle proof (seals.ts) that anybody can verify. */
export function signReplies(voice: SigningIdentity, all: readonly Replies[]): Uint8Array[] {
  const { suite, signer } = voice
  const seals: Uint8Array[] = []
  for (let at = 0; at < all.length; at += SEAL_LEAVES_MAX) {
    const leaves = all
      .slice(at, at + SEAL_LEAVES_MAX)
      .map((replies) => repliesDigest(voice, replies))
    seals.push(...seal(suite.digest, signer.sign, leaves))
  }
  return seals
}

export function subscriptionDigest(
  realm: SigningRealm,
  of: { readonly replica: NodeId; readonly principal: Uint8Array },
): Uint8Array {
  const w = new Writer(128)
  writeText(w, 'quorate-pbft-listen-1')
  writeRealm(w, realm)
  writeText(w, of.replica)
  w.chunk(of.principal)
  return realm.suite.digest(w.finish())
}

/** Signs a subscription that lets its holder receive this client's replies from one replica. */
export function signSubscription(voice: SigningIdentity, replica: NodeId): Uint8Array {
  const { suite, signer } = voice
  const leaf = subscriptionDigest(voice, { replica, principal: signer.publicKey })
  return makeAuth(signer.publicKey, seal(suite.digest, signer.sign, [leaf])[0] ?? leaf)
}
