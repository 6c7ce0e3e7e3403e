import { expect, it } from 'vitest'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { Fetcher, type TargetFile } from '../../../src/replica/state-transfer/fetcher.js'
import { HASHING, partOf, randomBytes, treeOf } from './support.js'

/**
 * 1. A part of one snapshot is being written. 2. Another snapshot is requested. 3. The file of the first is
 * closed, and the write fails.
 */
it('a late write of an abandoned transfer does not affect the next one', () => {
  const content = randomBytes(1, 2_000)
  const tree = treeOf(content)
  const first = { index: 1, digest: tree.digest, bytes: content.length } as SnapshotMeta
  const second = { index: 2, digest: '22'.repeat(32), bytes: 10 } as SnapshotMeta
  const writes: ((ok: boolean) => void)[] = []
  const aborted: number[] = []
  const asked: string[] = []
  const tasks: (() => void)[] = []
  const file = (index: number): TargetFile => ({
    write: (_, done) => void writes.push(done),
    finish: () => {},
    abort: () => void aborted.push(index),
  })
  const fetcher = new Fetcher(
    {
      own: (_, done) => done(null),
      openTarget: ({ index }, done) => done(file(index)),
      ask: (_, __, part) => void asked.push(part),
      leave: () => {},
      received: () => {},
      now: () => 0,
      after: (ms, task) => void (ms === 0 && tasks.push(task)),
    },
    HASHING,
  )
  const failures: string[] = []
  fetcher.fetch('n2', first, (why) => failures.push(`first ${why}`))
  while (writes.length === 0) {
    const name = asked.shift()
    if (name === undefined) throw new Error('nothing is asked')
    fetcher.answered('n2', name, partOf(content, tree, name))
  }
  fetcher.fetch('n3', second, (why) => failures.push(`second ${why}`))
  writes[0]?.(false)
  for (const task of tasks) task()
  expect(failures).toEqual(['first replaced'])
  expect(aborted).toEqual([1])
})
