/**
 * MACs on COMMITs: which verifications they save, and what a replica can achieve with a valid MAC on an invalid
 * signature.
 */
import { describe, expect, it } from 'vitest'
import {
  CommitMacs,
  splitMacs,
  VERIFIED_ONE_IN,
} from '../../../src/consensus/authentication/commit-macs.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { decodeMessage, encodeMessage } from '../../../src/consensus/pbft/codec.js'
import { signedBytes } from '../../../src/consensus/pbft/encoding.js'
import type { Commit } from '../../../src/consensus/pbft/messages.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { CLUSTER, named, signerOf } from '../../support/keys.js'

const SIGNERS = [1, 2, 3, 4].map(signerOf)
const REPLICAS = SIGNERS.map((signer, i) => named(`n${i + 1}`, signer))
/** Random values at which the signature is verified in spite of a valid MAC, and at which it is not. */
const LOOKS = 0
const LOOKS_NOT = 1 / VERIFIED_ONE_IN

class Replica {
  readonly keyring: Keyring
  readonly macs: CommitMacs
  readonly hollow: string[] = []
  draw = LOOKS_NOT

  constructor(n: 1 | 2 | 3 | 4, clusterId = CLUSTER) {
    const [suite, signer] = [nodeSuite, SIGNERS[n - 1]!]
    const known = { suite, clusterId, epoch: 0, replicas: REPLICAS }
    this.keyring = new Keyring({ ...known, clients: [], allowAnonymousClients: false })
    this.macs = new CommitMacs(
      `n${n}`,
      { ...known, signer },
      {
        verify: (commit) => this.keyring.verifyStatement(commit),
        random: () => this.draw,
        onHollow: (sender) => this.hollow.push(sender),
      },
    )
  }

  /** Returns whether the COMMIT counts, and how many signatures were verified for that. */
  hear(bytes: Uint8Array): [boolean, number] {
    const maced = splitMacs(bytes)!
    const commit = decodeMessage(maced.bytes) as Commit
    const before = this.keyring.counters.verifications
    const counts = this.macs.isVouchedFor(commit, maced)
    return [counts, this.keyring.counters.verifications - before]
  }
}

const N1 = new Replica(1)

function commitOf(n: 1 | 2 | 3 | 4, index: number): Commit {
  const of = { view: 0, index, digest: '11'.repeat(32), epoch: 0, sender: `n${n}` }
  const body = { type: 'Commit', ...of, signature: new Uint8Array(0) } as const
  return { ...body, signature: SIGNERS[n - 1]!.sign(signedBytes(CLUSTER, body)) }
}

/** A COMMIT with the signature of something else. */
const hollow = (index: number): Commit => ({
  ...commitOf(1, index),
  signature: commitOf(1, 99).signature,
})
const said = (commit: Commit, by = N1): Uint8Array => by.macs.macedOf(encodeMessage(commit))

describe('a COMMIT with MACs', () => {
  it('is accepted by each other replica without verifying its signature', () => {
    const bytes = said(commitOf(1, 5))
    for (const n of [2, 3, 4] as const) expect(new Replica(n).hear(bytes)).toEqual([true, 0])
  })

  it('is the same bytes for all receivers', () => {
    const encoded = encodeMessage(commitOf(1, 5))
    expect(N1.macs.macedOf(encoded)).toBe(N1.macs.macedOf(encoded))
  })

  it.each<[string, Uint8Array]>([
    ['of another replica than it names', said(commitOf(3, 5))],
    ['that its receiver sent itself', said(commitOf(2, 5), new Replica(2))],
    ['of another cluster', said(commitOf(1, 5), new Replica(1, 'c2'))],
    ['without any', encodeMessage(commitOf(1, 5))],
    [
      'that was changed on its way',
      said(commitOf(1, 5)).map((byte, i, all) => (i === all.length - 1 ? byte ^ 1 : byte)),
    ],
    [
      'whose MACs end too soon',
      Uint8Array.of(255, 16, ...new Uint8Array(16), ...encodeMessage(commitOf(1, 5))),
    ],
  ])('%s is accepted only if its signature is valid', (_, bytes) => {
    expect(new Replica(2).hear(bytes)).toEqual([false, 0])
  })

  it('is not accepted as the message of another replica', () => {
    const n2 = new Replica(2)
    expect(n2.hear(said(commitOf(1, 5)))).toEqual([true, 0])
    expect(n2.hear(said(commitOf(3, 5)))).toEqual([false, 0])
  })

  it('cannot be decoded if its MACs are longer than the message', () => {
    expect(splitMacs(Uint8Array.of(255, 64, 1, 2, 3))).toBe(null)
  })
})

describe('a replica with good MACs and bad signatures', () => {
  it('26: is detected once a signature is checked, and from then on all its signatures are', () => {
    const n2 = new Replica(2)
    expect(n2.hear(said(hollow(5)))).toEqual([true, 0])
    n2.draw = LOOKS
    expect(n2.hear(said(hollow(6)))).toEqual([false, 1])
    n2.draw = LOOKS_NOT
    expect(n2.hear(said(hollow(7)))).toEqual([false, 0])
    expect(n2.hear(said(commitOf(1, 8)))).toEqual([false, 0])
    expect(n2.hollow).toEqual(['n1'])
    // The other replicas are still accepted by their MACs.
    expect(n2.hear(said(commitOf(3, 8), new Replica(3)))).toEqual([true, 0])
  })

  it('is detected before its commits are sent as proof, which then does not happen', () => {
    const n2 = new Replica(2)
    const others = [commitOf(2, 5), commitOf(3, 5)]
    expect(n2.macs.areShowable([...others, commitOf(1, 5)])).toBe(true)
    // It does not verify its own.
    expect(n2.keyring.counters.verifications).toBe(2)
    expect(n2.macs.areShowable([...others, hollow(5)])).toBe(false)
    expect(n2.hollow).toEqual(['n1'])
    expect(n2.hear(said(commitOf(1, 6)))).toEqual([false, 0])
  })
})
