/**
 * The fetcher with real snapshot files on a disk in memory, and peers on a simulated network: correct, faulty,
 * silent and slow ones.
 */
import { describe, expect, it } from 'vitest'
import { concat, toHex } from '../../../src/base/bytes.js'
import { nextInt, seededRandom } from '../../../src/base/random.js'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { Snapshots } from '../../../src/replica/snapshots.js'
import { Fetcher, type FetcherLimits } from '../../../src/replica/state-transfer/fetcher.js'
import { PartServer } from '../../../src/replica/state-transfer/part-server.js'
import type { PartName } from '../../../src/replica/state-transfer/tree.js'
import { TreeCache } from '../../../src/replica/state-transfer/tree-cache.js'
import { MemoryFileSystem } from '../../../src/wal/memory-file-system.js'
import { SnapshotStore } from '../../../src/wal/snapshot-store.js'
import { simulatedSurroundings } from '../../support/surroundings.js'
import { HASHING, partOf, randomBytes, treeOf } from './support.js'

const LIMITS: FetcherLimits = {
  window: 4,
  againMs: 50,
  sourceTimeoutMs: 200,
  turnMs: 2_000,
  keepMs: 10_000,
}

/** A clock and a queue of tasks, ordered by time. */
class Turns {
  now = 0
  #n = 0
  #due: { at: number; n: number; task: () => void }[] = []

  after(ms: number, task: () => void): void {
    this.#due.push({ at: this.now + ms, n: this.#n++, task })
  }

  /** Returns false if no task is left before `until`. */
  step(until: number): boolean {
    this.#due.sort((a, b) => a.at - b.at || a.n - b.n)
    const next = this.#due[0]
    if (next === undefined || next.at > until) return false
    this.#due.shift()
    this.now = next.at
    next.task()
    return true
  }
}

/** The disk and part server of one node. */
class Node {
  readonly store: SnapshotStore
  readonly snapshots: Snapshots
  readonly partServer: PartServer
  readonly fs: MemoryFileSystem
  snapshot: SnapshotMeta | null = null
  readonly trees = new TreeCache(HASHING)
  /** The duration of each disk operation, and their number. */
  diskMs = 0
  operations = 0

  constructor(turns: Turns) {
    this.fs = new MemoryFileSystem({
      soon: (_operation, _path, task) => {
        this.operations++
        turns.after(this.diskMs, task)
      },
    })
    this.store = new SnapshotStore(this.fs, '/snap', {
      newHasher: this.trees.newHasher,
      soon: (task) => turns.after(0, task),
    })
    const { around } = simulatedSurroundings()
    this.snapshots = new Snapshots({
      ...around,
      clock: { ...around.clock, soon: (task) => turns.after(0, task) },
      store: this.store,
      owner: {
        status: () => ({ commitIndex: 0, missing: 0, snapshotIndex: 0 }),
        received: () => {},
      },
    })
    this.partServer = new PartServer(
      {
        newest: () => this.snapshot?.index ?? 0,
        open: (index, done) => this.snapshots.outgoing.openParts(index, done),
        soon: (task) => turns.after(0, task),
      },
      this.trees,
    )
  }

  hold(turns: Turns, index: number, content: Uint8Array): SnapshotMeta {
    this.store.write(index, [content], (_error, file) => {
      if (file === null) throw new Error('not written')
      const configuration = { voters: [], votersOutgoing: [], learners: [], learnersNext: [] }
      this.snapshot = { ...file, term: 0, time: 0, configuration } as unknown as SnapshotMeta
    })
    while (turns.step(turns.now));
    if (this.snapshot === null) throw new Error('not held')
    return this.snapshot
  }
}

type Answer = (part: Uint8Array | null) => { part: Uint8Array | null; afterMs?: number } | null

const HONEST: Answer = (part) => ({ part })
const SILENT: Answer = () => null

function fetching(content: Uint8Array, answers: { [id: string]: Answer }, own?: Uint8Array) {
  const turns = new Turns()
  const source = new Node(turns)
  const target = source.hold(turns, 70, content)
  const self = new Node(turns)
  if (own !== undefined) self.hold(turns, 40, own)
  const asked: { from: string; part: PartName }[] = []
  const failures: string[] = []
  let receivedFrom: string | null = null
  const fetcher: Fetcher = new Fetcher(
    {
      own: (name, done) => self.partServer.part(name, done),
      openTarget: (meta, done) => self.snapshots.incoming.openTarget(meta, done),
      ask: (from, snapshot, part) => {
        asked.push({ from, part })
        source.partServer.partOf(snapshot, part, (found) => {
          const answer = answers[from]?.(found) ?? null
          if (answer !== null)
            turns.after(answer.afterMs ?? 1, () => fetcher.answered(from, part, answer.part))
        })
      },
      leave: () => {},
      received: (from) => {
        receivedFrom = from
      },
      now: () => turns.now,
      after: (ms, task) => turns.after(ms, task),
    },
    HASHING,
    LIMITS,
  )
  /** Like the core, it continues with the next source after a failure. */
  const run = (order: readonly string[], untilMs = 60_000): string | null => {
    let turn = 0
    const next = (): void => {
      const from = order[turn++ % order.length] ?? ''
      fetcher.fetch(from, target, (why) => {
        failures.push(`${from} ${why}`)
        next()
      })
    }
    next()
    while (receivedFrom === null && turns.step(untilMs));
    while (turns.step(turns.now));
    return receivedFrom
  }
  const fileOf = (index: number) => {
    let bytes: Uint8Array | null = null
    self.store.read({ ...target, index }, (_error, pieces) => {
      bytes = pieces === null ? null : concat(pieces)
    })
    while (turns.step(turns.now));
    return bytes
  }
  return { run, fetcher, asked, failures, target, source, self, turns, file: () => fileOf(70) }
}

describe('a snapshot is fetched', () => {
  it('completely from one correct source, with one request per part', () => {
    const content = randomBytes(1, 6_000)
    const { run, asked, failures, fetcher, file } = fetching(content, { a: HONEST })
    expect(run(['a'])).toBe('a')
    expect(file()).toEqual(content)
    expect(failures).toEqual([])
    expect(new Set(asked.map(({ part }) => part)).size).toBe(asked.length)
    expect(fetcher.counts).toEqual({ fetched: asked.length, ours: 0, wrong: 0 })
  })

  it('if it is empty', () => {
    const { run, file } = fetching(new Uint8Array(0), { a: HONEST })
    expect(run(['a'])).toBe('a')
    expect(file()).toEqual(new Uint8Array(0))
  })

  it('without the parts that the previous own snapshot contains', () => {
    const own = randomBytes(1, 20_000)
    // A range in the middle differs, and the header is three bytes longer.
    const content = concat([
      randomBytes(8, 3),
      own.slice(0, 9_000),
      randomBytes(9, 50),
      own.slice(9_050),
    ])
    const { run, asked, fetcher, file } = fetching(content, { a: HONEST }, own)
    expect(run(['a'])).toBe('a')
    expect(file()).toEqual(content)
    const ours = treeOf(own)
    const theirs = treeOf(content)
    const chunks = asked.filter(({ part }) => theirs.chunk(part) !== null)
    for (const { part } of chunks) expect(ours.chunk(part)).toBeNull()
    expect(theirs.chunkCount).toBeGreaterThan(150)
    // The chunks with changes, and those until the boundaries are the same again.
    expect(chunks.length).toBeLessThan(12)
    expect(fetcher.counts.ours).toBeGreaterThan(140)
  })

  it('without any request if the previous own snapshot is identical', () => {
    const content = randomBytes(1, 5_000)
    const { run, asked, file } = fetching(content, { a: HONEST }, content)
    expect(run(['a'])).toBe('a')
    expect(asked).toEqual([])
    expect(file()).toEqual(content)
  })

  it('even if parts are lost, duplicated or reordered', () => {
    const content = randomBytes(1, 6_000)
    const random = seededRandom(11)
    const { run, failures, file, turns, fetcher } = fetching(content, {
      a: (part) =>
        nextInt(random, 1, 100) <= 20 ? null : { part, afterMs: nextInt(random, 1, 20) },
    })
    expect(run(['a'])).toBe('a')
    expect(file()).toEqual(content)
    expect(failures.filter((why) => why !== 'a silent' && why !== 'a slow')).toEqual([])
    expect(turns.now).toBeLessThan(60_000)
    expect(fetcher.counts.wrong).toBe(0)
  })
})

describe('a source that', () => {
  const content = randomBytes(1, 6_000)
  it('that sends any false part costs one retry, and earlier parts are kept', () => {
    const honest = fetching(content, { b: HONEST })
    honest.run(['b'])
    const count = honest.asked.length
    expect(count).toBeGreaterThan(40)
    for (let lieAt = 0; lieAt < count; lieAt += 3) {
      let n = 0
      const liar: Answer = (part) => ({
        part: part !== null && n++ === lieAt ? part.with(part.length - 1, part.at(-1)! ^ 1) : part,
      })
      const { run, failures, fetcher, file, asked } = fetching(content, { l: liar, b: HONEST })
      expect(run(['l', 'b'])).toBe('b')
      expect(failures).toEqual(['l wrong content'])
      expect(fetcher.counts).toEqual({ fetched: count, ours: 0, wrong: 1 })
      // Only the parts that were requested from the faulty source and had not arrived are requested again.
      expect(asked.length).toBeLessThanOrEqual(count + LIMITS.window)
      expect(file()).toEqual(content)
    }
  })

  const bad: { why: string; answer: Answer; failure: string }[] = [
    {
      why: 'lies always',
      answer: (part) => ({ part: part?.with(0, 7) ?? null }),
      failure: 'wrong content',
    },
    {
      why: 'answers with nothing',
      answer: () => ({ part: new Uint8Array(0) }),
      failure: 'wrong content',
    },
    {
      why: 'answers with far too much',
      answer: () => ({ part: randomBytes(1, 9_999) }),
      failure: 'wrong content',
    },
    { why: 'says nothing', answer: SILENT, failure: 'silent' },
    { why: 'has none of it', answer: () => ({ part: null }), failure: 'not available' },
    {
      why: 'answers later than anybody waits',
      answer: (part) => ({ part, afterMs: 500 }),
      failure: 'silent',
    },
  ]
  for (const { why, answer, failure } of bad)
    it(`${why} costs one retry`, () => {
      const { run, failures, file, turns } = fetching(content, { l: answer, b: HONEST })
      expect(run(['l', 'b'])).toBe('b')
      expect(failures).toEqual([`l ${failure}`])
      expect(file()).toEqual(content)
      expect(turns.now).toBeLessThan(LIMITS.sourceTimeoutMs + 1_000)
    })

  it('that is just fast enough is used for a limited time', () => {
    let n = 0
    // A window of parts at intervals, so the source never counts as silent.
    const slow: Answer = (part) => ({ part, afterMs: n++ % 4 === 0 ? 170 : 1 })
    const large = randomBytes(1, 60_000)
    const { run, failures, file, turns } = fetching(large, { l: slow, b: HONEST })
    expect(run(['l', 'b'])).toBe('b')
    expect(failures).toEqual(['l slow'])
    expect(file()).toEqual(large)
    expect(turns.now).toBeLessThan(LIMITS.turnMs + 2_000)
  })

  it('that is the only one and sends false parts leaves no file', { tags: 'slow' }, () => {
    const { run, self, file, turns, fetcher } = fetching(content, {
      l: (part) => ({ part: part?.with(1, 3) ?? null }),
    })
    expect(run(['l'], 5_000)).toBeNull()
    expect(file()).toBeNull()
    fetcher.close()
    while (turns.step(turns.now + 60_000));
    expect(self.fs.paths()).toEqual([])
  })
})

describe('the fetcher', () => {
  it('does not blame a source for its own slow disk', () => {
    const { run, self, failures, turns } = fetching(randomBytes(1, 6_000), {
      a: (part) => ({ part, afterMs: 30 }),
    })
    self.diskMs = 130
    expect(run(['a'])).toBe('a')
    expect(turns.now).toBeGreaterThan(2 * LIMITS.turnMs)
    expect(failures).toEqual([])
  })

  it('does not blame a distant source from which it needs few parts', () => {
    const own = randomBytes(1, 6_000)
    const distant: Answer = (part) => ({ part, afterMs: 110 })
    const { run, failures } = fetching(own.with(3_000, own[3_000]! ^ 1), { a: distant }, own)
    expect(run(['a'])).toBe('a')
    expect(failures).toEqual([])
  })

  it('starts again for another snapshot and keeps nothing of the previous one', () => {
    const content = randomBytes(1, 6_000)
    const { fetcher, target, self, turns, source } = fetching(content, { b: HONEST, s: SILENT })
    fetcher.fetch('s', target, () => {})
    while (turns.step(100));
    const newer = source.hold(turns, 90, randomBytes(2, 3_000))
    fetcher.fetch('b', newer, () => {})
    while (turns.step(1_000));
    expect(self.fs.paths()).toEqual(['/snap/snap-0000000000005a.snap'])
  })

  it('removes an abandoned transfer', () => {
    const { fetcher, target, self, turns } = fetching(randomBytes(1, 6_000), { s: SILENT })
    fetcher.fetch('s', target, () => {})
    while (turns.step(500));
    expect(self.fs.paths()).toEqual(['/snap/snap-00000000000046.snap.1.tmp'])
    while (turns.step(30_000));
    expect(self.fs.paths()).toEqual([])
  })
})

describe('the part server', () => {
  it('reads no content to serve the tree of a snapshot that it has written', () => {
    const [small, large] = [1_000, 140_000].map((bytes) => {
      const turns = new Turns()
      const node = new Node(turns)
      const { digest } = node.hold(turns, 70, randomBytes(1, bytes))
      const served: unknown[] = []
      node.operations = 0
      node.partServer.partOf(digest, digest, (part) => served.push(part))
      while (turns.step(turns.now));
      expect(served).toEqual([expect.any(Uint8Array)])
      return node.operations
    })
    expect(large).toBe(small)
  })

  it('continues to serve a snapshot that a newer one has replaced', () => {
    const content = randomBytes(1, 6_000)
    const turns = new Turns()
    const node = new Node(turns)
    const first = node.hold(turns, 70, content)
    const told: (Uint8Array | null)[] = []
    node.partServer.partOf(first.digest, first.digest, (part) => told.push(part))
    while (turns.step(turns.now));
    node.hold(turns, 80, randomBytes(2, 500))
    node.store.removeBelow(80, () => {})
    while (turns.step(turns.now));
    const tree = treeOf(content)
    node.partServer.partOf(first.digest, first.digest, (part) => told.push(part))
    while (turns.step(turns.now));
    expect(told).toEqual([tree.node(first.digest), tree.node(first.digest)])
  })

  it('serves nothing of an unknown snapshot, and no corrupted chunk', () => {
    const turns = new Turns()
    const node = new Node(turns)
    const { digest } = node.hold(turns, 70, randomBytes(1, 6_000))
    const tree = node.trees.get(digest)!
    let chunk = digest
    while (tree.chunk(chunk) === null) chunk = toHex(tree.node(chunk)!.subarray(1, 33))
    const told: (Uint8Array | null)[] = []
    node.partServer.partOf('00'.repeat(32), digest, (part) => told.push(part))
    node.fs.alter('/snap/snap-00000000000046.snap', 500, (bytes) => {
      bytes[0] = (bytes[0] ?? 0) ^ 1
    })
    node.partServer.partOf(digest, chunk, (part) => told.push(part))
    while (turns.step(turns.now));
    expect(told).toEqual([null, null])
  })

  it('serves each part of the tree, and no other', () => {
    const content = randomBytes(1, 3_000)
    const turns = new Turns()
    const node = new Node(turns)
    const { digest } = node.hold(turns, 70, content)
    const tree = treeOf(content)
    let asked = 0
    const visit = (name: PartName): void => {
      asked++
      node.partServer.partOf(digest, name, (part) =>
        expect(part).toEqual(partOf(content, tree, name)),
      )
      while (turns.step(turns.now));
    }
    visit(digest)
    visit('11'.repeat(32))
    visit('not a name')
    expect(asked).toBe(3)
  })
})
