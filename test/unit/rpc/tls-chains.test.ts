/** Chains of CAs and their revocation lists, in handshakes of both directions. */
import { X509Certificate } from 'node:crypto'
import { beforeAll, describe, expect, it } from 'vitest'
import { ChainChecker } from '../../../src/rpc/tls/chain.js'
import { Credentials, foreignListsOf } from '../../../src/rpc/tls/credentials.js'
import { commonNameOf } from '../../../src/rpc/tls/names.js'
import { readRevocationLists, TlsError } from '../../../src/rpc/tls/pem.js'
import { tryHandshake } from '../../../src/rpc/tls/trial.js'
import { Authority, listInPem } from '../../support/certificates.js'
import { lacks } from '../../support/facilities.js'

/** The serial number of each CA's first certificate. The intermediate CAs have it too. */
const SERIAL = '02'

async function makeAuthorities() {
  const root = await Authority.make('Root')
  const middle = await root.authorize('Middle', SERIAL)
  return {
    root,
    middle,
    issuing: await middle.authorize('Issuing', SERIAL),
    sibling: await middle.authorize('Sibling', '03'),
    namesake: await middle.authorize('Issuing', '04'),
    expired: await root.authorize('Expired', '05', { hasExpired: true }),
    forServers: await root.authorize('Servers', '06', { onlyServers: true }),
    stranger: await Authority.make('Stranger'),
  }
}

type Name = keyof Awaited<ReturnType<typeof makeAuthorities>>
let cas: Record<Name, Authority>
beforeAll(async () => {
  cas = await makeAuthorities()
})

const pemOf = (names: readonly Name[]) => names.map((name) => `${cas[name].cert}\n`).join('')

interface Setup {
  readonly by?: Name
  readonly sent?: readonly Name[]
  readonly trusted: readonly Name[]
  /** What each CA revokes. `own` is the serial number of the presented certificate. */
  readonly lists?: Partial<Record<Name, string>>
}

/** Presents a certificate as a server and as a client. Returns the reasons for its rejection. */
async function present({ by = 'issuing', sent = [], trusted, lists = {} }: Setup) {
  const { cert, key, serialNumber } = await cas[by].issue()
  const shown = new Credentials({ cert: { text: `${cert}\n${pemOf(sent)}` }, key: { text: key } })
  const crl = await Promise.all(
    Object.entries(lists).map(async ([name, serial]) => ({
      text: await cas[name as Name].revoke([serial === 'own' ? serialNumber : serial]),
    })),
  )
  const own = await cas.root.issue()
  const checking = new Credentials({
    ...{ cert: { text: own.cert }, key: { text: own.key } },
    ...{ ca: { text: pemOf(trusted) }, crl },
  })
  const asServer = await tryHandshake(
    { credentials: shown, clientAuth: false },
    { credentials: checking },
  )
  const asClient = await tryHandshake(
    { credentials: checking, clientAuth: true },
    { credentials: shown, skipVerify: true },
  )
  return { reasons: [asServer?.reason, asClient?.reason], foreign: foreignListsOf([checking]) }
}

/** Whether lists are checked against a sent chain that this Node does not reveal. */
const isHidden = ({ sent, lists }: Setup) => Boolean(sent && lists) && lacks("a client's chain")

const WHOLE: Name[] = ['issuing', 'middle']
const ALL: Name[] = ['root', ...WHOLE]

it.for<[string, Setup]>([
  ['the root', { sent: WHOLE, trusted: ['root'] }],
  ['the middle CA', { sent: ['issuing'], trusted: ['middle'] }],
  ['the issuing CA', { trusted: ['issuing'] }],
  ['the issuing CA, with the whole chain sent', { sent: ALL, trusted: ['issuing'] }],
  ['both intermediate CAs', { trusted: WHOLE }],
  ['the issuing CA and the root', { trusted: ['issuing', 'root'] }],
  ['an expired CA and a valid one', { trusted: ['expired', 'issuing'] }],
  ["a list with its CA's serial number", { trusted: ALL, lists: { sibling: SERIAL } }],
  ["its issuer's list with the issuer's own number", { trusted: ALL, lists: { issuing: SERIAL } }],
  [
    "the root's list with its serial number",
    { by: 'sibling', trusted: ['sibling'], lists: { root: 'own' } },
  ],
  ["the list of a CA with its issuer's name", { trusted: ['issuing'], lists: { namesake: 'own' } }],
  [
    'a chain in another order',
    { sent: ['middle', 'issuing'], trusted: ['root'], lists: { root: '7f' } },
  ],
])('accepts a certificate, given %s', async ([, setup], { skip }) => {
  skip(isHidden(setup))
  expect((await present(setup)).reasons).toEqual([undefined, undefined])
})

it.for<[string, Setup, RegExp]>([
  [
    "of the trusted CA's sibling",
    { by: 'sibling', sent: ['sibling', 'middle', 'root'], trusted: ['issuing'] },
    /SELF_SIGNED/,
  ],
  ["of the trusted CA's parent", { by: 'middle', trusted: ['issuing'] }, /UNABLE_TO/],
  ['of a trusted CA that has expired', { by: 'expired', trusted: ['expired'] }, /expired/i],
  ['that is revoked', { trusted: ['issuing'], lists: { issuing: 'own' } }, /is revoked$/],
  [
    'whose revoked CA is sent',
    { sent: WHOLE, trusted: ['root'], lists: { middle: SERIAL } },
    /its CA/,
  ],
  ['whose revoked CA is in the CA file', { trusted: ALL, lists: { middle: SERIAL } }, /its CA/],
  [
    'whose revoked CA is the CA file',
    { trusted: ['issuing'], lists: { middle: SERIAL } },
    /its CA/,
  ],
  ['whose middle CA is revoked', { trusted: ALL, lists: { root: SERIAL } }, /its CA/],
  [
    'whose revoked CA is sent out of order',
    { sent: ['middle', 'issuing'], trusted: ['root'], lists: { root: SERIAL } },
    /its CA/,
  ],
  [
    'that is sent with a namesake of its revoked CA',
    { sent: ['namesake'], trusted: ALL, lists: { middle: SERIAL } },
    /its CA/,
  ],
  [
    'with too long a chain',
    { sent: Array(16).fill('sibling'), trusted: ALL, lists: { root: '7f' } },
    /more than 16/,
  ],
])('rejects a certificate %s', async ([, setup, reason], { skip }) => {
  skip(isHidden(setup))
  const matching = expect.stringMatching(reason)
  expect((await present(setup)).reasons).toEqual([matching, matching])
})

it('keeps the extended key usage of a trusted intermediate CA', async () => {
  const { reasons } = await present({ by: 'forServers', trusted: ['forServers'] })
  expect(reasons).toEqual([undefined, expect.stringMatching(/REJECTED|PURPOSE/)])
})

it('rejects a chain with missing certificates only if a list could revoke them', async () => {
  const leaf = new X509Certificate((await cas.issuing.issue()).cert)
  const problemWith = async (name: Name) => {
    const lists = readRevocationLists({ text: await cas[name].revoke(['7f']) })
    return new ChainChecker([new X509Certificate(cas.root.cert)], lists, []).problemOf(leaf)
  }
  expect(await problemWith('issuing')).toBe(null)
  expect(await problemWith('root')).toContain('add them to the CA file')
})

it.each<[Name, string, string | null]>([
  ['root', '7f', null],
  ['root', SERIAL, 'is revoked with its CA'],
  ['issuing', SERIAL, 'is revoked with its CA'],
])(
  'completes a chain with our own, given the CA %s and a list with %s',
  async (ca, serial, problem) => {
    const leaf = new X509Certificate((await cas.issuing.issue()).cert)
    const lists = readRevocationLists({ text: await cas.root.revoke([serial]) })
    const own = WHOLE.map((name) => new X509Certificate(cas[name].cert))
    const checker = new ChainChecker([new X509Certificate(cas[ca].cert)], lists, own)
    expect(checker.problemOf(leaf)).toBe(problem)
  },
)

it.each<[string, Setup, number]>([
  ['a trusted CA', { trusted: ['issuing', 'sibling'], lists: { sibling: '7f' } }, 0],
  ["a trusted CA's issuer", { trusted: ['issuing'], lists: { middle: '7f' } }, 0],
  ['a CA that was presented', { sent: WHOLE, trusted: ['root'], lists: { issuing: '7f' } }, 0],
  ['an unknown CA', { trusted: ALL, lists: { stranger: '7f' } }, 1],
  ["an unknown CA with a trusted one's name", { trusted: ALL, lists: { namesake: '7f' } }, 1],
])('counts the foreign lists, given that of %s', async (_, setup, count) => {
  expect((await present(setup)).foreign).toHaveLength(count)
})

it('takes no list for foreign that other credentials of the node use', async () => {
  const crl = { text: Buffer.concat([await cas.root.revoke([]), await cas.stranger.revoke([])]) }
  const ports = [cas.root, cas.stranger].map(
    ({ cert }) => new Credentials({ ca: { text: cert }, crl }),
  )
  expect(foreignListsOf(ports)).toEqual([])
  expect(foreignListsOf(ports.slice(1))).toHaveLength(1)
})

describe('a file with two lists', () => {
  type Join = (first: Uint8Array, second: Uint8Array) => (string | Uint8Array)[]
  async function serialsOf(join: Join): Promise<string[]> {
    const parts = join(await cas.root.revoke(['7e']), await cas.middle.revoke(['7f']))
    const text = Buffer.concat(parts.map((part) => Buffer.from(part)))
    return readRevocationLists({ text }).flatMap(({ serials }) => [...serials])
  }

  it.each<[string, Join]>([
    ['DER', (a, b) => [a, b]],
    ['PEM', (a, b) => [listInPem(a), listInPem(b)]],
    [
      'PEM, with a comment and a certificate',
      (a, b) => ['# Lists\n', listInPem(a), cas.root.cert, listInPem(b)],
    ],
  ])('in %s is read whole', async (_, join) => {
    expect(await serialsOf(join)).toEqual(['7E', '7F'])
  })

  it.each<[string, Join]>([
    ['PEM and DER', (a, b) => [listInPem(a), b]],
    ['DER and PEM', (a, b) => [a, listInPem(b)]],
    ['UTF-8 and UTF-16', (a, b) => [listInPem(a), Buffer.from(listInPem(b), 'utf16le')]],
    ['DER, cut short', (a, b) => [a, b.subarray(0, -1)]],
    ['PEM, cut short', (a, b) => [listInPem(a), listInPem(b).slice(0, -30)]],
    ['PEM, with an unknown label', (a, b) => [listInPem(a), listInPem(b).replaceAll('X509 ', '')]],
  ])('in %s is rejected', async (_, join) => {
    await expect(serialsOf(join)).rejects.toThrow(TlsError)
  })
})

it.each([
  ['a\\+b', 'a+b'],
  ['a\\;b <c>', 'a;b <c>'],
  ['first, CN=last', 'last'],
  ['n1+OU=members', 'n1'],
])('reads the common name in CN=%s', async (cn, expected) => {
  expect(commonNameOf(new X509Certificate((await cas.root.issue({ cn })).cert))).toBe(expected)
})
