import { Command } from 'commander'
import { describe, expect, test } from 'vitest'
import { permissionLines } from '../../../src/cli/commands/role.js'
import { permissionRange, permissionType, userOf } from '../../../src/cli/parse/user.js'
import { addUsers } from '../../../src/cli/program/users.js'

const bytes = (text: string) => new Uint8Array(Buffer.from(text, 'latin1'))

describe('--user', () => {
  test.each([
    [{}, null],
    [{ user: 'ann' }, { name: 'ann', password: null }],
    [{ user: 'ann:a:b' }, { name: 'ann', password: 'a:b' }],
    [{ user: 'ann:' }, { name: 'ann', password: '' }],
    [
      { user: 'a:b', password: 'c' },
      { name: 'a:b', password: 'c' },
    ],
  ])('reads %o as %o', (flags, expected) => {
    expect(userOf(flags)).toEqual(expected)
  })

  test('needs a name', () => {
    expect(() => userOf({ user: ':x' })).toThrow('--user: expected NAME or NAME:PASSWORD')
    expect(() => userOf({ password: 'x' })).toThrow('--user is missing')
  })
})

describe('the range of a permission', () => {
  test.each([
    ['a', undefined, {}, 'a', ''],
    ['a', 'c', {}, 'a', 'c'],
    ['a', undefined, { prefix: true }, 'a', 'b'],
    ['a', undefined, { fromKey: true }, 'a', '\0'],
    ['', undefined, { prefix: true }, '\0', '\0'],
    ['', undefined, { fromKey: true }, '\0', '\0'],
  ])('from %j to %j with %o', (key, end, flags, from, to) => {
    expect(permissionRange(key, end, flags)).toEqual({ key: bytes(from), rangeEnd: bytes(to) })
  })

  test('has one end', () => {
    expect(() => permissionRange('a', 'b', { prefix: true })).toThrow('expected none with --prefix')
    expect(() => permissionRange('a', undefined, { prefix: true, fromKey: true })).toThrow('one of')
  })
})

test("user add distinguishes the caller's password from that of the new user", () => {
  const program = new Command()
  addUsers(program)
  const add = program.commands
    .find((one) => one.name() === 'user')
    ?.commands.find((one) => one.name() === 'add')
  add?.parseOptions(['--user', 'root', '--password', 'x', '--no-password', 'ann'])
  expect(add?.opts()).toMatchObject({ user: 'root', password: 'x', noPassword: true })
})

test('accepts the type of a permission in upper and lower case', () => {
  expect(['read', 'WRITE', 'ReadWrite'].map(permissionType)).toEqual([0, 1, 2])
  expect(() => permissionType('rw')).toThrow('expected read, write or readwrite, got "rw"')
})

test('prints permissions as etcdctl does', () => {
  const permissions = [
    { permType: 2, key: bytes('a'), rangeEnd: bytes('') },
    { permType: 0, key: bytes('b'), rangeEnd: bytes('c') },
    { permType: 1, key: bytes('d'), rangeEnd: bytes('\0') },
    { permType: 1, key: bytes('d'), rangeEnd: bytes('x') },
  ] as const
  expect(permissionLines(permissions)).toEqual([
    'KV Read:',
    '\ta',
    '\t[b, c) (prefix b)',
    'KV Write:',
    '\ta',
    '\t[d, <open ended>',
    '\t[d, x)',
  ])
})
