import { expect, it } from 'vitest'
import type { FaultyReplica } from '../../../../src/consensus/fault-injection/byzantine/faulty-replica.js'
import { lyingNewView } from '../../../../src/consensus/fault-injection/byzantine/lying-views.js'

it.each([
  ['n4', [{ view: 2 }]],
  ['n1', []],
])('once n1 is removed, a Byzantine %s asks for the views %j', (id, asked) => {
  const replica = {
    id,
    ticks: 0,
    state: { view: 0, replicas: ['n2', 'n3', 'n4', 'n5'], stable: { index: 0, checkpoints: [] } },
    says: (body: object) => body,
    toVictims: (message: object) => [message],
  }
  expect(lyingNewView().tick!(replica as unknown as FaultyReplica)).toMatchObject(asked)
})
