/** Private keys in the forms that openssl writes. */
import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { expect, test } from 'vitest'
import { readPrivateKey } from '../../../src/rpc/tls/pem.js'

const rsa = generateKeyPairSync('rsa', { modulusLength: 2_048 }).privateKey
const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
const ed = generateKeyPairSync('ed25519').privateKey

type Form = 'pkcs1' | 'pkcs8' | 'sec1'
const pem = (key: KeyObject, type: Form) => String(key.export({ type, format: 'pem' }))
const secret = { format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' } as const
const PARAMETERS = '-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n'
const PUBLIC = String(createPublicKey(ec).export({ type: 'spki', format: 'pem' }))
const BAG = 'Bag Attributes: <No Attributes>\nKey Attributes: <No Attributes>\n'

test.each<[string, KeyObject, string]>([
  ['PKCS#1', rsa, pem(rsa, 'pkcs1')],
  ['PKCS#8 with RSA', rsa, pem(rsa, 'pkcs8')],
  ['PKCS#8 with Ed25519', ed, pem(ed, 'pkcs8')],
  ['SEC1', ec, pem(ec, 'sec1')],
  ['SEC1 after its parameters', ec, PARAMETERS + pem(ec, 'sec1')],
  ['lines that end as on Windows', ec, (PARAMETERS + pem(ec, 'sec1')).replaceAll('\n', '\r\n')],
  ['text before and after the key', rsa, `${BAG}${pem(rsa, 'pkcs8')}modulus: 00:d5`],
  ['other blocks before the key', ec, PUBLIC + pem(ec, 'pkcs8')],
  ['two keys, of which the first counts', ec, pem(ec, 'pkcs8') + pem(rsa, 'pkcs1')],
  ['PKCS#1 with the label of PKCS#8', rsa, pem(rsa, 'pkcs1').replaceAll('RSA ', '')],
  ['PKCS#8 with the label of SEC1', rsa, pem(rsa, 'pkcs8').replaceAll('PRIV', 'EC PRIV')],
])('reads %s', (_, key, text) => {
  expect(createPrivateKey(readPrivateKey({ text })).equals(key)).toBe(true)
})

test.each<[string, string | Buffer, string]>([
  ['PKCS#8 with a passphrase', ec.export({ type: 'pkcs8', ...secret }), 'passphrase'],
  ['PKCS#1 with a passphrase', rsa.export({ type: 'pkcs1', ...secret }), 'passphrase'],
  ['SEC1 with a passphrase', PARAMETERS + ec.export({ type: 'sec1', ...secret }), 'passphrase'],
  ['a public key', PUBLIC, 'got a public key'],
  ['DER', rsa.export({ type: 'pkcs8', format: 'der' }), 'binary'],
  ['half a key', pem(rsa, 'pkcs8').replace(/(.{64}\n){10}/, ''), 'malformed'],
  ['other text', 'none', 'got none'],
])('says what is wrong with %s', (_, text, cause) => {
  expect(() => readPrivateKey({ text })).toThrow(cause)
})
