import { expect, test } from 'vitest'
import type { ServerStream } from '../../../../../src/rpc/types.js'
import {
  endOnAccessChange,
  StreamAccess,
} from '../../../../../src/server/etcd/users/stream-access.js'
import { auth, enabled, HASH, READ, WRITE } from '../../../machine/auth/helpers.js'

const [GRANT, REVOKE] = [auth.grant('some', READ, 'a'), auth.revoke('some', 'a')]

/** A stream of this user. `log` has the messages that were passed on, and the error code. */
function open(name: string | null, { machine, root } = enabled()) {
  const log: unknown[] = []
  let receive: (message: string) => void = () => {}
  const own: Partial<ServerStream<string, string>> = {
    write: (message) => log.push(message) > 0,
    fail: ({ code }) => log.push(code),
    onMessage: (callback) => {
      receive = callback
    },
  }
  const access = new StreamAccess(machine.auth, name)
  const stream = endOnAccessChange(own as ServerStream<string, string>, access)
  stream.onMessage((message) => log.push(message))
  return { root, log, stream, receive }
}

test.each([
  ['a grant', [GRANT], 'event'],
  ['the grant of the role `root`', [auth.grantRole('ann', 'root')], 'event'],
  ['a new password', [auth.password('ann', HASH.replace(/a$/, 'b'))], 14],
  ['the deletion of the user', [auth.userDelete('ann')], 14],
  ['a change of another user', [auth.userAdd('bob'), auth.grantRole('bob', 'some')], 'event'],
  ['a change that was undone', [GRANT, REVOKE], 'event'],
  ['`auth disable`', [GRANT, auth.disable()], 'event'],
])('a response after %s', (_, changes, expected) => {
  const { root, log, stream } = open('ann')
  root(...changes)
  stream.write('event')
  expect(log).toEqual([expected])
})

test.each([
  ['a permission', [GRANT], [REVOKE], 14],
  ['the role `root`', [auth.grantRole('ann', 'root')], [auth.revokeRole('ann', 'root')], 14],
  [
    'the end of a range',
    [auth.grant('some', READ, 'a', 'c')],
    [auth.revoke('some', 'a', 'c'), auth.grant('some', READ, 'a', 'b')],
    14,
  ],
  ['a permission to write', [auth.grant('some', WRITE, 'a')], [REVOKE], 'event'],
])('a response after the loss of %s that a request could use', (_, gains, losses, expected) => {
  const { root, log, stream, receive } = open('ann')
  root(...gains)
  receive('create')
  root(...losses)
  stream.write('event')
  expect(log).toEqual(['create', expected])
})

test('a stream that served a request without authentication ends when it is enabled again', () => {
  const { root, log, stream, receive } = open('ann')
  root(auth.disable())
  receive('create')
  root(auth.enable())
  stream.write('event')
  expect(log).toEqual(['create', 14])
})

test('a stream without a user ends with any change', () => {
  const { root, log, stream } = open(null)
  stream.write('rejection')
  root(auth.userAdd('bob'))
  stream.write('event')
  expect(log).toEqual(['rejection', 14])
})
