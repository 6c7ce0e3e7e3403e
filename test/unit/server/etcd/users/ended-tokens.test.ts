/** Tokens that a change of users has ended. Each change ends all JSON Web Tokens. */
import { generateKeyPairSync } from 'node:crypto'
import { expect, test } from 'vitest'
import { SUPPORTED_FEATURES } from '../../../../../src/consensus/features.js'
import { decodeCommand } from '../../../../../src/machine/kv/commands.js'
import { type CallerCredentials, Identity } from '../../../../../src/server/etcd/users/identity.js'
import { Jwts } from '../../../../../src/server/etcd/users/jwts.js'
import {
  digestOf,
  newSecret,
  SimpleTokens,
} from '../../../../../src/server/etcd/users/simple-tokens.js'
import { answer, auth, enabled } from '../../../machine/auth/helpers.js'
import { command, put } from '../../../machine/helpers.js'
import { refusal } from '../member.js'

const OK = 'null'
const OLD = '3 etcdserver: revision of auth store is old'
const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })

function setup() {
  const { machine, root } = enabled()
  const config = { algorithm: 'ES256', signingKey: privateKey, verifyingKey: publicKey }
  const jwts = new Jwts({ ...config, ttlMs: 60_000 })
  /** What other members have ordered, and this one applies with its next linearizable read. */
  const behind: Uint8Array[] = []
  const read = async () => {
    root(...behind.splice(0))
    return { type: 'Ready' } as const
  }
  const identity = new Identity({
    machine,
    backend: { read, commandTimeoutMs: 1 },
    tokens: new SimpleTokens({ now: () => 0, caughtUp: () => true }),
    jwts,
    appliedIndex: () => 0,
    features: () => SUPPORTED_FEATURES,
    certificatesNameUsers: false,
  })
  const login = async (): Promise<CallerCredentials> => {
    const token = await jwts.sign({ name: 'root', revision: machine.auth.revision })
    await jwts.verify(token)
    return { metadata: (key) => (key === 'token' ? token : undefined), certificate: null }
  }
  return { machine, identity, login, root, behind }
}

test('a change of users ends the earlier tokens of root for every kind of request', async () => {
  const { identity, login, root } = setup()
  const later = async (ask: () => unknown) => refusal(Promise.resolve().then(ask))
  const requests: ((call: CallerCredentials) => unknown)[] = [
    (call) => identity.withCaller(call, command.put(put({ key: 'a' }))),
    (call) => identity.admit(call, decodeCommand(auth.userAdd('eve'))),
    (call) => identity.admit(call, decodeCommand(auth.disable())),
    (call) => identity.admitRoot(call),
    (call) => identity.requireRoot(call),
    (call) => identity.requireRead(call, { key: 'a', end: '' }),
  ]
  const old = await login()
  for (const ask of requests) expect(await later(() => ask(old))).toBe(OK)
  root(auth.password('root'))
  for (const ask of requests) expect(await later(() => ask(old))).toBe(OLD)
  const renewed = await login()
  for (const ask of requests) expect(await later(() => ask(renewed))).toBe(OK)
})

test('a command is checked again when it is applied, if users have changed in between', async () => {
  const { machine, identity, login, root } = setup()
  const [addUser, grant] = [auth.userAdd('eve'), auth.grantRole('eve', 'root')]
  const call = await login()
  const sent = [addUser, grant].map((one) => identity.withCaller(call, one)) as [
    Uint8Array,
    Uint8Array,
  ]
  const apply = (bytes: Uint8Array, command: Uint8Array) =>
    answer(command, machine.apply(bytes, { index: 1, time: 1, features: SUPPORTED_FEATURES }))
  expect(apply(sent[0], addUser)).toBe('ok')
  expect(apply(sent[1], grant)).toBe(OLD)
  // The revision of other callers is that of the member, which may be behind.
  root(grant)
  expect(machine.auth.user('eve')?.roles).toEqual(['root'])
})

test('a member that has not applied the change yet sends no snapshot for an ended token', async () => {
  const { identity, login, behind } = setup()
  const old = await login()
  behind.push(auth.password('root'))
  expect(await refusal(identity.admitRoot(old))).toBe(OLD)
})

test('a member that has not applied the change yet changes no users for an ended simple token', async () => {
  const tokens = new SimpleTokens({ now: () => 0, caughtUp: () => true })
  const secret = newSecret()
  tokens.loggedIn({ user: 'root', digest: digestOf(secret), index: 1 })
  let isPasswordChanged = false
  const read = async () => {
    if (isPasswordChanged) tokens.loggedOut('root')
    return { type: 'Ready' } as const
  }
  const identity = new Identity({
    machine: enabled().machine,
    backend: { read, commandTimeoutMs: 1 },
    tokens,
    appliedIndex: () => 1,
    features: () => SUPPORTED_FEATURES,
    certificatesNameUsers: false,
  })
  const call: CallerCredentials = {
    metadata: (key) => (key === 'token' ? `${secret}.1` : undefined),
    certificate: null,
  }
  const addUser = () => refusal(identity.admit(call, decodeCommand(auth.userAdd('eve'))))
  expect(await addUser()).toBe(OK)
  isPasswordChanged = true
  expect(await addUser()).toBe('16 etcdserver: invalid auth token')
})
