import { expect, it } from 'vitest'
import { Code, messageFor, RpcError, WITH_NOT_EXECUTED } from '../../../src/rpc/status.js'

const GO = 'etcdctl grpc-go/1.71.1'

it.each([
  ['waiting for n2', GO, 'there is no connection available'],
  ['waiting for n2', 'grpc-node-js/1.14.7', 'waiting for n2'],
  ['waiting for n2', 'quorate/0.9.0', 'waiting for n2'],
  ['waiting for n2', undefined, 'waiting for n2'],
])('a request that was not executed because of "%s" is repeated by %s', (why, client, message) => {
  const error = new RpcError(Code.UNAVAILABLE, why, WITH_NOT_EXECUTED)
  expect(messageFor(error, client)).toBe(message)
})

it('no client repeats a request that may have been executed, or that every member rejects', () => {
  const unknown = new RpcError(Code.UNAVAILABLE, 'etcdserver: request timed out')
  expect(messageFor(unknown, GO)).toBe(unknown.message)
  const full = new RpcError(Code.RESOURCE_EXHAUSTED, 'full', WITH_NOT_EXECUTED)
  expect(messageFor(full, GO)).toBe(full.message)
})
