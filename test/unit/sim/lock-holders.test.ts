import { expect, it } from 'vitest'
import { LockHolders } from '../../../src/sim/etcd/lock-holders.js'

it('a lock may have a second holder only if the first has lost or released it', () => {
  const lock = new LockHolders()
  lock.took('1')
  lock.took('2')
  expect(() => lock.check(() => true)).toThrow('leases 1 and 2 hold one lock')
  lock.check((lease) => lease === '2')
  lock.releases('1')
  lock.check(() => true)
})
