/** Parses `--auth-token`: `simple`, or etcd's `jwt,priv-key=FILE,sign-method=RS256,ttl=10m`. */
import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { messageOf } from '../../base/error-code.js'
import { encodingWarning, pemOrDer } from '../../os/text-file.js'
import type { JwtConfig } from '../../server/etcd/users/jwts.js'
import { usageError } from '../errors.js'
import { parseDuration } from '../parse/duration.js'

const METHODS: ReadonlyMap<string, { readonly type: string; readonly curve?: string }> = new Map([
  ...['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'].map(
    (name) => [name, { type: 'rsa' }] as const,
  ),
  ['ES256', { type: 'ec', curve: 'prime256v1' }],
  ['ES384', { type: 'ec', curve: 'secp384r1' }],
  ['ES512', { type: 'ec', curve: 'secp521r1' }],
  ['EdDSA', { type: 'ed25519' }],
  ...['HS256', 'HS384', 'HS512'].map((name) => [name, { type: 'secret' }] as const),
])
export const JWT_OPTIONS = ['sign-method', 'priv-key', 'pub-key', 'ttl']
const TTL = '5m'

/** Parses `--auth-token` and loads its keys. Returns null for simple tokens. Throws CliError. */
export function readAuthToken(text: string, where: string, warnings: string[]): JwtConfig | null {
  const [kind, ...pairs] = text.split(',').map((part) => part.trim())
  if (kind === 'simple' && pairs.length === 0) return null
  if (kind !== 'jwt')
    throw usageError(`${where}: expected simple or jwt,..., got ${JSON.stringify(text)}`)
  const options = new Map(pairs.map((pair) => [pair.split('=', 1)[0] ?? '', optionOf(pair)]))
  for (const name of options.keys())
    if (!JWT_OPTIONS.includes(name))
      throw usageError(`${where}: expected ${JWT_OPTIONS.join(', ')}, got ${JSON.stringify(name)}`)
  const algorithm = options.get('sign-method') ?? ''
  const method = METHODS.get(algorithm)
  if (method === undefined)
    throw usageError(`${where}: expected sign-method=${[...METHODS.keys()].join(' or ')}`)
  const ttlMs = parseDuration(options.get('ttl') ?? TTL, Number.MAX_SAFE_INTEGER)
  if (ttlMs === null || ttlMs < 1_000)
    throw usageError(`${where}: expected ttl= with a duration of at least 1s, such as 10m`)
  const privateFile = options.get('priv-key')
  const publicFile = options.get('pub-key')
  const read = (file: string, make: (bytes: Buffer) => KeyObject): KeyObject => {
    try {
      const bytes = readFileSync(file)
      // As in etcd, an HMAC secret is the key file's entire content.
      return checked(make(method.type === 'secret' ? bytes : pemOrDer(bytes)), method)
    } catch (error) {
      throw usageError(`${where}: ${file} has no key for ${algorithm}: ${messageOf(error)}`)
    }
  }
  if (method.type === 'secret') {
    if (privateFile === undefined)
      throw usageError(`${where}: priv-key= is missing; expected the file with the secret`)
    const secret = read(privateFile, createSecretKey)
    const warning = encodingWarning(privateFile, secret.export())
    if (warning !== null) warnings.push(warning)
    return { algorithm, signingKey: secret, verifyingKey: secret, ttlMs }
  }
  const signingKey = privateFile === undefined ? null : read(privateFile, createPrivateKey)
  if (publicFile !== undefined)
    return { algorithm, signingKey, verifyingKey: read(publicFile, createPublicKey), ttlMs }
  if (signingKey === null) throw usageError(`${where}: pub-key= or priv-key= is missing`)
  return { algorithm, signingKey, verifyingKey: createPublicKey(signingKey), ttlMs }
}

function optionOf(pair: string): string {
  return pair.slice(pair.indexOf('=') + 1)
}

function checked(key: KeyObject, { type, curve }: { type: string; curve?: string }): KeyObject {
  if (type === 'secret') {
    if ((key.symmetricKeySize ?? 0) === 0) throw new Error('it is empty')
    return key
  }
  if (key.asymmetricKeyType !== type) throw new Error(`it is of type ${key.asymmetricKeyType}`)
  const { namedCurve } = key.asymmetricKeyDetails ?? {}
  if (curve !== undefined && namedCurve !== curve) throw new Error(`its curve is ${namedCurve}`)
  return key
}
