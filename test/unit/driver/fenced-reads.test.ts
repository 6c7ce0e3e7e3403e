import { describe, expect, it } from 'vitest'
import type { ReadFence } from '../../../src/consensus/contract.js'
import { FencedReads } from '../../../src/replica/driver/fenced-reads.js'

/** The core has executed index 4 and prepared 5. */
function setUp() {
  const core = { fence: { epoch: 2, index: 5 } as ReadFence | null, readFence: () => core.fence }
  const tasks: (() => void)[] = []
  const reads = new FencedReads(core, { inOrder: (task) => void tasks.push(task) }, 2)
  const ended: (number | null)[] = []
  const add = () => reads.add(4, 100, (epoch) => ended.push(epoch))
  const work = () => {
    for (const task of tasks.splice(0)) task()
  }
  return { core, reads, ended, add, work }
}

describe('a read that is not ordered', () => {
  it('waits for the fence of its arrival, and then for the machine', () => {
    const { core, reads, ended, add, work } = setUp()
    add()
    core.fence = { epoch: 2, index: 9 }
    reads.release(4, 0)
    work()
    reads.release(5, 0)
    expect(ended).toEqual([])
    work()
    expect(ended).toEqual([2])
  })

  it.each([null, { epoch: 3, index: 5 }])(
    'is declined if its fence has ended the epoch: %o',
    (fence) => {
      const { core, reads, ended, add, work } = setUp()
      add()
      core.fence = fence
      reads.release(5, 0)
      work()
      expect(ended).toEqual([null])
    },
  )

  it('is declined above the limit and at its deadline, which frees its place', () => {
    const { reads, ended, add } = setUp()
    for (let i = 0; i < 3; i++) add()
    expect(ended).toEqual([null])
    reads.release(4, 100)
    add()
    expect(ended).toEqual([null, null, null])
  })
})
