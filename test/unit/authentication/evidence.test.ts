import { describe, expect, it } from 'vitest'
import { type Contradiction, Evidence } from '../../../src/consensus/authentication/evidence.js'
import type { Checkpoint, Commit, Proposed } from '../../../src/consensus/pbft/messages.js'

const A = 'aa'.repeat(32)
const B = 'bb'.repeat(32)
/** The first byte of an invalid signature. */
const FORGED = 0

function signature(fill: number): Uint8Array {
  return new Uint8Array(64).fill(fill)
}

function commit(sender: string, at: { view: number; index: number }, digest: string): Commit {
  return {
    type: 'Commit',
    sender,
    epoch: 1,
    ...at,
    digest,
    signature: signature(digest === A ? 1 : 2),
  }
}

function proposed(sender: string, digest: string): Proposed {
  const at = { view: 0, index: 5, digest }
  return { type: 'Proposed', sender, epoch: 1, ...at, signature: signature(3) }
}

function checkpoint(sender: string, digest: string): Checkpoint {
  return { type: 'Checkpoint', sender, epoch: 1, index: 128, digest, signature: signature(4) }
}

function listen(): { evidence: Evidence; told: Contradiction[] } {
  const told: Contradiction[] = []
  const evidence = new Evidence(
    (found) => told.push(found),
    ({ signature }) => signature[0] !== FORGED,
  )
  return { evidence, told }
}

describe('two contradictory statements', () => {
  it('are kept with both signatures and reported once, however often they are received', () => {
    const { evidence, told } = listen()
    const at = { view: 3, index: 7 }
    evidence.hear([commit('n4', at, A), commit('n4', at, B)])
    evidence.hear([commit('n4', at, B), commit('n4', at, A)])
    expect(told).toEqual([
      {
        replica: 'n4',
        kind: 'Commit',
        epoch: 1,
        ...at,
        first: { digest: A, signature: signature(1) },
        second: { digest: B, signature: signature(2) },
      },
    ])
    expect(evidence.contradictions).toEqual(told)
  })

  it('can be proposals and checkpoints too', () => {
    const { evidence } = listen()
    evidence.hear([proposed('n1', A), checkpoint('n2', A), proposed('n1', B), checkpoint('n2', B)])
    expect(evidence.contradictions.map(({ replica, kind }) => [replica, kind])).toEqual([
      ['n1', 'Proposed'],
      ['n2', 'Checkpoint'],
    ])
  })

  it.each([
    ['the same again', commit('n4', { view: 3, index: 7 }, A)],
    ['in another view', commit('n4', { view: 4, index: 7 }, B)],
    ['for another index', commit('n4', { view: 3, index: 8 }, B)],
    ['of another replica', commit('n3', { view: 3, index: 7 }, B)],
    ['of another epoch', { ...commit('n4', { view: 3, index: 7 }, B), epoch: 2 }],
  ])('are not contradictory: %s', (_, second) => {
    const { evidence, told } = listen()
    evidence.hear([commit('n4', { view: 3, index: 7 }, A), second])
    expect(told).toEqual([])
  })

  it('of one replica use only its own, limited share of the memory', () => {
    const { evidence, told } = listen()
    evidence.hear([commit('n1', { view: 0, index: 1 }, A)])
    for (let index = 1; index <= 10_000; index++) {
      const at = { view: 0, index }
      evidence.hear([commit('n4', at, A), commit('n4', at, B)])
    }
    expect(told.length).toBe(8)
    // An earlier statement of n1 is still stored.
    evidence.hear([commit('n1', { view: 0, index: 1 }, B)])
    expect(evidence.contradictions.map(({ replica }) => replica)).toContain('n1')
  })

  it('are detected even if one of the two was stored unverified', () => {
    for (const order of ['aside first', 'aside last']) {
      const { evidence, told } = listen()
      const at = { view: 3, index: 7 }
      if (order === 'aside last') evidence.hear([commit('n4', at, B)])
      evidence.putAside(commit('n4', at, A))
      if (order === 'aside first') evidence.hear([commit('n4', at, B)])
      const digests = told.map(({ first, second }) => [first.digest, second.digest].sort())
      expect(digests, order).toEqual([[A, B]])
      expect(told[0]?.first.signature).not.toEqual(told[0]?.second.signature)
    }
  })

  it('are not reported if one of them turns out to be forged', () => {
    const { evidence, told } = listen()
    const at = { view: 3, index: 7 }
    evidence.putAside({ ...commit('n4', at, A), signature: signature(FORGED) })
    evidence.hear([commit('n4', at, B)])
    evidence.putAside({ ...commit('n4', at, A), signature: signature(FORGED) })
    expect(told).toEqual([])
    // From now on the stored statement counts.
    evidence.hear([commit('n4', at, A)])
    expect(told.length).toBe(1)
  })

  it('are kept with copies of the signatures, so that the messages can be released', () => {
    const { evidence } = listen()
    const buffer = new Uint8Array(1_000).fill(9)
    const first = {
      ...commit('n4', { view: 0, index: 1 }, A),
      signature: buffer.subarray(100, 164),
    }
    evidence.hear([first, commit('n4', { view: 0, index: 1 }, B)])
    expect(evidence.contradictions[0]?.first.signature.buffer.byteLength).toBe(64)
  })
})
