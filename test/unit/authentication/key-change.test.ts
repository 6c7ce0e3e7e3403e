import { describe, expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { ReplicaKeys } from '../../../src/consensus/authentication/replica-keys.js'
import {
  decodeKeyChange,
  encodeKeyChange,
  type KeyChange,
  keyChangeBytes,
} from '../../../src/consensus/key-change.js'
import { signedBytes } from '../../../src/consensus/pbft/encoding.js'
import type { Prepare } from '../../../src/consensus/pbft/messages.js'
import { isWellFormed } from '../../../src/consensus/request-validation.js'
import { CLUSTER, named, REALM, signerOf } from '../../support/keys.js'

const IDS = ['n1', 'n2', 'n3', 'n4']
const NEW = 9
const keyOf = (id: string) => IDS.indexOf(id) + 1
const replicas = IDS.map((id) => named(id, signerOf(keyOf(id))))

function ringOf(changes: readonly KeyChange[] = [], of = replicas) {
  const keys = new ReplicaKeys(REALM)
  const options = { ...REALM, replicas: of, clients: [], allowAnonymousClients: true }
  const ring = new Keyring({ ...options, replicaKeys: keys })
  keys.follow(changes)
  return { ring, keys }
}

interface Of extends Partial<KeyChange> {
  /** The number of the signing key, by the name that signs. */
  readonly by?: readonly (readonly [string, number])[]
  readonly clusterId?: string
}

const THREE = [['n1', 1] as const, ['n3', 3] as const, ['n4', 4] as const]

function change({ by = THREE, clusterId = CLUSTER, ...of }: Of = {}): KeyChange {
  const [formerKey, publicKey] = [signerOf(2).publicKey, signerOf(NEW).publicKey]
  const body = { epoch: 1, replica: 'n2', formerKey, publicKey, ...of }
  const bytes = keyChangeBytes(clusterId, body)
  const signatures = by.map(([signer, n]) => ({ signer, signature: signerOf(n).sign(bytes) }))
  return { ...body, signatures: of.signatures ?? signatures }
}

const request = (of: KeyChange) => {
  const command = encodeKeyChange(of)
  return { session: 0, seq: 1, ackedThrough: 0, command, enables: true } as const
}

const prepareBy = (n: number, epoch: number): Prepare => {
  const of = { type: 'Prepare', view: 0, index: 1, digest: '11'.repeat(32) } as const
  const unsigned = { ...of, sender: 'n2', epoch, signature: new Uint8Array(0) }
  return { ...unsigned, signature: signerOf(n).sign(signedBytes(CLUSTER, unsigned)) }
}

describe('a key change', () => {
  it('is read back from its bytes, and no shorter ones are one', () => {
    const bytes = encodeKeyChange(change())
    expect(decodeKeyChange(bytes)).toEqual(change())
    for (let length = 0; length < bytes.length; length++)
      expect(decodeKeyChange(bytes.subarray(0, length))).toBeNull()
  })

  it('is well formed with 100 signers, and does not decode with a longer name than a replica has', () => {
    const by = Array.from({ length: 100 }, () => ['n'.repeat(63), 1] as const)
    expect(isWellFormed(request(change({ by })))).toBe(true)
    const long = 'n'.repeat(65)
    for (const of of [{ replica: long }, { by: [[long, 1] as const] }])
      expect(decodeKeyChange(encodeKeyChange(change(of)))).toBeNull()
  })

  it.each<[string, Of, string | null]>([
    ['signed by Q', {}, null],
    ['signed by Q, the replica itself among them', { by: [...THREE.slice(1), ['n2', 2]] }, null],
    ['signed by fewer', { by: THREE.slice(1) }, '2 signatures of 3'],
    ['signed by one twice', { by: [...THREE.slice(1), ['n3', 3]] }, 'two signatures'],
    ['signed with the new key', { by: [...THREE.slice(1), ['n2', NEW]] }, 'n2 is invalid'],
    ['signed by a stranger', { by: [...THREE.slice(1), ['n5', 5]] }, 'n5 is invalid'],
    ['signed for another cluster', { clusterId: 'c2' }, 'n1 is invalid'],
    ['for an epoch after the next', { epoch: 2 }, 'epoch 1 has not begun'],
    [
      'for the first epoch, unsigned',
      { epoch: 0, replica: 'n5', formerKey: new Uint8Array(0), by: [] },
      'the first epoch',
    ],
    ['with more signatures than decode', { by: Array(101).fill(['n1', 1]) }, 'malformed'],
    ['with a longer name than decodes', { by: [['n'.repeat(65), 1]] }, 'malformed'],
    ['of a stranger', { replica: 'n5' }, 'not a replica'],
    ['of another key', { formerKey: signerOf(1).publicKey }, 'another key now'],
    ['to the key of another replica', { publicKey: signerOf(1).publicKey }, 'already in use'],
    ['to no key', { publicKey: new Uint8Array(32) }, 'is invalid'],
  ])('%s', (_, of, problem) => {
    const found = ringOf().keys.problem(request(change(of)))
    if (problem === null) expect(found).toBeNull()
    else expect(found).toContain(problem)
  })

  it.each([
    ['the founding keys', replicas],
    ['the newest keys', replicas.map((one, i) => (i === 1 ? named('n2', signerOf(NEW)) : one))],
  ])('makes each key valid in its epochs only, whichever keys are known: %s', (_, known) => {
    const { ring, keys } = ringOf([change()], known)
    const good = [0, 1, 2].map((epoch) =>
      [2, NEW].map((n) => ring.verifyStatement(prepareBy(n, epoch))),
    )
    expect(good).toEqual([
      [true, false],
      [false, true],
      [false, true],
    ])
    expect(keys.newest.map(({ publicKey }) => toHex(publicKey))).toEqual(
      [1, NEW, 3, 4].map((n) => toHex(signerOf(n).publicKey)),
    )
  })

  it('never gives a replica a key that one had before', () => {
    const back = { epoch: 2, formerKey: signerOf(NEW).publicKey, publicKey: signerOf(2).publicKey }
    const problem = ringOf([change()]).keys.problem(request(change(back)))
    expect(problem).toContain('already in use')
  })
})
