import { X509Certificate } from 'node:crypto'
import { beforeAll, describe, expect, it } from 'vitest'
import type { Holder } from '../../../src/crypto/certificate-names.js'
import { certify, generateTlsKey, makeAuthority } from '../../../src/crypto/certificates.js'
import type { PeerTlsConfig } from '../../../src/node/config.js'
import { callerTrustOf, type PeerPort } from '../../../src/node/members/call-proof.js'
import { Authority } from '../../support/certificates.js'

const SECRET = new Uint8Array(32)
const PLACE = { isLearner: false, hasJoined: true }
const MEMBERS = [
  { ...PLACE, id: 'n1', name: 'n1', peerUrls: ['https://n1.example.com:2380', 'unix://n1:1'] },
  { ...PLACE, id: '18@2', name: 'n4', peerUrls: ['https://[2001:db8::4]:2380'] },
]

let byPki: Awaited<ReturnType<typeof makeAuthority>>
let byOthers: Authority
beforeAll(async () => {
  byPki = await makeAuthority('token')
  byOthers = await Authority.make()
})

/** A certificate of `quorate pki`. */
async function ownedBy(of: Partial<Holder>): Promise<X509Certificate> {
  const holder = { role: 'member', cluster: 'token', name: 'n4', ...of } as const
  return new X509Certificate(
    await certify(byPki, { holder, hosts: ['n1.example.com'], key: generateTlsKey(), days: 1 }),
  )
}

/** A certificate of another tool. */
async function named(...names: string[]): Promise<X509Certificate> {
  return new X509Certificate((await byOthers.issue({ names })).cert)
}

function standing(
  certificate: X509Certificate | null,
  { secret = null, mode = null }: Partial<PeerPort['peerAuth']> = {},
  { isSealed = secret === null, peerTls = {} as Partial<PeerTlsConfig> } = {},
) {
  const port = { peerAuth: { secret, mode }, clusterToken: 'token' }
  const tls = { peerTls: peerTls as PeerTlsConfig }
  return callerTrustOf({ certificate, isSealed }, { ...port, ...tls }, MEMBERS)
}

describe('the caller of a peer port', () => {
  it('with a certificate of `quorate pki` has to be a current member of the cluster', async () => {
    expect(standing(await ownedBy({}))).toBe('member')
    for (const holder of [{ role: 'client' }, { cluster: 'other' }, { name: 'n3' }] as const)
      for (const auth of [{}, { secret: SECRET }])
        expect(standing(await ownedBy(holder), auth, { isSealed: true })).toBe('stranger')
  })

  it('has to know the secret of the members, if they share one', () => {
    expect(standing(null, { secret: SECRET }, { isSealed: true })).toBe('member')
    expect(standing(null, { secret: SECRET })).toBe('stranger')
    expect(standing(null, { secret: SECRET, mode: 'optional' })).toBe('unproven')
  })

  it('with a certificate of another tool is a member if it could serve at the address of one', async () => {
    for (const name of ['n1.example.com', '*.example.com', '2001:db8::4'])
      expect(standing(await named('elsewhere', name))).toBe('member')
    expect(standing(await named('client.other'))).toBe('unproven')
  })

  it('is a member if the port only accepts the certificates of members', async () => {
    const client = await named('client.other')
    for (const peerTls of [{ allowedNames: ['test'] }, { allowedHosts: ['client.other'] }])
      expect(standing(client, {}, { peerTls })).toBe('member')
  })

  it('proves nothing without a secret and a certificate', () => {
    expect(standing(null)).toBe('unproven')
  })
})
