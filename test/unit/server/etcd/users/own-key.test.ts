/** A PBFT node gives its clients the rights of the key with which it signs, and no others. */

import { expect, test } from 'vitest'
import { Consistency } from '../../../../../src/gen/quorate/v1/quorate.js'
import { encodeCall } from '../../../../../src/machine/auth/caller.js'
import { decodeCommand } from '../../../../../src/machine/kv/commands.js'
import { KvMachine } from '../../../../../src/machine/kv/kv-machine.js'
import { quorate } from '../../../../../src/rpc/services.js'
import { unary } from '../../../../../src/rpc/types.js'
import { withAdmission } from '../../../../../src/server/admission.js'
import { notServing } from '../../../../../src/server/etcd/errors.js'
import { Identity } from '../../../../../src/server/etcd/users/identity.js'
import { SimpleTokens } from '../../../../../src/server/etcd/users/simple-tokens.js'
import { quorateRoutes } from '../../../../../src/server/quorate-service.js'
import { nodeOf, type ServedParts } from '../../../../support/fake-node.js'
import { answer, auth, FEATURES, READ } from '../../../machine/auth/helpers.js'
import { command, range } from '../../../machine/helpers.js'
import { refusal } from '../member.js'

const [ROOT, OWN] = [1, 2].map((byte) => new Uint8Array(32).fill(byte)) as [Uint8Array, Uint8Array]
const hex = (key: Uint8Array) => Buffer.from(key).toString('hex')
/** Credentials of the client have no effect. */
const CALL = { metadata: () => 'AbCdEfGhIjKlMnOp.3', certificate: null }

function setup({ caughtUp = () => true } = {}) {
  const machine = new KvMachine()
  const noPassword = { options: { noPassword: true }, hashedPassword: '' }
  const steps = [
    auth.userAdd(hex(ROOT), noPassword),
    auth.grantRole(hex(ROOT), 'root'),
    auth.userAdd(hex(OWN), noPassword),
    auth.roleAdd('some'),
    auth.grant('some', READ, 'r'),
    auth.grantRole(hex(OWN), 'some'),
    auth.enable(),
  ]
  for (const [index, step] of steps.entries()) {
    const context = { index: index + 1, time: 1, features: FEATURES, principal: ROOT }
    expect(answer(step, machine.apply(step, context))).toBe('ok')
  }
  const identity = new Identity({
    machine,
    backend: { read: async () => ({ type: 'Unsupported' }), caughtUp, commandTimeoutMs: 1 },
    tokens: new SimpleTokens({ now: () => 0, caughtUp: () => true }),
    appliedIndex: () => 0,
    certificatesNameUsers: true,
    ownKey: OWN,
  })
  return { machine, identity }
}

test('watches and maintenance have the rights of the key', async () => {
  const { identity } = setup()
  expect(identity.refusesWatch(CALL, { key: 'r', end: '' })).toBeNull()
  expect(identity.refusesWatch(CALL, { key: 'r', end: null })).toMatchObject({ code: 7 })
  expect(await refusal(identity.admitRoot(CALL))).toBe('7 etcdserver: permission denied')
  expect(identity.untilKnown(CALL)).toBeNull()
})

test('a replica denies nothing while it replays its log, so that the caller retries', async () => {
  let isReplayed = false
  const { identity } = setup({ caughtUp: () => isReplayed })
  const read = (key: string) => identity.admit(CALL, decodeCommand(command.range(range({ key }))))
  expect(await refusal(read('r'))).toBe('null')
  await expect(read('other')).rejects.toEqual(notServing())
  await expect(identity.admitRoot(CALL)).rejects.toEqual(notServing())
  isReplayed = true
  expect(await refusal(read('other'))).toBe('7 etcdserver: permission denied')
})

test('whoever owns the disk may do what this node does alone, such as a backup', async () => {
  const { identity } = setup()
  const token = identity.ownersToken()
  const call = { metadata: () => token, certificate: null }
  expect(await refusal(identity.admitRoot(call))).toBe('null')
  expect(identity.refusesWatch(call, { key: 'r', end: null })).toMatchObject({ code: 7 })
})

test('methods without a signature are rejected while users are on', async () => {
  const calls: string[] = []
  const routes = [quorate.status, quorate.transferLeadership].map((method) =>
    unary(method, () => {
      calls.push(method.path.split('/').at(-1) ?? '')
      return {} as never
    }),
  )
  for (const isOn of [false, true])
    for (const { handler } of withAdmission(routes, { needsSignature: () => isOn }))
      await refusal(Promise.resolve().then(() => handler({} as never, CALL as never)) as never)
  expect(calls).toEqual(['Status', 'TransferLeadership', 'Status'])
})

test('a query that nobody signed is rejected while users are on, also if it names a caller', async () => {
  const { machine } = setup()
  const replica: Partial<ServedParts> = {
    catchingUp: () => null,
    appliedIndex: () => 9,
    query: (bytes) => machine.query(bytes),
  }
  const read = command.range(range({ key: 'r' }))
  const forged = encodeCall({ type: 'Cluster', revision: 9 }, read)
  const routes = withAdmission(quorateRoutes(nodeOf(replica)), {
    needsSignature: () => machine.auth.enabled,
  })
  const route = routes.find(({ method }) => method.path === quorate.query.path)
  if (route?.kind !== 'unary') throw new Error('no such route')
  const { handler } = route
  const ask = async (query: Uint8Array) =>
    handler({ query, consistency: Consistency.STALE }, { ...CALL, peer: '10.0.0.2:1' } as never)
  for (const query of [read, forged])
    expect(await refusal(ask(query))).toBe('7 etcdserver: permission denied')
})

test('commands are sent as they are, since the signature names their user', () => {
  const { machine, identity } = setup()
  const read = command.range(range({ key: 'r' }))
  expect(identity.withCaller(CALL, read)).toBe(read)
  expect(answer(read, machine.query(read, { principal: OWN }))).toMatchObject({ count: 0 })
  expect(answer(read, machine.query(read))).toBe('3 etcdserver: user name is empty')
  const forged = encodeCall({ type: 'Cluster', revision: 1 }, read)
  expect(() => identity.withCaller(CALL, forged)).toThrow('cannot name its own caller')
})
