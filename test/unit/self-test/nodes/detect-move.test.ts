/** The start of a member that is listed at another address than its cluster knows. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import {
  type LocatedProcess,
  type LocateResponse,
  type Relocation,
  Sighting,
} from '../../../../src/gen/quorate/peer/v1/peer.js'
import { callInit, NO_GRANT } from '../../../../src/node/auto-join/init-call.js'
import { InquiryClient } from '../../../../src/node/auto-join/inquiry.js'
import type { NodeConfig } from '../../../../src/node/config.js'
import { readIdentity } from '../../../../src/node/directory/data-dir.js'
import { withStoredMembership } from '../../../../src/node/directory/known.js'
import {
  type Moves,
  NO_MOVES,
  readMoves,
  writeMoves,
} from '../../../../src/node/directory/moves-file.js'
import {
  type LocateQuery,
  locate,
  locateRoute,
} from '../../../../src/node/members/relocation/locate.js'
import { clusterIdOfCopies } from '../../../../src/node/start/copy.js'
import { detectMove } from '../../../../src/node/start/detect-move.js'
import { DATA_REFUSED } from '../../../../src/replica/errors.js'
import { DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import { Authority, writePair } from '../../../support/certificates.js'
import { at, member, type Stage, staged, urlAt } from './stage.js'

/** The settings list n1 at `n1`, and the others where they have always been. */
const RECORDED = [member('n1', 'former'), member('n2'), member('n3')]
const LISTED = [member('n1'), member('n2'), member('n3')]
const MOVED = [{ id: 'n1', peerUrls: [urlAt('n1')] }]
const PROCESS = { clusterId: 'c', nodeId: 'n1', uid: 'u1', start: 4, incarnation: 1 }
const MOVE = { clusterId: 'c', members: LISTED, shares: [], newestId: '', newestIndex: 0 }
const COPY = { ...MOVE, shares: ['own', 'other'], newestId: 'n2', newestIndex: 5 }
const EARLIER_COPY = { ...COPY, clusterId: 'earlier' }

interface Given {
  readonly members?: typeof RECORDED
  readonly nodeId?: string
  readonly identity?: object
  readonly moves?: Partial<Moves>
  readonly settings?: Partial<NodeConfig>
}

/** Starts n1. `outcome` resolves with the moves that it starts with, its error, or `waits`. */
async function start(stage: Stage, { members = RECORDED, nodeId = 'n1', ...more }: Given = {}) {
  const { disk } = stage
  stage.writeIdentity({ clusterId: 'c', nodeId, formed: false, ...more.identity })
  if (more.moves) await writeMoves(DATA_DIR, { ...NO_MOVES, ...more.moves }, disk)
  const given = { ...stage.config, ...more.settings }
  const cluster = { nodeId, clusterId: 'c', etcdClusterId: '1', clusterToken: 't', members }
  const warnings: string[] = []
  const parts = { ...stage.parts, onWaiting: (why: string) => warnings.push(why) }
  const finding = detectMove(given, withStoredMembership(given, cluster), parts)
  const moves = finding.then((config) => config.moves?.pending)
  await stage.within(500, moves)
  return {
    finding,
    warnings,
    outcome: () => stage.within(2_500, moves),
    ask: (question: LocateQuery) => locate(at('n1'), question, stage.access),
  }
}

type Said = Partial<Omit<LocateResponse, 'process'>> & Partial<LocatedProcess>

function answers(stage: Stage, machine: string, said: Said = {}) {
  const process = { ...PROCESS, nodeId: machine, uid: `of ${machine}`, ...said }
  const answer = async () => ({ sighting: Sighting.SILENT, members: RECORDED, ...said, process })
  return stage.serve(
    machine,
    locateRoute(stage.config, () => RECORDED, answer),
  )
}

const WAITS = { waits: true, members: LISTED }
const LEADERLESS = { notReady: 'no leader', members: LISTED }

const saved = ({ disk }: Stage) => readMoves(DATA_DIR, disk)

describe('a member whose settings name another address', { tags: ['slow'] }, () => {
  it.each<[string, Given]>([
    ['it has no peer port', { settings: { listenPeers: [] } }],
    ['they do not list it', { settings: { initialCluster: [] } }],
    ['its directory is refused', { identity: { refused: 'it was removed' } }],
  ])('asks nobody if %s', (_, given) =>
    staged(async (stage) => {
      expect(await (await start(stage, given)).outcome()).toEqual([])
    }),
  )

  it.each([
    ['its name', 'n1', '9@2'],
    ['its id', 'label', 'n1'],
  ])('finds itself there by %s', (_, name, nodeId) =>
    staged(async (stage) => {
      const members = [member(nodeId, 'former', { name }), ...RECORDED.slice(1)]
      expect(await (await start(stage, { members, nodeId })).outcome()).toBe('waits')
    }),
  )

  it.each<[string, Record<string, Said>, unknown]>([
    ['a member serves without it', { n2: {} }, MOVED],
    ['another directory runs at its former address', { n2: {}, former: { nodeId: 'n1' } }, MOVED],
    [
      'another cluster runs there with a copy of its directory',
      { n2: {}, former: { ...PROCESS, clusterId: 'd' } },
      MOVED,
    ],
    ['its original runs there', { n2: {}, former: PROCESS }, 'waits'],
    ['only a member of another cluster serves', { n2: { clusterId: 'd' } }, 'waits'],
    ['only a node with its own id serves', { n2: { nodeId: 'n1' } }, 'waits'],
    ['it completes a majority with a member that has stayed and waits', { n2: WAITS }, MOVED],
    [
      'a waiting member finds it at its recorded address',
      { n2: { ...WAITS, sighting: Sighting.SEEKER } },
      [],
    ],
    ['it was removed', { n2: { sighting: Sighting.REMOVED } }, []],
  ])('moves or waits if %s', (_, nodes, expected) =>
    staged(async (stage) => {
      for (const [machine, said] of Object.entries(nodes)) await answers(stage, machine, said)
      expect(await (await start(stage)).outcome()).toEqual(expected)
    }),
  )

  it.each<[string, Said]>([
    ['waits', { waits: true }],
    ['has no quorum', { notReady: 'no leader' }],
  ])('does not move with a majority on the word of a member that %s', (_, said) =>
    staged(async (stage) => {
      await answers(stage, 'n2', said)
      const members = [member('n1', 'former'), member('n2'), member('n3', 'former3')]
      expect(await (await start(stage, { members })).outcome()).toBe('waits')
    }),
  )

  const N3_ELSEWHERE = [member('n1', 'former'), member('n2'), member('n3', 'former3')]

  it.each<[string, typeof RECORDED, Record<string, Said>, unknown]>([
    [
      'waits if it has only a minority with those that answer',
      [...RECORDED, member('n4'), member('n5')],
      { n2: LEADERLESS },
      'waits',
    ],
    [
      'does not count a member as moved that its settings lack',
      [...RECORDED.slice(0, 2), member('n4')],
      { n2: LEADERLESS },
      MOVED,
    ],
    [
      'completes a majority with a member that runs at a new address',
      N3_ELSEWHERE,
      { n3: LEADERLESS },
      [...MOVED, { id: 'n3', peerUrls: [urlAt('n3')] }],
    ],
    ['takes no address from a member that waits', N3_ELSEWHERE, { n2: {}, n3: WAITS }, MOVED],
    [
      'takes no address from a member that answers at an unlisted one',
      [...N3_ELSEWHERE, member('n4')],
      { n2: {}, n4: { ...LEADERLESS, nodeId: 'n3' } },
      MOVED,
    ],
  ])('%s', (_, members, nodes, expected) =>
    staged(async (stage) => {
      for (const [machine, said] of Object.entries(nodes)) await answers(stage, machine, said)
      expect(await (await start(stage, { members })).outcome()).toEqual(expected)
    }),
  )

  it.each([
    ['a member', {}, []],
    ['another cluster', { clusterId: 'd' }, 'waits'],
    ['a member that wants another one', { targetNodeId: 'n3' }, 'waits'],
    ['a node with its own id', { nodeId: 'n1' }, 'waits'],
  ])('stays or waits if it is called by %s', (_, hello, expected) =>
    staged(async (stage) => {
      const { outcome } = await start(stage)
      await stage.greet(hello)
      expect(await outcome()).toEqual(expected)
    }),
  )

  it.each<[string, (stage: Stage) => unknown, unknown]>([
    ['takes the new address', () => {}, MOVED],
    ['keeps its address if its original runs', (stage) => answers(stage, 'former', PROCESS), []],
    [
      'keeps its address if the new one leads elsewhere',
      ({ cluster }) => cluster.network.hosts.set('n1', 'elsewhere'),
      [],
    ],
  ])('starts at once if it is the only one, and %s', (_, prepare, expected) =>
    staged(async (stage) => {
      await prepare(stage)
      const { outcome } = await start(stage, { members: RECORDED.slice(0, 1) })
      expect(await outcome()).toEqual(expected)
    }),
  )

  it('starts without asking if it is listed where it has always been', () =>
    staged(async (stage) => {
      stage.cluster.network.hosts.set('n1', 'elsewhere')
      expect(await (await start(stage, { members: LISTED })).outcome()).toEqual([])
    }))

  it.each<[string, Said, boolean]>([
    ['may have moved', { clusterId: 'd' }, true],
    ['still answers at its former address', { sighting: Sighting.UNCLEAR }, false],
    ['is a copy', { sighting: Sighting.ORIGINAL }, false],
  ])('names `relocate moved` only where that is safe, if it %s', (_, said, isNamed) =>
    staged(async (stage) => {
      await answers(stage, 'n2', said)
      const { warnings, outcome } = await start(stage)
      await outcome()
      expect(warnings.map((why) => why.includes('relocate moved'))).toEqual([isNamed])
    }),
  )

  it('shows its certificate to the peers that it asks', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-'))
    onTestFinished(() => rmSync(dir, { recursive: true }))
    const issued = await (await Authority.make()).issue({ cn: 'n1' })
    const limits = { allowedNames: [], allowedHosts: [], rules: {} }
    const checks = { clientAuth: false, skipVerify: false, skipAddressCheck: false }
    const peerTls = { ...writePair(dir, 'n1', issued), ...limits, ...checks }
    await staged(async (stage) => {
      const dial = vi.spyOn(stage.parts.host.network, 'dial')
      const members = [member('n1', '', { peerUrls: ['https://former:2380'] }), member('n2')]
      await start(stage, { members, settings: { peerTls } })
      expect(dial.mock.calls[0]?.[0].tls?.credentials.certificate?.subject).toBe('CN=n1')
    })
  })

  it('stays a copy when it is listed at the address of its original', () =>
    staged(async (stage) => {
      await answers(stage, 'n2')
      const { outcome } = await start(stage, { members: LISTED, moves: { whyCopy: 'it was seen' } })
      expect(await outcome()).toBe('waits')
    }))

  it('is not marked as a copy while it only waits', () =>
    staged(async (stage) => {
      expect(await (await start(stage)).outcome()).toBe('waits')
      expect(saved(stage)).toEqual(NO_MOVES)
    }))

  it('tells init and nodes without data that there is a cluster', () =>
    staged(async (stage) => {
      const settings = stage.joining()
      await start(stage, { settings })
      const inquirer = new InquiryClient(settings, 'n2', stage.access.way)
      expect(await inquirer.ask(at('n1'), {})).toMatchObject({ clusterId: 'c' })
      expect(await callInit(at('n1'), NO_GRANT, stage.access)).toMatchObject({
        knows: 'n1 has the data of a member',
      })
    }))

  it("looks for another seeker's original, but not for its own", () =>
    staged(async (stage) => {
      await answers(stage, 'n2', { clusterId: 'c', waits: true, uid: 'u2' })
      const { ask } = await start(stage, { moves: { whyCopy: 'it was seen' } })
      const seeker = { ...PROCESS, nodeId: 'n2', uid: 'u2', incarnation: 2 }
      expect(await ask({ seeker })).toMatchObject({ sighting: Sighting.ORIGINAL })
      expect(await ask({ seeker: PROCESS })).toMatchObject({ sighting: Sighting.UNSPECIFIED })
    }))
})

describe('a member that waits for `quorate relocate`', { tags: ['slow'] }, () => {
  it('saves only the addresses that have changed, and leaves no member out of a move', () =>
    staged(async (stage) => {
      const { ask, outcome } = await start(stage)
      await ask({ relocation: { ...MOVE, members: LISTED.slice(0, 2) } })
      expect(await outcome()).toEqual(MOVED)
      expect(saved(stage)).toEqual({ ...NO_MOVES, pending: MOVED })
    }))

  it("takes another member's former address", () =>
    staged(async (stage) => {
      const { ask, outcome } = await start(stage)
      await ask({ relocation: { ...MOVE, members: [member('n1', 'n2')] } })
      expect(await outcome()).toEqual([{ id: 'n1', peerUrls: [urlAt('n2')] }])
    }))

  it.each<[string, Partial<Moves>, Relocation, string]>([
    ['a move of another cluster', {}, { ...MOVE, clusterId: 'd' }, 'another cluster'],
    ['a move if it is a copy', { whyCopy: 'it was seen' }, MOVE, 'it was seen'],
    ['a cluster of copies without its share', { share: 'late' }, COPY, 'without this copy'],
    ['a share that it has used', { share: 'own', copied: EARLIER_COPY }, COPY, 'without this copy'],
  ])('refuses %s', (_, moves, relocation, why) =>
    staged(async (stage) => {
      const { ask, outcome } = await start(stage, { moves })
      expect(String(await ask({ relocation }))).toContain(why)
      expect(await outcome()).toBe('waits')
    }),
  )

  it('refuses a move before its peers have answered', () =>
    staged(async (stage) => {
      stage.cluster.network.off.add('former')
      const { ask } = await start(stage)
      expect(String(await ask({ relocation: MOVE }))).toContain('it is asking its peers')
    }))

  it('refuses a move while its former address answers, but becomes a copy', () =>
    staged(async (stage) => {
      await answers(stage, 'n2', { sighting: Sighting.UNCLEAR })
      const { ask, outcome } = await start(stage, { moves: { share: 'own' } })
      expect(String(await ask({ relocation: MOVE }))).toContain('n1 still answers')
      await ask({ relocation: COPY })
      expect(await outcome()).toEqual(MOVED)
    }))

  it('keeps to the first of two commands', () =>
    staged(async (stage) => {
      const { ask, outcome } = await start(stage, { moves: { share: 'own' } })
      for (const relocation of [MOVE, COPY]) await ask({ relocation })
      await outcome()
      expect(saved(stage).copied).toBeNull()
    }))

  it('prepares no copy once it starts', () =>
    staged(async (stage) => {
      const { ask } = await start(stage)
      await ask({ relocation: MOVE })
      expect(String(await ask({ preparesCopy: true }))).toContain('it is starting')
    }))

  it('is no copy of its new cluster if its original answers only after the command', () =>
    staged(async (stage) => {
      const late = () => stage.cluster.sleep(1_500).then(() => ({ process: PROCESS }))
      await stage.serve(
        'former',
        locateRoute(stage.config, () => RECORDED, late),
      )
      const { ask, outcome } = await start(stage, { moves: { share: 'own' } })
      await ask({ relocation: COPY })
      expect(await outcome()).toEqual(MOVED)
      expect(saved(stage).whyCopy).toBe('')
    }))

  it('ends if it cannot save what it is told', () =>
    staged(async (stage) => {
      const { ask, outcome } = await start(stage)
      stage.failWrites('moved.json', 'EROFS')
      expect(String(await ask({ relocation: MOVE }))).toContain('is not writable')
      expect(await outcome()).toMatchObject({ exitCode: DATA_REFUSED })
    }))

  it.each<[string, Partial<Moves>, unknown]>([
    ['draws a share', {}, expect.stringMatching(/^\w{32}$/)],
    ['keeps its share for a repeated command', { share: 'own' }, 'own'],
    [
      'replaces a used share',
      { share: 'own', copied: EARLIER_COPY },
      expect.stringMatching(/^\w{32}$/),
    ],
  ])('%s', (_, moves, share) =>
    staged(async (stage) => {
      const { ask } = await start(stage, { moves })
      await ask({ preparesCopy: true })
      expect(saved(stage)).toMatchObject({ share, copied: null })
    }),
  )
})

describe('a copy that is told its new cluster', { tags: ['slow'] }, () => {
  const clusterId = clusterIdOfCopies(COPY)

  it.each([
    ['n2', 'n2'],
    ['n1', ''],
  ])(
    'takes the new id and gives up members without a copy, if %s is the newest',
    (newestId, follows) =>
      staged(async (stage) => {
        const { ask, finding } = await start(stage, { moves: { share: 'own', whyCopy: 'seen' } })
        await ask({ relocation: { ...COPY, newestId, members: LISTED.slice(0, 2) } })
        expect(await stage.within(3_000, finding)).toMatchObject({
          remembered: { clusterId },
          moves: { follows, whyCopy: '', pending: [...MOVED, { id: 'n3', peerUrls: [] }] },
        })
      }),
  )

  it('takes the new id although no address has changed', () =>
    staged(async (stage) => {
      const moves = { share: 'own', whyCopy: 'seen' }
      const { ask, finding } = await start(stage, { members: LISTED, moves })
      await ask({ relocation: COPY })
      expect(await stage.within(3_000, finding)).toMatchObject({ remembered: { clusterId } })
    }))

  it.each([
    ['was never forced', undefined, true],
    ['is a copy of a copy', { id: 'c', isComplete: true, isCopy: true }, true],
    ['was forced once', { id: 'c', isComplete: true }, undefined],
  ])('finishes that at its next start, and keeps that it %s', (_, newCluster, isCopy) =>
    staged(async (stage) => {
      stage.write('peers.json')
      const { finding } = await start(stage, {
        ...{ members: LISTED, identity: { newCluster } },
        moves: { copied: COPY },
      })
      expect(await stage.within(3_000, finding)).toMatchObject({ remembered: { clusterId } })
      const identity = await readIdentity(stage.disk, DATA_DIR)
      expect(identity?.newCluster).toMatchObject({ id: clusterId, isCopy })
      expect(stage.files).not.toContain('peers.json')
    }),
  )

  it('does not start if the new id cannot be saved', () =>
    staged(async (stage) => {
      stage.failWrites('members.json', 'ENOSPC')
      const { outcome } = await start(stage, { members: LISTED, moves: { copied: COPY } })
      expect(String(await outcome())).toContain('no space left')
    }))
})

it.each([{ format: 2 }, { whyCopy: null }, { pending: [{ id: 'n1', peerUrls: [1] }] }])(
  'a moved.json with %j is refused as damaged',
  { tags: ['slow'] },
  (damage) =>
    staged(async (stage) => {
      stage.write('moved.json', { format: 1, ...NO_MOVES, ...damage })
      expect(() => saved(stage)).toThrow('moved.json is damaged')
    }),
)
