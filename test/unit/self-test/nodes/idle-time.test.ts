/** The agreed time of an idle cluster survives a restart of all its members. */
import { expect, it } from 'vitest'
import { defineMachine, stateMap } from '../../../../src/define/index.js'
import { embed } from '../../../../src/node/create-node.js'
import { RECORD, withShop } from './shop-scene.js'

const timer = defineMachine({
  name: 'shop',
  state: { ends: stateMap<number>() },
  commands: {
    buy({ ends, context }, ms: number) {
      ends.set('at', context.time + ms)
      return context.time + ms
    },
  },
  advance: ({ ends, context }) =>
    void (Number(ends.get('at')) <= context.time && ends.delete('at')),
  nextDeadline: ({ ends }) => ends.get('at'),
})

const CASES = [
  ['raft', 3, 3],
  ['raft', 1, 3],
  ['pbft', 4, 0],
] as const

it.each(process.env.QUORATE_TESTS === 'all' ? CASES : CASES.slice(0, 1))(
  'over %s with %i members, a power cut delays a deadline by at most 5 s and the downtime',
  { tags: ['slow'] },
  (protocol, members, idleEntries) =>
    withShop({ protocol, members }, async (scene, first, all) => {
      const { cluster } = scene
      await scene.stop(...all)
      for (const member of all) scene.code.set(member, timer.create)
      await scene.start(...all)
      const { buy } = timer.connect(await cluster.loadedQuorate('client'))
      // A leadership transfer after the start would add an entry.
      await cluster.sleep(3_000)
      const deadline = await buy(24_000)
      const began = cluster.world.now
      const applied = () => first.node!.replica.appliedIndex()
      await cluster.sleep(2_000)
      const [index, record] = [applied(), first.disk.readNow(RECORD)]
      await cluster.sleep(16_000)
      expect([applied() - index, first.disk.readNow(RECORD)]).toEqual([idleEntries, record])
      for (const { node } of all) {
        const { time = 0 } = embed(node!, { dataDir: '' }).status()
        expect(Math.abs(deadline - time - 6_000)).toBeLessThan(1_000)
      }

      const stopped = cluster.world.now
      for (const member of all) member.kill('power')
      await scene.start(...all)
      const downMs = cluster.world.now - stopped
      await scene.until('it expires', () => first.node!.replica.machine.time >= deadline)
      expect(cluster.world.now - began - 24_000).toBeLessThan(downMs + 5_000)

      const last = applied()
      await cluster.sleep(6_000)
      expect(applied()).toBe(last)
    }),
)
