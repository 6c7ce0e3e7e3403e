/** Every implementation of the crypto interface passes the same tests, and the real ones agree on every signature. */
import { createHmac } from 'node:crypto'
import { ed25519 } from '@noble/curves/ed25519.js'
import { sha512 } from '@noble/hashes/sha2.js'
import { describe, expect, it } from 'vitest'
import { concat, fromHex, toHex } from '../../../src/base/bytes.js'
import { nextInt, nextUint32, seededRandom } from '../../../src/base/random.js'
import { KeyError, type Suite } from '../../../src/consensus/authentication/suite.js'
import { libsodium, openSsl } from '../../../src/crypto/ed25519.js'
import { createNodeSuite, nodeSuite } from '../../../src/crypto/node.js'
import { browserSuite } from '../../../src/self-test/portable-crypto.js'
import { fakeSuite } from '../../../src/sim/fake-suite.js'
import { RFC_8032 } from './vectors.js'

const h = (hex: string): Uint8Array => fromHex(hex)!
const text = (s: string): Uint8Array => new TextEncoder().encode(s)
const REAL: [string, Suite][] = [
  ['OpenSSL', createNodeSuite(openSsl)],
  // An optional dependency: npm omits it on platforms without a build.
  ...(libsodium === null ? [] : [['libsodium', createNodeSuite(libsodium)] as [string, Suite]]),
  ['browser', browserSuite],
]
const { n: ORDER } = ed25519.Point.CURVE()
const BASE = ed25519.Point.BASE

describe.each<[string, Suite]>([...REAL, ['fake', fakeSuite]])(
  'the crypto interface: %s',
  (_, suite) => {
    const seed = new Uint8Array(32).fill(3)

    it('a signature is valid only for its key and bytes, and is deterministic', () => {
      const signer = suite.signer(seed)
      const verifier = suite.verifier(signer.publicKey)
      const signature = signer.sign(text('a'))
      expect(signature).toHaveLength(64)
      expect(signer.sign(text('a'))).toEqual(signature)
      expect(verifier.verify(text('a'), signature)).toBe(true)
      expect(verifier.verify(text('b'), signature)).toBe(false)
      const other = suite.verifier(suite.signer(new Uint8Array(32).fill(4)).publicKey)
      expect(other.verify(text('a'), signature)).toBe(false)
      for (const at of [0, 31, 32, 62]) {
        const bent = signature.slice()
        bent[at]! ^= 1
        expect(verifier.verify(text('a'), bent)).toBe(false)
      }
      for (const bad of [new Uint8Array(0), signature.subarray(1), concat([signature, seed])])
        expect(verifier.verify(text('a'), bad)).toBe(false)
    })

    it('a MAC depends on its key and bytes, a digest on its bytes', () => {
      const mac = suite.mac(text('k'), text('a'))
      expect(suite.mac(text('k'), text('a'))).toEqual(mac)
      expect(suite.mac(text('l'), text('a'))).not.toEqual(mac)
      expect(suite.mac(text('k'), text('b'))).not.toEqual(mac)
      expect(suite.digest(text('a'))).toHaveLength(32)
      expect(suite.digest(text('a'))).not.toEqual(suite.digest(text('b')))
    })

    it('rejects a key of the wrong length', () => {
      expect(() => suite.verifier(new Uint8Array(31))).toThrow(KeyError)
    })
  },
)

describe.each(REAL)('standard test vectors for Ed25519, SHA-256 and HMAC: %s', (_, suite) => {
  it.each(RFC_8032.map((one) => [one.name, one] as const))('RFC 8032, %s', (_name, vector) => {
    const signer = suite.signer(h(vector.seed))
    expect(toHex(signer.publicKey)).toBe(vector.publicKey)
    expect(toHex(signer.sign(h(vector.message)))).toBe(vector.signature)
    const verifier = suite.verifier(h(vector.publicKey))
    expect(verifier.verify(h(vector.message), h(vector.signature))).toBe(true)
  })

  it('SHA-256 of abc, and HMAC-SHA256 of RFC 4231, case 2', () => {
    const abc = 'ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad'
    expect(toHex(suite.digest(text('abc')))).toBe(abc)
    const bytesOf = (length: number) => Uint8Array.from({ length }, (_, i) => 251 * i + length)
    for (const key of [0, 1, 32, 64, 65].map(bytesOf))
      for (const bytes of Array.from({ length: 130 }, (_, length) => bytesOf(length)))
        expect(toHex(suite.mac(key, bytes))).toBe(
          createHmac('sha256', key).update(bytes).digest('hex'),
        )
    const mac = '5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843'
    expect(toHex(suite.mac(text('Jefe'), text('what do ya want for nothing?')))).toBe(mac)
  })

  it('rejects a private key of the wrong length', () => {
    expect(() => suite.signer(new Uint8Array(31))).toThrow(KeyError)
  })

  it('24: rejects an S that is not below the order', () => {
    const { publicKey, message, signature } = RFC_8032[2]
    const s = numberOf(h(signature).subarray(32)) + ORDER
    const bent = concat([h(signature).subarray(0, 32), bytesOf(s)])
    expect(suite.verifier(h(publicKey)).verify(h(message), bent)).toBe(false)
  })

  it('24: rejects public keys of small order, in every encoding', () => {
    for (const key of smallOrderEncodings())
      expect(() => suite.verifier(key), toHex(key)).toThrow(KeyError)
  })

  it('24: rejects public keys that are not a point or not in the canonical encoding', () => {
    const offCurve = new Uint8Array(32).fill(0)
    offCurve[0] = 2
    expect(() => suite.verifier(offCurve)).toThrow(/not a point/)
    // y = p + 3, which is 3 in its canonical encoding.
    const p = 2n ** 255n - 19n
    expect(() => suite.verifier(bytesOf(p + 3n))).toThrow(/canonical/)
  })

  it('24: rejects an R of small order', () => {
    // With R = 0 the equation holds for S = k·a under the key a·B: only the check of R itself rejects it.
    const a = 12_345n
    const publicKey = BASE.multiply(a).toBytes()
    for (const r of smallOrderEncodings()) {
      const k = numberOf(sha512(concat([r, publicKey, text('m')]))) % ORDER
      const signature = concat([r, bytesOf((k * a) % ORDER)])
      expect(suite.verifier(publicKey).verify(text('m'), signature), toHex(r)).toBe(false)
    }
  })

  it('rejects an R with a component of small order, although the cofactored equation holds', () => {
    const [a, r] = [12_345n, 678n]
    const publicKey = BASE.multiply(a).toBytes()
    const point = BASE.multiply(r).add(torsionPoint()).toBytes()
    const k = numberOf(sha512(concat([point, publicKey, text('m')]))) % ORDER
    const signature = concat([point, bytesOf((r + k * a) % ORDER)])
    expect(ed25519.verify(signature, text('m'), publicKey)).toBe(true)
    expect(suite.verifier(publicKey).verify(text('m'), signature)).toBe(false)
  })
})

describe('the implementations', () => {
  const verifiersOf = (publicKey: Uint8Array) => REAL.map(([, suite]) => suite.verifier(publicKey))

  /** The common verdict of all implementations. */
  function verdictOf(
    verifiers: ReturnType<typeof verifiersOf>,
    message: Uint8Array,
    signature: Uint8Array,
  ): boolean {
    const verdicts = verifiers.map((one) => one.verify(message, signature))
    expect(new Set(verdicts).size, `${toHex(message)} ${toHex(signature)}: ${verdicts}`).toBe(1)
    return verdicts[0]!
  }

  it('agree on signatures of a key with a component of small order', () => {
    const a = 4_711n
    const publicKey = BASE.multiply(a).add(torsionPoint()).toBytes()
    const verifiers = verifiersOf(publicKey)
    let good = 0
    for (let i = 1; i <= 64; i++) {
      const message = Uint8Array.of(i)
      // Every other R has such a component, too.
      const point = BASE.multiply(BigInt(i))
      const r = (i % 2 === 0 ? point : point.add(torsionPoint())).toBytes()
      const k = numberOf(sha512(concat([r, publicKey, message]))) % ORDER
      const signature = concat([r, bytesOf((BigInt(i) + k * a) % ORDER)])
      if (verdictOf(verifiers, message, signature)) good++
    }
    // The equation holds if k or k + 1 is a multiple of eight.
    expect(good).toBeGreaterThan(0)
    expect(good).toBeLessThan(32)
  })

  it('agree on 300 random signatures, valid and damaged', { tags: 'slow' }, () => {
    const random = seededRandom(8032)
    let good = 0
    const keys = Array.from({ length: 10 }, (_, i) => {
      const signers = REAL.map(([, suite]) => suite.signer(new Uint8Array(32).fill(i + 1)))
      const [{ publicKey } = signers[0]!] = signers
      for (const one of signers) expect(one.publicKey).toEqual(publicKey)
      return { signers, verifiers: verifiersOf(publicKey) }
    })
    for (let i = 0; i < 300; i++) {
      const { signers, verifiers } = keys[nextInt(random, 0, keys.length - 1)]!
      const message = randomBytes(nextInt(random, 0, 200))
      const signature = signers[0]!.sign(message).slice()
      if (i % 10 === 0) for (const one of signers) expect(one.sign(message)).toEqual(signature)
      const damage = nextInt(random, 0, 3)
      if (damage === 0) signature[nextInt(random, 0, 63)]! ^= 1 << nextInt(random, 0, 7)
      if (damage === 1 && message.length > 0) message[0]! ^= 1
      if (verdictOf(verifiers, message, signature)) good++
      expect(browserSuite.digest(message)).toEqual(new Uint8Array(nodeSuite.digest(message)))
    }
    expect(good).toBeGreaterThan(90)
    expect(good).toBeLessThan(210)

    function randomBytes(length: number): Uint8Array {
      return Uint8Array.from({ length }, () => nextUint32(random) & 0xff)
    }
  })
})

function numberOf(littleEndian: Uint8Array): bigint {
  return littleEndian.reduceRight((value, byte) => (value << 8n) | BigInt(byte), 0n)
}

function bytesOf(value: bigint): Uint8Array {
  return Uint8Array.from({ length: 32 }, (_, i) => Number((value >> BigInt(8 * i)) & 0xffn))
}

/** A point of order eight. */
function torsionPoint() {
  const encoded = h('26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05')
  const point = ed25519.Point.fromBytes(encoded, true)
  expect(point.isSmallOrder()).toBe(true)
  return point
}

/** The eight points of small order, and their encodings that are not canonical. */
function smallOrderEncodings(): Uint8Array[] {
  const canonical: Uint8Array[] = []
  let point = torsionPoint()
  for (let i = 0; i < 8; i++) {
    canonical.push(point.toBytes())
    point = point.add(torsionPoint())
  }
  expect(new Set(canonical.map(toHex)).size).toBe(8)
  const p = 2n ** 255n - 19n
  const sign = 2n ** 255n
  const others = [p, p + 1n, p + sign, p + 1n + sign, 1n + sign, p - 1n + sign].map(bytesOf)
  return [...canonical, ...others]
}
