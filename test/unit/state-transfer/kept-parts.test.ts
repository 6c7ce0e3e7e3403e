/** How long received parts are kept, and unreadable snapshots are remembered. */
import { expect, it } from 'vitest'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { FETCHER_LIMITS, Fetcher } from '../../../src/replica/state-transfer/fetcher.js'
import { PartServer } from '../../../src/replica/state-transfer/part-server.js'
import { TreeCache } from '../../../src/replica/state-transfer/tree-cache.js'
import { HASHING, randomBytes, treeOf } from './support.js'

const content = randomBytes(1, 5_000)

const tree = treeOf(content)

const target = { index: 7, digest: tree.digest, bytes: content.length } as SnapshotMeta

/** A fetcher whose peers do not have the snapshot, on a clock that the test controls. */
function fetching() {
  const due: { at: number; task: () => void }[] = []
  let now = 0
  const own: ((part: Uint8Array | null) => void)[] = []
  const seen = { aborts: 0 }
  const fetcher = new Fetcher(
    {
      own: (_, done) => own.push(done),
      openTarget: (_, done) =>
        done({ write: (_content, ok) => ok(true), finish: () => {}, abort: () => seen.aborts++ }),
      ask: () => {},
      leave: () => {},
      received: () => {},
      now: () => now,
      after: (ms, task) => due.push({ at: now + ms, task }),
    },
    HASHING,
  )
  const wait = (ms: number): void => {
    const end = now + ms
    for (;;) {
      due.sort((a, b) => a.at - b.at)
      if (due[0] === undefined || due[0].at > end) break
      const next = due.shift()!
      now = next.at
      next.task()
    }
    now = end
  }
  return { fetcher, own, seen, wait }
}

/**
 * 1. A source does not have the snapshot, and received parts are kept for a minute. 2. Just before that ends,
 * another source is asked, and does not have it either.
 */
it('keeps received parts for the same time after each attempt', () => {
  const { fetcher, own, seen, wait } = fetching()
  for (const from of ['n1', 'n2']) {
    fetcher.fetch(from, target, () => {})
    own.shift()?.(null)
    fetcher.answered(from, tree.digest, null)
    wait(FETCHER_LIMITS.keepMs - 1_000)
  }
  expect(seen.aborts).toBe(0)
  wait(2_000)
  expect(seen.aborts).toBe(1)
})

/** 1. A source does not have the snapshot. 2. A part is still being read from this node's own slow disk. */
it('drops received parts also if writing them took longer than they are kept', () => {
  const { fetcher, own, seen, wait } = fetching()
  fetcher.fetch('n1', target, () => {})
  own.shift()?.(null)
  fetcher.answered('n1', tree.digest, tree.node(tree.digest))
  own.shift()?.(null)
  const [asked] = fetcherParts()
  fetcher.answered('n1', asked, null)
  wait(FETCHER_LIMITS.keepMs + 1_000)
  expect(own).toHaveLength(1)
  own.shift()?.(null)
  wait(FETCHER_LIMITS.keepMs + 1_000)
  expect(seen.aborts).toBe(1)
})

/** The first part below the root. */
function fetcherParts(): [string] {
  const node = tree.node(tree.digest)!
  return [Buffer.from(node.subarray(1, 33)).toString('hex')]
}

/** Otherwise it would be read from its start again for each part of the state that this node fetches. */
it('does not open an unreadable snapshot again for each part', async () => {
  let opened = 0
  const partServer = new PartServer(
    {
      newest: () => 7,
      open: (_, done) => {
        opened++
        setImmediate(done, null)
      },
      soon: setImmediate,
    },
    new TreeCache(HASHING),
  )
  for (let i = 0; i < 100; i++)
    expect(await new Promise((done) => partServer.part('11'.repeat(32), done))).toBeNull()
  expect(opened).toBeLessThan(5)
})
