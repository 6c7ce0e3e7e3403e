/** Snapshots in parts between real communicators, with real files. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, it } from 'vitest'
import { concat } from '../../../src/base/bytes.js'
import { SILENT } from '../../../src/base/log.js'
import { seededRandom } from '../../../src/base/random.js'
import type { SnapshotMeta } from '../../../src/consensus/contract.js'
import { corruptPart } from '../../../src/consensus/fault-injection/byzantine/lie-about-parts.js'
import { nativeHasher } from '../../../src/node/directory/storage.js'
import { nodeFileSystem } from '../../../src/node/host/file-system.js'
import { Lifecycle } from '../../../src/node/life.js'
import { Snapshots } from '../../../src/replica/snapshots.js'
import { CUTTING } from '../../../src/replica/state-transfer/cutter.js'
import { FETCHER_LIMITS } from '../../../src/replica/state-transfer/fetcher.js'
import { type Hashing, TreeHasher } from '../../../src/replica/state-transfer/tree.js'
import { TreeCache } from '../../../src/replica/state-transfer/tree-cache.js'
import { StateTransfer } from '../../../src/replica/state-transfer.js'
import type { Surroundings } from '../../../src/replica/surroundings.js'
import { SnapshotStore } from '../../../src/wal/snapshot-store.js'
import { freePorts } from '../../support/ports.js'
import { addresses, META, others, TestNode } from '../communicator/support.js'
import { randomBytes, SMALL } from './support.js'

const INDEX = 70

/** n1 fetches from n2 and n3, which have a snapshot. */
interface Rig {
  /** Gives the node a snapshot with this content at INDEX. */
  hold(id: string, content: Uint8Array): Promise<SnapshotMeta>
  /** Returns null once the snapshot is received, or the error. */
  fetch(from: string, target: SnapshotMeta): Promise<string | null>
  /** The received file of n1, verified as n1 does it, or null if it is missing or another one. */
  file(target: SnapshotMeta): Promise<Uint8Array | null>
  /** The names of all files of n1. */
  names(): string[]
  lies(id: string): void
  /** From now on this node sends nothing to n1. */
  blocks(id: string): void
  heals(id: string): void
  close(): Promise<void>
}

const IDS = ['n1', 'n2', 'n3']

/** A busy machine may need seconds for an answer; a test in which none comes waits for less. */
const PATIENT_MS = 20_000
const IMPATIENT_MS = 300

async function newRig({ cutting = SMALL, sourceTimeoutMs = PATIENT_MS } = {}): Promise<Rig> {
  const hashing: Hashing = { newHasher: nativeHasher, cutting }
  const root = mkdtempSync(join(tmpdir(), 'quorate-state-'))
  const all = addresses(await freePorts(3))
  const held = new Map<string, SnapshotMeta>()
  const transfers = new Map<string, StateTransfer>()
  const nodes = new Map<string, TestNode>()
  const stores = new Map<string, SnapshotStore>()
  const faulty = new Set<string>()
  const random = seededRandom(1)
  const life = new Lifecycle(SILENT)
  let ended: (why: string | null) => void = () => {}
  for (const id of IDS) {
    const folder = join(root, id)
    await new Promise<void>((resolve) => nodeFileSystem.mkdir(folder, () => resolve()))
    const store = new SnapshotStore(nodeFileSystem, folder, {
      newHasher: () => new TreeHasher(hashing),
      soon: setImmediate,
    })
    stores.set(id, store)
    const port = Number(all.get(id)?.split(':')[1])
    const node = new TestNode(id, port, others(all, id), {
      identity: { protocol: 'pbft' },
      parts: {
        asked: (snapshot, part, done) =>
          transfers
            .get(id)
            ?.asked(snapshot, part, (found) =>
              done(faulty.has(id) ? corruptPart(found, random) : { part: found }),
            ),
        answered: (from, part, data) => transfers.get(id)?.answered(from, part, data),
      },
    })
    const around: Surroundings = {
      clock: life.clock,
      log: SILENT,
      events: {
        failed: (error) => ended(error.message),
        note: ({ event }) => ended(event.replace('state-source-', '')),
      },
    }
    const owner = {
      status: () => ({ commitIndex: 0, missing: 0, snapshotIndex: held.get(id)?.index ?? 0 }),
      received: () => ended(null),
    }
    const snapshots = new Snapshots({ ...around, store, owner })
    const limits = { ...FETCHER_LIMITS, againMs: 50, sourceTimeoutMs }
    const trees = new TreeCache(hashing)
    const setup = { peers: node.communicator, snapshots, owner, trees, limits }
    transfers.set(id, new StateTransfer({ ...around, ...setup }))
    nodes.set(id, await node.start())
  }
  return {
    hold: (id, content) =>
      new Promise((resolve, reject) =>
        stores.get(id)?.write(INDEX, [content], (error, file) => {
          if (file === null) return reject(new Error(error?.message))
          const meta = { ...META, ...file }
          held.set(id, meta)
          resolve(meta)
        }),
      ),
    fetch: (from, target) =>
      new Promise((resolve) => {
        ended = resolve
        transfers.get('n1')?.fetch(from, target, () => {})
      }),
    file: (target) =>
      new Promise((resolve) =>
        stores
          .get('n1')
          ?.read(target, (_error, pieces) => resolve(pieces === null ? null : concat(pieces))),
      ),
    names: () => readdirSync(join(root, 'n1')),
    lies: (id) => faulty.add(id),
    blocks: (id) => nodes.get(id)?.communicator.setPartition(['n1']),
    heals: (id) => nodes.get(id)?.communicator.setPartition([]),
    close: async () => {
      for (const transfer of transfers.values()) transfer.close()
      await life.close()
      await Promise.all([...nodes.values()].map((node) => node.stop()))
      rmSync(root, { recursive: true })
    },
  }
}

let rig: Rig | null = null
afterEach(async () => {
  await rig?.close()
  rig = null
})

describe('fetching a snapshot', () => {
  const content = randomBytes(1, 6_000)

  it('creates an identical file under its final name', async () => {
    rig = await newRig()
    const target = await rig.hold('n2', content)
    expect(await rig.fetch('n2', target)).toBeNull()
    expect(await rig.file(target)).toEqual(content)
    expect(rig.names()).toEqual(['snap-00000000000046.snap'])
  })

  it('fails if the source sends false parts and leaves no file; the next source is sufficient', async () => {
    rig = await newRig()
    const target = await rig.hold('n2', content)
    await rig.hold('n3', content)
    rig.lies('n3')
    expect(['wrong content', 'silent', 'not available']).toContain(await rig.fetch('n3', target))
    expect(await rig.file(target)).toBeNull()
    expect(await rig.fetch('n2', target)).toBeNull()
    expect(await rig.file(target)).toEqual(content)
  })

  it('fails in limited time if a partition keeps the source from answering', async () => {
    rig = await newRig({ sourceTimeoutMs: IMPATIENT_MS })
    const target = await rig.hold('n2', content)
    await rig.hold('n3', content)
    rig.blocks('n3')
    expect(await rig.fetch('n3', target)).toBe('silent')
    rig.blocks('n2')
    expect(await rig.fetch('n2', target)).toBe('silent')
    rig.heals('n2')
    await expect.poll(() => rig?.fetch('n2', target)).toBeNull()
    expect(await rig.file(target)).toEqual(content)
  })

  it('fails if the source has another snapshot or none', async () => {
    rig = await newRig()
    const target = await rig.hold('n2', content)
    await rig.hold('n3', randomBytes(2, 500))
    expect(await rig.fetch('n3', target)).toBe('not available')
    expect(await rig.fetch('n2', target)).toBeNull()
  })
})

it('the largest parts in production fit through the connections', async () => {
  rig = await newRig({ cutting: CUTTING })
  // The content has no natural boundaries, so its parts have the maximum size.
  const content = new Uint8Array(3 * CUTTING.chunkBytesMax + 5)
  const target = await rig.hold('n2', content)
  expect(await rig.fetch('n2', target)).toBeNull()
  expect(Buffer.compare((await rig.file(target)) ?? new Uint8Array(0), content)).toBe(0)
})
