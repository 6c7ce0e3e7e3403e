import { expect, test } from 'vitest'
import {
  digestOf,
  loginIndexOf,
  newSecret,
  SimpleTokens,
} from '../../../../../src/server/etcd/users/simple-tokens.js'

function setup() {
  const clock = { now: 0, caughtUp: true }
  const tokens = new SimpleTokens({ now: () => clock.now, caughtUp: () => clock.caughtUp })
  const login = (user: string, index: number) => {
    const secret = newSecret()
    tokens.loggedIn({ user, digest: digestOf(secret), index })
    return `${secret}.${index}`
  }
  return { clock, tokens, login }
}

test('a token has the form of etcd', () => {
  const { login } = setup()
  const token = login('ann', 22)
  expect(token).toMatch(/^[a-zA-Z]{16}\.22$/)
  expect(loginIndexOf(token)).toBe(22)
  expect(loginIndexOf('a.b')).toBeNull()
})

test('only the whole token is valid', () => {
  const { tokens, login } = setup()
  const token = login('ann', 22)
  expect(tokens.userOf(token)).toBe('ann')
  for (const wrong of ['', '.22', `${token}0`, token.slice(0, -1), token.replace('.22', '.022')])
    expect(tokens.userOf(wrong)).toBeNull()
})

test('a token ends 300 s after its last use', () => {
  const { clock, tokens, login } = setup()
  const token = login('ann', 1)
  clock.now = 299_999
  expect(tokens.userOf(token)).toBe('ann')
  clock.now += 299_999
  expect(tokens.userOf(token)).toBe('ann')
  clock.now += 300_000
  expect(tokens.userOf(token)).toBeNull()
})

test('the tokens of one user or of all end together', () => {
  const { tokens, login } = setup()
  const [ann, also, bob] = [login('ann', 1), login('ann', 2), login('bob', 3)]
  tokens.loggedOut('ann')
  expect([ann, also, bob].map((one) => tokens.userOf(one))).toEqual([null, null, 'bob'])
  tokens.loggedOut(null)
  expect(tokens.size).toBe(0)
})

test('logins that are applied again after a start give no tokens', () => {
  const { clock, tokens, login } = setup()
  clock.caughtUp = false
  expect(tokens.userOf(login('ann', 1))).toBeNull()
})

test('limits the number of tokens, and forgets expired ones', () => {
  const { clock, tokens } = setup()
  for (let i = 0; i < 100_010; i++) tokens.loggedIn({ user: 'ann', digest: `${i}`, index: i })
  expect(tokens.size).toBe(100_000)
  clock.now = 300_000
  tokens.loggedIn({ user: 'ann', digest: 'x', index: 1 })
  expect(tokens.size).toBe(1)
})
