import { expect, it } from 'vitest'
import { outcomeOf, type SaveTarget } from '../../../web/dashboard/saving.js'

const unused = () => Promise.reject(new Error('unused'))
const target: SaveTarget<string> = { noun: 'key', isSame: Object.is, read: unused, write: unused }
const [OLD, MINE, OTHER, ABSENT] = [
  { revision: 5, value: 'old' },
  { revision: 6, value: 'mine' },
  { revision: 7, value: 'other' },
  { revision: 0, value: null },
]

it.each([
  ['mine', 'lost', MINE, 'Done', 'was saved'],
  ['mine', 'lost', OLD, 'Pending', 'press Save again'],
  ['mine', 'lost', null, 'Pending', 'may have been saved'],
  ['mine', 'lost', OTHER, 'Conflict', 'may have been saved before'],
  ['mine', 'lost', ABSENT, 'Conflict', 'was deleted since'],
  ['mine', 'mismatch', MINE, 'Done', 'already has this value'],
  ['mine', 'mismatch', OTHER, 'Conflict', 'Nothing was saved'],
  [null, 'lost', ABSENT, 'Done', 'was deleted'],
  [null, 'lost', OLD, 'Pending', 'press Delete again'],
  [null, 'mismatch', OTHER, 'Conflict', 'Nothing was deleted'],
] as const)('a write of %s, %s, followed by %j is %s', (value, response, current, type, text) => {
  expect(outcomeOf({ target, value, revision: OLD.revision, response }, current)).toMatchObject({
    type,
    text: expect.stringContaining(text),
  })
})
