import { describe, expect, it } from 'vitest'
import { Counter } from '../../../examples/counter/counter.js'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { encodeSnapshotMeta } from '../../../src/consensus/raft/codec.js'
import { NO_CONFIGURATION } from '../../../src/consensus/raft/state.js'
import { SessionMachine } from '../../../src/machine/machine.js'
import { nativeHasher } from '../../../src/node/directory/storage.js'
import type { SnapshotSink } from '../../../src/replica/snapshots/sink.js'
import { Snapshots } from '../../../src/replica/snapshots.js'
import { SNAPSHOT_HEADER_BYTES } from '../../../src/wal/snapshot-file.js'
import { SnapshotStore } from '../../../src/wal/snapshot-store.js'
import { simulatedSurroundings } from '../../support/surroundings.js'

const CONTENT = new Uint8Array(10).fill(3)
const META: SnapshotMeta = {
  index: 7,
  term: 1,
  time: 1,
  configuration: NO_CONFIGURATION,
  digest: '11'.repeat(32),
  bytes: CONTENT.length,
}

function rig() {
  const t = simulatedSurroundings()
  const status = { commitIndex: 0, missing: 0, snapshotIndex: 0 }
  const received: number[] = []
  const store = new SnapshotStore(t.disk, 'snap', {
    newHasher: nativeHasher,
    soon: t.around.clock.soon,
  })
  const snapshots = new Snapshots({
    ...t.around,
    store,
    owner: { status: () => status, received: (_, { index }) => received.push(index) },
  })
  const offer = (meta = META) => {
    const sink = snapshots.incoming.receive('n1', encodeSnapshotMeta(meta), meta.bytes)
    if (typeof sink === 'string') throw new Error(sink)
    return sink
  }
  const created = () => t.calls.filter((call) => call === 'create').length
  return { ...t, snapshots, status, received, offer, created }
}

/** The description of a snapshot with CONTENT. */
function described(): SnapshotMeta {
  const t = rig()
  const written: (SnapshotMeta | null)[] = []
  t.snapshots.writer.write(META, [CONTENT].values(), (meta) => written.push(meta))
  t.run()
  return written[0]!
}

describe("a node's own snapshot", () => {
  it('is tried again ten seconds after the disk was full, which does not stop the node', () => {
    const t = rig()
    t.faults.write = 'ENOSPC'
    const written: unknown[] = []
    t.snapshots.writer.write(META, [CONTENT].values(), (meta) => written.push(meta))
    t.run(9_000)
    expect([t.errors, written]).toEqual([[{ code: 'ENOSPC' }], []])
    t.run(1_100)
    expect([t.failures, written]).toEqual([[], [null]])
  })

  /**
   * No log names the snapshot yet. An error about damaged data would make an operator replace a node that can start
   * again.
   */
  it('is a disk failure if it cannot be read back correctly', () => {
    const t = rig()
    t.snapshots.writer.write(META, [CONTENT].values(), () => {})
    while (!t.calls.includes('datasync')) t.world.step()
    t.disk.alter(t.disk.paths()[0]!, SNAPSHOT_HEADER_BYTES, (bytes) => bytes.fill(0))
    t.run()
    expect(t.failures).toMatchObject([
      { exitCode: 8, message: expect.stringMatching(/^snap\/.*does not read as written/) },
    ])
  })

  /**
   * 1. A peer's snapshot at 7 is being received. 2. The node reaches 7 by its own log, and is about to take a
   * snapshot itself.
   */
  it("releases its captured state if it is replaced by a peer's", () => {
    const t = rig()
    t.offer()
    let isOpen = true
    class Captured extends Counter {
      override *snapshot(): Iterable<Uint8Array> {
        try {
          yield this.query()
          yield this.query()
        } finally {
          isOpen = false
        }
      }
    }
    const written: unknown[] = []
    t.snapshots.writer.write(META, new SessionMachine(new Captured()).snapshot(), (meta) =>
      written.push(meta),
    )
    t.run()
    expect([written, isOpen]).toEqual([[null], false])
  })
})

describe("a peer's snapshot", () => {
  it.each([
    ['is reported once it is on disk', 0, [7]],
    ['is dropped if everything in it was committed meanwhile', 7, []],
  ])('%s', (_, commitIndex, received) => {
    const t = rig()
    const sink = t.offer(described())
    sink.chunk(0, CONTENT, () => {
      t.status.commitIndex = commitIndex
      sink.finish(() => {})
    })
    t.run()
    expect(t.received).toEqual(received)
    expect(t.disk.paths()).toHaveLength(received.length)
  })

  it.each([
    ['once the first has delivered it', (first) => first.finish(() => {}), 100, [7]],
    ['once the first has failed', (first) => first.abort(), 100, []],
    ['before it gives up', () => {}, 1_100, []],
  ] satisfies [string, (first: SnapshotSink) => void, number, number[]][])(
    'is refused to a second sender only %s',
    (_, end, ms, received) => {
      const t = rig()
      const first = t.offer(described())
      first.chunk(0, CONTENT, () => {})
      const answers: boolean[] = []
      t.offer(described()).chunk(0, CONTENT, (ok) => answers.push(ok))
      t.run(7_000)
      expect(answers).toEqual([])
      end(first)
      t.run(ms)
      expect([answers, t.received, t.created()]).toEqual([[false], received, 1])
      t.run(10_000)
      expect(answers).toEqual([false])
    },
  )

  it.each([
    ['waits for that of another peer during a repair', 5, 1_000, [true, false]],
    ['replaces that of a stalled peer during a repair', 5, 9_000, [false, true]],
    ['does not wait for that of a former leader', 0, 1_000, [true, true]],
  ])('%s', (_, missing, silentMs, expected) => {
    const t = rig()
    t.status.missing = missing
    const first = t.offer()
    t.run(silentMs)
    const accepted: boolean[] = []
    for (const [at, sink] of [first, t.offer({ ...META, index: 8 })].entries())
      sink.chunk(0, CONTENT, (ok) => {
        accepted[at] = ok
      })
    t.run(9_000)
    expect(accepted).toEqual(expected)
  })

  it('is dropped without a failure if it has another content than was announced', () => {
    const t = rig()
    const sink = t.offer()
    const problems: unknown[] = []
    sink.chunk(0, CONTENT, () => sink.finish((problem) => problems.push(problem)))
    t.run()
    expect(problems).toEqual([expect.any(String)])
    expect([t.received, t.failures, t.disk.paths()]).toEqual([[], [], []])
  })

  /**
   * 1. A leader disconnects in the middle of a snapshot. 2. The write of its last chunk begins when the file is
   * already closed.
   */
  it.each([false, true])(
    'stops the node by a failed write unless it was cancelled: %s',
    (isCancelled) => {
      const t = rig()
      const sink = t.offer()
      t.run()
      t.faults.write = 'EBADF'
      sink.chunk(0, CONTENT, () => {})
      if (isCancelled) sink.abort()
      t.run()
      expect(t.failures).toHaveLength(isCancelled ? 0 : 1)
    },
  )

  /**
   * 1. A follower is behind, and its disk has space only for the log. 2. Without this rule it would stop at each
   * snapshot that it receives, and no longer vote.
   */
  it.each(['create', 'write'] as const)(
    'is rejected on a full disk, and the next one waits for seconds (%s fails)',
    (operation) => {
      const t = rig()
      t.faults[operation] = 'ENOSPC'
      const taken: boolean[] = []
      const send = () => {
        const sink = t.offer()
        sink.chunk(0, CONTENT, (ok) => {
          taken.push(ok)
          sink.abort()
        })
      }
      send()
      t.run()
      send()
      t.run(7_000)
      expect([taken, t.created()]).toEqual([[false], 1])
      t.run(1_000)
      expect([taken, t.created(), t.failures]).toEqual([[false, false], 2, []])
    },
  )
})
