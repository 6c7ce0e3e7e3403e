/** Calls the methods of a member directly, without a port. */
import { createHash, type X509Certificate } from 'node:crypto'
import { expect } from 'vitest'
import {
  PutRequest,
  RangeRequest,
  RangeResponse,
  type WatchRequest,
  type WatchResponse,
} from '../../../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { etcdAuth, etcdKv, etcdWatch } from '../../../../../src/rpc/etcd-services.js'
import type {
  CallContext,
  ServerStream,
  StreamMethod,
  UnaryMethod,
} from '../../../../../src/rpc/types.js'
import type { Jwts } from '../../../../../src/server/etcd/users/jwts.js'
import type { Bcrypt } from '../../../../../src/server/etcd/users/passwords.js'
import { put, range, t } from '../../../machine/helpers.js'
import { Member, refusal } from '../member.js'

/** Makes hashes of bcrypt's form, quickly. `comparing` is awaited before each comparison. */
function quickBcrypt(comparing: () => Promise<unknown>): Bcrypt {
  const hashOf = (password: string) =>
    `$2b$10$${createHash('sha256').update(password).digest('hex').slice(0, 53)}`
  return {
    hash: async (password) => hashOf(password),
    compare: async (password, hash) => {
      await comparing()
      return hash === hashOf(password)
    },
  }
}

const passwordOf = (name: string) => `${name}-password`

export interface Proof {
  readonly token?: string
  readonly commonName?: string
  readonly isJson?: boolean
  readonly metadata?: Readonly<Record<string, string>>
}

export function contextOf({
  token,
  commonName,
  isJson = false,
  metadata: more = {},
}: Proof): CallContext {
  const subject = { CN: commonName }
  const metadata = new Map([
    ['token', token],
    ['grpcgateway-accept', isJson ? '*/*' : undefined],
    ...Object.entries(more),
  ])
  return {
    peer: '127.0.0.1:1',
    certificate:
      commonName === undefined
        ? null
        : ({ toLegacyObject: () => ({ subject }) } as unknown as X509Certificate),
    remainingMs: () => Number.POSITIVE_INFINITY,
    cancelled: false,
    onCancelled: () => {},
    metadata: (key) => metadata.get(key),
    yieldTurn: () => Promise.resolve(),
    setTrailer: () => {},
  }
}

export function callsOf(comparing = async (): Promise<unknown> => null, jwts?: Jwts) {
  const member = new Member(null, undefined, undefined, quickBcrypt(comparing), jwts)
  const routeOf = ({ path }: { readonly path: string }) =>
    member.routes.find(({ method }) => method.path === path)

  async function call<Req, Res>(
    method: UnaryMethod<Req, Res>,
    request: Req,
    proof: Proof = {},
  ): Promise<Res> {
    const route = routeOf(method)
    if (route?.kind !== 'unary') throw new Error(`no method ${method.path}`)
    return (await route.handler(request, contextOf(proof))) as Res
  }

  /** Sends messages to a new stream, and returns what was written in the next turns. */
  async function stream<Req, Res>(
    method: StreamMethod<Req, Res>,
    messages: readonly Req[],
    proof: Proof = {},
  ): Promise<(Res | string)[]> {
    const route = routeOf(method)
    if (route?.kind !== 'stream') throw new Error(`no method ${method.path}`)
    const written: (Res | string)[] = []
    let take: (message: unknown) => void = () => {}
    let close = (): void => {}
    const side: ServerStream<unknown, unknown> = {
      write: (message) => written.push(message as Res) > 0,
      queuedBytes: 0,
      onDrain: () => {},
      onMessage: (callback) => {
        take = callback
      },
      onEnd: () => {},
      onClose: (callback) => {
        close = () => callback(null)
      },
      pause: () => {},
      resume: () => {},
      end: () => {},
      fail: ({ code, message }) => written.push(`${code} ${message}`),
    }
    route.handler(side, contextOf(proof))
    for (const message of messages) take(message)
    for (let turns = 0; turns < 5; turns++) await new Promise((done) => setImmediate(done))
    close()
    return written
  }

  const login = async (name: string, password = passwordOf(name)): Promise<string> =>
    (await call(etcdAuth.authenticate, { name, password })).token
  const addUser = (name: string, proof?: Proof) => {
    const request = { name, password: passwordOf(name), options: undefined, hashedPassword: '' }
    return call(etcdAuth.userAdd, request, proof)
  }
  const { identity } = member
  if (identity === null) throw new Error('a member without users')
  return {
    member,
    identity,
    call,
    stream,
    login,
    addUser,
    put: (key: string, proof?: Proof) =>
      refusal(call(etcdKv.put, PutRequest.encode(put({ key, value: 'v' })).finish(), proof)),
    get: async (key: string, proof?: Proof) => {
      const request = RangeRequest.encode(range({ key })).finish()
      return RangeResponse.decode(await call(etcdKv.range, request, proof)).kvs.map((kv) =>
        t(kv.value),
      )
    },
    watch: async (key: string, rangeEnd: string, proof?: Proof) => {
      const message: WatchRequest = {
        requestUnion: {
          $case: 'createRequest',
          value: {
            key: Buffer.from(key),
            rangeEnd: Buffer.from(rangeEnd),
            startRevision: 0,
            progressNotify: false,
            filters: [],
            prevKv: false,
            watchId: 0,
            fragment: false,
          },
        },
      }
      const [first] = await stream(etcdWatch.watch, [message], proof)
      return first as WatchResponse | string | undefined
    },
    /** Users on: `root`, and `ann`, who may read and write `a`. */
    enable: async () => {
      await addUser('root')
      await addUser('ann')
      await call(etcdAuth.userGrantRole, { user: 'root', role: 'root' })
      await call(etcdAuth.roleAdd, { name: 'some' })
      const perm = { permType: 2, key: Buffer.from('a'), rangeEnd: new Uint8Array(0) } as const
      await call(etcdAuth.roleGrantPermission, { name: 'some', perm })
      await call(etcdAuth.userGrantRole, { user: 'ann', role: 'some' })
      await call(etcdAuth.authEnable, {})
      expect(member.kv.auth.enabled).toBe(true)
    },
  }
}
