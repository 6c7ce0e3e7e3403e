import { expect, test } from 'vitest'
import { History } from '../../../../src/self-test/nodes/history.js'

const change = (revision: number, value: string | null, key = 'a') => ({ revision, key, value })

/** a=v1 at revision 2, and a=v2 at 3. v3 was sent, too. */
function setup(): History {
  const history = new History()
  for (let n = 0; n < 3; n++) history.newValue()
  history.add([change(2, 'v1'), change(3, 'v2')])
  return history
}

test('accepts answers that agree with the watch', () => {
  const history = setup()
  history.wrote(change(3, 'v2'), 2)
  history.read(change(2, 'v1'), 2)
  history.rejected('v3')
  history.add([change(4, null), change(4, 'other', 'b')])
  expect(history.operations.ok).toBe(2)
})

test.each<[string, string, (history: History) => void]>([
  ['a revision is left out', 'watch', (h) => h.add([change(5, 'v3')])],
  ['a revision is repeated', 'watch', (h) => h.add([change(3, 'v3')])],
  ['a value is written twice', 'exactly-once', (h) => h.add([change(4, 'v1')])],
  ['a written value is rejected', 'not-executed', (h) => h.rejected('v2')],
  ['a read is stale', 'linearizable', (h) => h.read(change(2, 'v1'), 3)],
  ['a read has a wrong value', 'read', (h) => h.read(change(3, 'v1'), 3)],
  ['a write goes back in time', 'linearizable', (h) => h.wrote(change(3, 'v2'), 3)],
  [
    'a rejected value is written later',
    'not-executed',
    (h) => {
      h.rejected('v3')
      h.add([change(4, 'v3')])
    },
  ],
  [
    'an acknowledged write is lost',
    'acknowledged',
    (h) => {
      h.wrote(change(4, 'v3'), 3)
      h.add([change(4, null)])
    },
  ],
])('fails if %s', (_, invariant, act) => {
  expect(() => act(setup())).toThrow(expect.objectContaining({ invariant }))
})
