import { expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import type { Checkpoint } from '../../../src/consensus/pbft/messages.js'
import { findDivergence, isDivergenceResolved } from '../../../src/node/data/divergence.js'
import { MachineHashes } from '../../../src/node/data/machine-hashes.js'
import { divergenceOf } from '../../../src/node/protocols/pbft-divergence.js'

type Known = Record<string, Record<number, string>>

function hashesOf(known: Known) {
  const hashes = Object.entries(known).map(([id, states]) => {
    const all = Object.entries(states).map(([index, hash]) => ({ index: Number(index), hash }))
    return [id, all] as const
  })
  return new Map(hashes)
}

it.each<[string, Known, number, string[] | null]>([
  ['equal states', { n1: { 5: 'a', 9: 'b' }, n2: { 5: 'a', 9: 'b' }, n3: { 5: 'a' } }, 3, null],
  ['no index in common', { n1: { 5: 'a' }, n2: { 6: 'b' } }, 3, null],
  ['one of three', { n1: { 5: 'a' }, n2: { 5: 'x' }, n3: { 5: 'a', 9: 'b' } }, 3, ['n2']],
  [
    'one, at an earlier index',
    { n1: { 5: 'a', 9: 'b' }, n2: { 5: 'x' }, n3: { 5: 'a' } },
    3,
    ['n2'],
  ],
  ['one of two', { n1: { 5: 'a' }, n2: { 5: 'x' } }, 2, []],
  ['two of five that answer', { n1: { 5: 'a' }, n2: { 5: 'a' }, n3: { 5: 'x' } }, 5, []],
])('%s: whose state is wrong', (_, known, members, expected) => {
  expect(findDivergence(hashesOf(known), members)?.members ?? null).toEqual(expected)
})

it.each<[string, Known, string[], boolean]>([
  ['is silent', { n1: { 9: 'a' }, n2: { 9: 'a' } }, ['n3'], false],
  ['has another index', { n1: { 9: 'a' }, n3: { 8: 'x' } }, ['n3'], false],
  ['agrees before the difference', { n1: { 2: 'a' }, n3: { 2: 'a' } }, ['n3'], false],
  ['agrees after it', { n1: { 9: 'a' }, n3: { 9: 'a' } }, ['n3'], true],
  ['has left', { n1: { 9: 'a' } }, [], true],
])('whether a divergence has ended if its member %s', (_, known, more, expected) => {
  const found = { members: ['n3'], equalAt: 0, differsAt: 5 }
  expect(isDivergenceResolved(found, hashesOf(known), ['n1', 'n2', ...more])).toBe(expected)
})

/** Applies entries of 1 ms each. The state is wrong from `wrongFrom` on, and one result at `wrongAt`. */
function member(
  last: number,
  { first = 1, hashMs = 0, wrongFrom = Infinity, wrongAt = 0, isFree = false } = {},
) {
  let calls = 0
  const machine = {
    appliedIndex: first - 1,
    isBetweenEntries: true,
    hash(): string {
      calls++
      return `${this.appliedIndex} ${this.appliedIndex >= wrongFrom}`
    },
  }
  const hashes = new MachineHashes(
    machine,
    SILENT,
    () => machine.appliedIndex + calls * hashMs,
    isFree,
  )
  for (let index = first; index <= last; index++) {
    machine.appliedIndex = index
    hashes.applied(index, [Uint8Array.of(index, Number(index === wrongAt))])
  }
  return { all: hashes.all(), calls }
}

it.each([
  ['that began from a snapshot', { first: 1_500 }, null],
  ['with another state', { wrongFrom: 2_500 }, [2_048, 3_072]],
  ['with another state and a slower hash', { wrongFrom: 2_500, hashMs: 9 }, [2_048, 4_096]],
  ['with another result', { wrongAt: 4_950 }, [4_096, 4_950]],
  ['with another result long ago', { wrongAt: 1_100 }, [1_024, 2_048]],
])('busy members compare themselves with one %s', (_, how, expected) => {
  const all = [member(5_000), member(5_010), member(4_990, how)]
  expect(findDivergence(new Map(all.map((one, i) => [`n${i + 1}`, one.all])), 3)).toEqual(
    expected && { members: ['n3'], equalAt: expected[0], differsAt: expected[1] },
  )
})

it("a machine's hash takes under a hundredth of the time, and one that blocks is given up", () => {
  const { calls, all } = member(100_000, { hashMs: 50 })
  expect(calls * 50).toBeLessThan(1_000)
  expect(all.length).toBeLessThan(1_000)
  expect(member(10_000, { hashMs: 3_000 }).calls).toBe(1)
})

it.each([
  [['a', 'x'], null],
  [['x', 'y'], { members: [], equalAt: 4, differsAt: 8 }],
])('a PBFT replica with digest a that hears %j reports %j', (digests, expected) => {
  const votes = digests.map((digest, i) => ({ sender: `n${i + 2}`, digest }) as Checkpoint)
  const found = divergenceOf({
    ...{ id: 'n1', replicas: ['n1', 'n2', 'n3', 'n4'], diverged: false },
    stable: { index: 4, digest: '', checkpoints: [] },
    ownDigests: new Map([[8, 'a']]),
    checkpoints: new Map([[8, new Map(votes.map((one) => [one.sender, one]))]]),
  })
  expect(found).toEqual(expected)
})

it('busy members with a free hash compare their states long before 1,024 entries', () => {
  const all = [200, 210, 190].map((last, at) =>
    member(last, { isFree: true, wrongFrom: at === 2 ? 100 : Infinity }),
  )
  expect(findDivergence(new Map(all.map((one, i) => [`n${i + 1}`, one.all])), 3)).toEqual({
    members: ['n3'],
    equalAt: 64,
    differsAt: 128,
  })
})
