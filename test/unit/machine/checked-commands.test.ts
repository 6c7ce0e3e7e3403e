import { expect, it } from 'vitest'
import { CheckedCommands, decodeChecked } from '../../../src/machine/kv/checked-commands.js'
import { command, op, txn } from './helpers.js'

const putting = (...keys: string[]) =>
  command.txn(txn({ success: keys.map((key) => op.put({ key, value: 'v' })) }))

it('decodes a proposed Txn once', () => {
  const checked = new CheckedCommands()
  const proposed = checked.toPropose(putting('a', 'b'))
  expect(checked.toApply(putting('a', 'b'))).toBe(proposed)
})

it('decodes and checks any other Txn of the same length', () => {
  const checked = new CheckedCommands()
  checked.toPropose(putting('a', 'b'))
  expect(checked.toApply(putting('a', 'c'))).toEqual(decodeChecked(putting('a', 'c')))
  expect(checked.toApply(putting('a', 'a')).type).toBe('Refused')
})
