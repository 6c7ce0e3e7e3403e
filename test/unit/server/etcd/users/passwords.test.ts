import { expect, test } from 'vitest'
import { bcrypt } from '../../../../../src/server/etcd/users/bcrypt.js'
import { type Bcrypt, Passwords } from '../../../../../src/server/etcd/users/passwords.js'
import { TestCaller } from '../../../../support/caller.js'
import { refusal } from '../member.js'

function setup() {
  const seen = { running: 0, most: 0, compared: 0 }
  const working = async <T>(result: T): Promise<T> => {
    seen.most = Math.max(seen.most, ++seen.running)
    await new Promise((resolve) => setImmediate(resolve))
    seen.running--
    return result
  }
  const bcrypt: Bcrypt = {
    hash: (password, cost) => working(`${cost}:${password}`),
    compare: (password, hash) => {
      seen.compared++
      return working(hash.endsWith(`:${password}`))
    },
  }
  return { seen, passwords: new Passwords(bcrypt, 10) }
}

test('compares a password with its hash', async () => {
  const { passwords } = setup()
  const hash = await passwords.hash('secret')
  expect(await passwords.matches('secret', hash)).toBe(true)
  expect(await passwords.matches('other', hash)).toBe(false)
})

test('does the same work for a user who does not exist or has no password, and never matches', async () => {
  const did: string[] = []
  const passwords = new Passwords(
    {
      hash: async () => did.push('hash').toString(),
      compare: async (_password, hash) => did.push(hash.slice(0, 7)) > 0,
    },
    4,
  )
  const other = await bcrypt.hash('secret', 5)
  for (const hash of [null, '']) expect(await passwords.matches('nobody', hash)).toBe(false)
  for (const hash of [null, '']) expect(await passwords.matches('a', hash, other)).toBe(false)
  expect(did).toEqual(['$2b$04$', '$2b$04$', '$2b$05$', '$2b$05$'])
})

test('rejects a password that bcrypt would cut off', async () => {
  const { passwords } = setup()
  const long = '\u00e9'.repeat(37)
  expect(await refusal((async () => passwords.hash(long))())).toBe(
    '2 bcrypt: password length exceeds 72 bytes',
  )
  expect(await passwords.matches(long, `10:${long}`)).toBe(false)
})

test('runs two at once, and rejects more than a thousand that wait', async () => {
  const { seen, passwords } = setup()
  const all = Array.from({ length: 1_003 }, () => refusal(passwords.matches('a', '10:a')))
  const results = await Promise.all(all)
  expect(results.filter((one) => one === '8 etcdserver: too many requests')).toHaveLength(1)
  expect(seen.most).toBe(2)
  expect(seen.running).toBe(0)
})

test('checks no password for a caller that has left', async () => {
  const { seen, passwords } = setup()
  const callers = Array.from({ length: 10 }, () => new TestCaller())
  const all = callers.map((caller) => refusal(passwords.matches('a', '10:a', '', caller)))
  for (const caller of callers.slice(2, 9)) caller.cancel()
  await Promise.all(all)
  expect(seen.compared).toBe(3)
})

test('compares passwords with hashes of etcd', async () => {
  // Written by golang.org/x/crypto/bcrypt.
  const hash = '$2a$04$X393aNgdKZuGAvdZVxSraedXEEGkgX6h.flJ/lN.8s81Hf4xxIJ46'
  expect(await bcrypt.compare('secret:ä', hash)).toBe(true)
  expect(await bcrypt.compare('secret', hash)).toBe(false)
  expect(await bcrypt.hash('secret', 4)).toMatch(/^\$2[aby]\$04\$[./A-Za-z0-9]{53}$/)
})

test('compares a password with the hash of an unknown user, which is a valid one', async () => {
  expect(await new Passwords(bcrypt, 4).matches('', null)).toBe(false)
})

test('a rejected login of an unknown user does not lock out the next one', async () => {
  const { passwords } = setup()
  const known = Array.from({ length: 1_002 }, () => passwords.matches('a', '10:a'))
  expect(await refusal(passwords.matches('a', null))).toBe('8 etcdserver: too many requests')
  await Promise.all(known)
  expect(await passwords.matches('a', null)).toBe(false)
})
