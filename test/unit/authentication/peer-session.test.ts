/** A sealed message between two members can be opened once, in order, and only at the other end of its stream. */
import { describe, expect, it } from 'vitest'
import { concat } from '../../../src/base/bytes.js'
import { PeerSession, type StreamEnds } from '../../../src/consensus/authentication/peer-session.js'
import { digest, gmac, mac } from '../../../src/crypto/hashing.js'
import { SnapshotRequest } from '../../../src/gen/quorate/peer/v1/peer.js'

const hashing = { digest, mac, gmac }
const secret = new Uint8Array(32).fill(1)
const nonce = (byte: number) => new Uint8Array(12).fill(byte)
const ends: StreamEnds = {
  clusterId: 'c1',
  dialler: { id: 'n1', incarnation: 1, nonce: nonce(1) },
  listener: { id: 'n2', incarnation: 2, nonce: nonce(2) },
}
const dialler = (of: StreamEnds = ends) => new PeerSession(hashing, secret, of, 'dialler')
const listener = (of: StreamEnds = ends) => new PeerSession(hashing, secret, of, 'listener')
const HELLO = Buffer.from('hello')

const withSeal = (from: PeerSession, message: Uint8Array) => concat([message, from.sealOf(message)])

describe('a sealed message', () => {
  it('can be opened at the other end, in both directions and in order', () => {
    const [n1, n2] = [dialler(), listener()]
    for (const text of ['a', '', 'a', 'b'.repeat(5_000)]) {
      expect(n2.opens(withSeal(n1, Buffer.from(text)))).toBe(true)
      expect(n1.opens(withSeal(n2, Buffer.from(text)))).toBe(true)
    }
  })

  it.each<[string, StreamEnds]>([
    [
      'another stream: the listener drew another nonce',
      { ...ends, listener: { ...ends.listener, nonce: nonce(9) } },
    ],
    [
      'another stream: the dialler drew another nonce',
      { ...ends, dialler: { ...ends.dialler, nonce: nonce(9) } },
    ],
    ['another cluster', { ...ends, clusterId: 'c2' }],
    ['another listener', { ...ends, listener: { ...ends.listener, id: 'n3' } }],
    ['another dialler', { ...ends, dialler: { ...ends.dialler, id: 'n3' } }],
    ['another start of the listener', { ...ends, listener: { ...ends.listener, incarnation: 9 } }],
    ['another start of the dialler', { ...ends, dialler: { ...ends.dialler, incarnation: 9 } }],
  ])('does not open in %s', (_, other) => {
    expect(listener(other).opens(withSeal(dialler(), HELLO))).toBe(false)
  })

  it('cannot be opened with another secret', () => {
    const stranger = new PeerSession(hashing, new Uint8Array(32).fill(2), ends, 'dialler')
    expect(listener().opens(withSeal(stranger, HELLO))).toBe(false)
  })

  it('cannot be opened by its sender', () => {
    const n1 = dialler()
    expect(n1.opens(withSeal(n1, HELLO))).toBe(false)
  })

  it('cannot be opened twice, late, or after a missing one', () => {
    const [n1, n2] = [dialler(), listener()]
    const [first, second, third] = [
      withSeal(n1, HELLO),
      withSeal(n1, HELLO),
      withSeal(n1, HELLO),
    ] as const
    expect(n2.opens(first)).toBe(true)
    expect(n2.opens(first)).toBe(false)
    const late = listener()
    expect(late.opens(second)).toBe(false)
    expect(late.opens(third)).toBe(false)
  })

  it.each([0, 4, 5, 6, 7, 22])('cannot be opened if byte %i has changed', (at) => {
    const sealed = withSeal(dialler(), HELLO)
    sealed[at] = (sealed[at] ?? 0) ^ 1
    expect(listener().opens(sealed)).toBe(false)
  })

  it('cannot be opened without its MAC', () => {
    for (const bytes of [HELLO, new Uint8Array(0), new Uint8Array(18)])
      expect(listener().opens(bytes)).toBe(false)
  })

  it('is decoded as it was encoded', () => {
    const message = {
      content: {
        $case: 'header',
        value: { meta: new Uint8Array(HELLO), bytesTotal: 7, skipsPresent: true },
      },
    } as const
    const sealed = withSeal(dialler(), SnapshotRequest.encode(message).finish())
    expect(SnapshotRequest.decode(sealed)).toEqual(message)
  })
})

describe('a long message, where both ends have GMAC', () => {
  const agreed = { ...ends, gmac: true }
  const LONG = Buffer.alloc(32 * 1024, 'long')

  it('is summed as NIST specifies (gcmEncryptExtIV256.rsp)', () => {
    const hex = (text: string) => Buffer.from(text, 'hex')
    const key = hex('78dc4e0aaf52d935c3c01eea57428f00ca1fd475f5da86a49c8dd73d68c8e223')
    const tag = gmac(key, hex('d79cf22d504cc793c3fb6c8a'), hex('b96baa8c1c75a671bfb2d08d06be5f36'))
    expect(tag).toEqual(hex('3e5d486aa2e30b22e040b85723a06e76'))
  })

  it('can be opened between short ones, once, and only at the other end', () => {
    const [n1, n2] = [dialler(agreed), listener(agreed)]
    for (const message of [LONG, HELLO, LONG, LONG.subarray(1)]) {
      expect(n2.opens(withSeal(n1, message))).toBe(true)
      expect(n1.opens(withSeal(n2, message))).toBe(true)
    }
    const sealed = withSeal(n1, LONG)
    expect([n1.opens(sealed), n2.opens(sealed), n2.opens(sealed)]).toEqual([false, true, false])
  })

  it.each([0, 20_000, LONG.length - 1])('cannot be opened if byte %i has changed', (at) => {
    const sealed = withSeal(dialler(agreed), LONG)
    sealed[at] = (sealed[at] ?? 0) ^ 1
    expect(listener(agreed).opens(sealed)).toBe(false)
  })

  it('begins at 32 KiB, and is sealed differently only if they have agreed', () => {
    expect(listener().opens(withSeal(dialler(agreed), LONG.subarray(1)))).toBe(true)
    expect(listener().opens(withSeal(dialler(agreed), LONG))).toBe(false)
    expect(listener().opens(withSeal(dialler(), LONG))).toBe(true)
  })

  it('never has the key and the nonce of another', () => {
    const used = new Set<string>()
    const noting: typeof gmac = (key, nonce, bytes) => {
      used.add(Buffer.concat([key, nonce]).toString('hex'))
      return gmac(key, nonce, bytes)
    }
    for (const side of ['dialler', 'listener'] as const) {
      const session = new PeerSession({ ...hashing, gmac: noting }, secret, agreed, side)
      for (let i = 0; i < 3; i++) session.sealOf(LONG)
    }
    expect(used.size).toBe(6)
  })
})
