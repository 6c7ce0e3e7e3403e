/** The problems that a node reports about a defined machine. */
import { expect, it } from 'vitest'
import { withShop } from './shop-scene.js'

it.each(['raft', 'pbft'] as const)(
  'over %s, the advice for diverged states first suspects the code',
  { tags: ['slow'] },
  (protocol) =>
    withShop({ protocol }, async (_, { node }) => {
      // A logged divergence would fail the simulated run.
      Object.defineProperty(node!.status, 'divergence', {
        value: { members: ['n3'], equalAt: 1, differsAt: 2 },
      })
      const next = expect.stringMatching(/^first suspect the state machine's code.* Then .*n3/)
      expect(node!.status.problems.list()).toMatchObject([{ kind: 'corrupt', next }])
    }),
)
