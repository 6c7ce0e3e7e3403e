import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { readAuthToken } from '../../../../src/cli/serve/auth-token.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-auth-token-'))
afterAll(() => rmSync(dir, { recursive: true, force: true }))
const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const [priv, pub, other] = ['priv.pem', 'pub.pem', 'other'].map((name) => join(dir, name)) as [
  string,
  string,
  string,
]
writeFileSync(priv, privateKey.export({ type: 'pkcs8', format: 'pem' }))
writeFileSync(pub, publicKey.export({ type: 'spki', format: 'pem' }))
writeFileSync(other, 'secret')

const read = (text: string) => readAuthToken(text, '--auth-token', [])

test("accepts the values of etcd's --auth-token", () => {
  expect(read('simple')).toBeNull()
  const both = read(`jwt,pub-key=${pub},priv-key=${priv},sign-method=ES256,ttl=10m`)
  expect(both).toMatchObject({ algorithm: 'ES256', ttlMs: 600_000 })
  expect(both?.signingKey).not.toBeNull()
  expect(read(`jwt, sign-method=ES256, priv-key=${priv}`)?.verifyingKey.type).toBe('public')
  expect(read(`jwt,sign-method=ES256,pub-key=${pub}`)?.signingKey).toBeNull()
  expect(read(`jwt,sign-method=HS256,priv-key=${other}`)?.ttlMs).toBe(300_000)
})

test.each([
  ['jwts', 'expected simple or jwt'],
  ['jwt', 'expected sign-method='],
  ['jwt,sign-method=none', 'expected sign-method='],
  ['jwt,sign-method=ES256', 'pub-key= or priv-key= is missing'],
  ['jwt,sign-method=HS256', 'priv-key= is missing'],
  [`jwt,sign-method=RS256,priv-key=${priv}`, 'has no key for RS256: it is of type ec'],
  [`jwt,sign-method=ES384,priv-key=${priv}`, 'its curve is prime256v1'],
  [`jwt,sign-method=ES256,priv-key=${other}`, `${other} has no key for ES256`],
  [`jwt,sign-method=ES256,priv-key=${priv},ttl=soon`, 'expected ttl='],
  [`jwt,sign-method=ES256,key=${priv}`, 'got "key"'],
])('%s is rejected', (text, message) => {
  expect(() => read(text)).toThrow(message)
})
