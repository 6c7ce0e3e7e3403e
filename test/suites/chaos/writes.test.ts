/** The check of what etcd's Go client has observed finds each kind of violation. */
import { expect, it } from 'vitest'
import { judgeWrites } from './support/writes.js'

const a1 = { key: 'a', value: 1, version: 1, revision: 2 }
const b1 = { key: 'b', value: 2, version: 1, revision: 3 }
const a2 = { key: 'a', value: 3, version: 2, revision: 4 }
const again = { ...a2, value: 1 }
const all = [a1, b1, a2]
const correct = {
  operations: [{ value: [1, 3], revision: 4 }],
  watches: [all, all],
  stored: [a2, b1],
}

it('accepts a correct run', () => expect(judgeWrites(correct)).toEqual([]))

it.for([
  [
    'a write that is applied twice',
    { watches: [[a1, b1, again]], stored: [again, b1] },
    'applied again',
  ],
  ['a lost write', { operations: [{ value: 9, revision: 4 }] }, 'have no event'],
  ['a skipped event', { watches: [[b1, a2]] }, 'follows no event'],
  ["a key's skipped last event", { watches: [[a1, a2]] }, 'is stored'],
  ['a repeated event', { watches: [all, [a1, b1, b1, a2]] }, 'arrived after'],
  ['reordered events', { watches: [[b1, a1, a2]] }, 'arrived after'],
  ['an altered event', { watches: [all, [{ ...a1, value: 7 }, b1, a2]] }, 'differ from watch 0'],
])('rejects %s', ([, changed, text]) => {
  expect(judgeWrites({ ...correct, ...changed }).join()).toContain(text)
})
