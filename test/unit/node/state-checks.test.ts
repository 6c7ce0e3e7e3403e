import { expect, it } from 'vitest'
import { findCorrupt } from '../../../src/node/data/state-checks.js'

type Known = Record<string, Record<number, string>>

function corrupt(known: Known, members: number) {
  const hashes = Object.entries(known).map(([id, states]) => {
    const all = Object.entries(states).map(([index, hash]) => ({ index: Number(index), hash }))
    return [id, all] as const
  })
  return findCorrupt(new Map(hashes), members)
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
  expect(corrupt(known, members)).toEqual(expected)
})
