/** Commands of `quorate.v1` while users are enabled. */

import { expect, test } from 'vitest'
import { Client } from '../../../src/client/client.js'
import type { Request } from '../../../src/consensus/contract.js'
import { encodeFeatures } from '../../../src/consensus/features.js'
import { encodeAnswer, encodeOk } from '../../../src/machine/answers.js'
import { encodeCall } from '../../../src/machine/auth/caller.js'
import { quorate } from '../../../src/rpc/services.js'
import { withAdmission } from '../../../src/server/admission.js'
import { ownCommand } from '../../../src/server/etcd/users/identity.js'
import { quorateRoutes } from '../../../src/server/quorate-service.js'
import { nodeOf, type ServedParts } from '../../support/fake-node.js'
import { answer, auth } from '../machine/auth/helpers.js'
import { command, put, range } from '../machine/helpers.js'
import { refusal } from './etcd/member.js'
import { callsOf } from './etcd/users/calls.js'
import { dialer } from './etcd/users/dialer.js'

/** `answerOf` converts the machine's result to what a client of `quorate.v1` gets. */
function setup(
  answerOf: (request: Request, result: Uint8Array) => Uint8Array = (_, result) => result,
) {
  const calls = callsOf()
  const { member, identity } = calls
  const replica: Partial<ServedParts> = {
    commandBytesMax: 1_000_000,
    commandTimeoutMs: 1_000,
    unavailable: () => null,
    catchingUp: () => null,
    cannotEnable: () => null,
    clientEndpointOf: () => '',
    submit: (request, _, done) => {
      const result = request.session === 0 ? request.command : member.apply(request.command)
      done({ type: 'Answer', bytes: answerOf(request, result) })
    },
    read: (_, done) => done({ type: 'Ready' }),
    query: (query) => member.kv.query(query),
    appliedIndex: () => 1,
  }
  const routes = withAdmission(quorateRoutes(nodeOf(replica), identity), { identity })
  member.routes.push(...routes)
  const commandOf = (bytes: Uint8Array, session = 1) => ({
    command: { session, seq: 1, ackedThrough: 0, command: bytes, timeoutMs: 0 },
  })
  return {
    ...calls,
    submit: async (bytes: Uint8Array, proof: object) =>
      answer(bytes, (await calls.call(quorate.submitCommand, commandOf(bytes), proof)).answer),
    open: (bytes: Uint8Array, proof: object) =>
      refusal(calls.call(quorate.submitCommand, commandOf(bytes, 0), proof)),
    stream: async (bytes: Uint8Array, proof: object) => {
      const { command: one } = commandOf(bytes)
      const message = { listen: [], commands: [one] }
      const [first] = await calls.stream(quorate.submitCommands, [message], proof)
      const outcome = typeof first === 'string' ? undefined : first?.results[0]?.outcome
      return outcome?.$case === 'answer' ? answer(bytes, outcome.value) : outcome?.value
    },
    query: async (bytes: Uint8Array, consistency: 0 | 1, proof: object) =>
      answer(bytes, (await calls.call(quorate.query, { query: bytes, consistency }, proof)).answer),
  }
}

const DENIED = '7 etcdserver: permission denied'
const NO_USER = '3 etcdserver: user name is empty'

test('commands and queries have the rights of their client', async () => {
  const { enable, login, submit, stream, query } = setup()
  await enable()
  const ann = { token: await login('ann') }
  const [own, other] = ['a', 'b'].map((key) => command.put(put({ key }))) as [
    Uint8Array,
    Uint8Array,
  ]
  for (const send of [submit, stream]) {
    expect(await send(own, ann)).toMatchObject({ prevKv: undefined })
    expect(await send(other, ann)).toBe(DENIED)
  }
  expect(await refusal(submit(own, {}))).toBe(NO_USER)
  expect(await stream(own, {})).toEqual({ reason: NO_USER.slice(2) })
  for (const consistency of [0, 1] as const) {
    expect(await query(command.range(range({ key: 'a' })), consistency, ann)).toMatchObject({})
    expect(await query(command.range(range({ key: 'b' })), consistency, ann)).toBe(DENIED)
    expect(await refusal(query(command.range(range({ key: 'a' })), consistency, {}))).toBe(NO_USER)
  }
})

test('a client cannot name its own caller, whether users are on or not', async () => {
  const { enable, login, submit, stream, query } = setup()
  const forged = encodeCall({ type: 'Cluster', revision: 99 }, auth.disable())
  const why = 'quorate: a command cannot name its own caller'
  for (const isOn of [false, true]) {
    if (isOn) await enable()
    const proof = isOn ? { token: await login('ann') } : {}
    expect(await refusal(submit(forged, proof))).toBe(`3 ${why}`)
    expect(await refusal(query(forged, 0, proof))).toBe(`3 ${why}`)
    expect(await stream(forged, proof)).toEqual({ reason: why })
  }
})

test('a program that embeds a node has all rights, whomever the bytes of a command name', async () => {
  const { enable, member } = setup()
  await enable()
  const own = command.put(put({ key: 'b' }))
  const run = (bytes: Uint8Array) => answer(own, member.apply(ownCommand(bytes, member.kv.auth)))
  expect(run(own)).toMatchObject({ prevKv: undefined })
  const forged = encodeCall({ type: 'User', name: 'ann', revision: 99 }, own)
  expect(run(forged)).toBe('12 quorate: unknown command')
})

test('a Client logs in, also if users are turned on while it works', async () => {
  const calls = setup(({ session }, result) =>
    session === 0 ? encodeAnswer({ type: 'SessionOpened', session: 1 }) : encodeOk(result),
  )
  const user = { name: 'ann', password: 'ann-password' }
  const client = new Client({ endpoints: ['h:1'], dial: dialer(calls), user })
  await client.put('b', '1')
  await calls.enable()
  await client.put('a', '1')
  expect((await client.get('a'))?.version).toBe(1)
  const denied = { kind: 'NotPermitted', message: 'etcdserver: permission denied' }
  await expect(client.put('b', '2')).rejects.toMatchObject(denied)
  client.close()
})

test('features are enabled by root', async () => {
  const { enable, login, open } = setup()
  await enable()
  const features = encodeFeatures(['users'])
  expect(await open(features, { token: await login('ann') })).toBe(DENIED)
  expect(await open(features, {})).toBe(NO_USER)
  // A request that opens a session.
  expect(await open(new Uint8Array(0), {})).toBe(NO_USER)
})
