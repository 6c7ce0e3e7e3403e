import { expect, it } from 'vitest'
import { RELEASES, withShop } from './shop-scene.js'

it.each(['raft', 'pbft'] as const)(
  'over %s, a member that restores a wrong state stops, and starts again with fixed code',
  { tags: ['slow'] },
  (protocol) =>
    withShop({ protocol, snapshotEntries: 32 }, async (scene, member) => {
      await scene.buy(protocol === 'raft' ? 70 : 140)
      await scene.stop(member)
      const restore = (chunks: Iterable<unknown>) => void [...chunks]
      scene.code.set(member, () => ({ ...RELEASES.first.create(), restore }))
      member.mayEnd = true
      member.start()
      await scene.until('it is refused', () => {
        expect(member.node?.status.notReady()).not.toBeNull()
        return member.process === null
      })
      const message = expect.stringContaining('differs from the saved one')
      expect(member.error).toMatchObject({ exitCode: 7, message })
      scene.code.delete(member)
      await scene.start(member)
      expect(await scene.prices()).toEqual([10])
    }),
)
