/** `quorate relocate`, and the call with which it finds the nodes. */
import { describe, expect, it } from 'vitest'
import type {
  LocateResponse,
  PreparedCopy,
  Relocation,
} from '../../../../src/gen/quorate/peer/v1/peer.js'
import { locate, locateRoute } from '../../../../src/node/members/relocation/locate.js'
import { clusterIdOfCopies, shownIdOfCopies } from '../../../../src/node/start/copy.js'
import { relocate } from '../../../../src/node/start/relocate.js'
import { Code, RpcError } from '../../../../src/rpc/status.js'
import { at, calledWith, member, type Stage, staged } from './stage.js'

const ALL = ['n1', 'n2', 'n3']
const LISTED = ALL.map((id) => member(id))
const COPIED = { clusterId: 'c', members: LISTED, shares: ['s'], newestId: 'n1', newestIndex: 5 }
const PROCESS = { clusterId: 'c', nodeId: 'n1', uid: 'u', start: 1, incarnation: 1 }

/** How a node differs from one that waits, and that serves once it has been told. */
interface Node extends Partial<Omit<LocateResponse, 'process' | 'copy'>> {
  readonly id?: string
  readonly clusterId?: string
  readonly log?: Partial<PreparedCopy>
  readonly readsLogMs?: number
  /** Its answer to all but plain questions. */
  readonly fails?: Code
  readonly secret?: Uint8Array
}
/** By machine. Null: nothing runs there. */
type Nodes = Record<string, Node | null>

/** Resolves with what the command prints, and with what each node has been told. */
async function run(stage: Stage, kind: 'moved' | 'copy', nodes: Nodes, given = ['n1']) {
  const told: Record<string, Relocation> = {}
  const all = Object.entries({ n1: {}, n2: {}, n3: {}, ...nodes } as Nodes)
  for (const [incarnation, [machine, node]] of all.entries()) {
    if (node === null) continue
    const { id = machine, clusterId = 'c', secret = stage.access.secret, ...said } = node
    const port = { ...stage.config, peerAuth: { secret, mode: null } }
    const route = locateRoute(
      port,
      () => LISTED,
      async ({ preparesCopy, relocation }) => {
        if (node.fails !== undefined && (preparesCopy || relocation))
          throw new RpcError(node.fails, 'it fails')
        if (preparesCopy) await stage.cluster.sleep(node.readsLogMs ?? 0)
        if (relocation !== undefined) told[machine] = relocation
        const copied = told[machine]?.shares.length ? told[machine] : node.copied
        const log = { share: id, lastTerm: 2, lastIndex: 5, voters: ALL, votersOutgoing: [] }
        const process = { ...PROCESS, nodeId: id, incarnation, clusterId }
        if (copied !== undefined && node.clusterId === undefined)
          process.clusterId = clusterIdOfCopies(copied)
        return {
          ...{ process, name: id, members: LISTED, waits: !(machine in told), copied, ...said },
          copy: preparesCopy ? { ...log, ...node.log } : undefined,
        }
      },
    )
    await stage.serve(machine, route)
  }
  const options = { ...stage.access, kind, endpoints: given.map(at), timeoutMs: 700 }
  return { said: String(await stage.within(60_000, relocate(options))), told }
}

const RUNS = { waits: false }
const listing = (...members: typeof LISTED) => ({ members })
const [N1, N2, N3] = [member('n1'), member('n2'), member('n3')]

describe('relocate moved', { tags: ['slow'] }, () => {
  it.each<[string, Nodes, string]>([
    ['all wait', {}, 'n1 n2 n3'],
    ['a minority is silent', { n3: null }, 'n1 n2'],
    ['one runs already', { n2: RUNS, n3: null }, 'n1'],
    ['a listed node has another secret', { n3: { secret: Buffer.alloc(32) } }, 'n1 n2'],
    [
      'only a learner and a minority are silent',
      { n1: listing(...LISTED, member('n4', 'n4', { isLearner: true })), n3: null },
      'n1 n2',
    ],
  ])('tells the waiting nodes if %s', (_, nodes, expected) =>
    staged(async (stage) => {
      const { said, told } = await run(stage, 'moved', nodes)
      expect(said).toContain('The cluster serves at the new addresses of n1, n2')
      expect(Object.keys(told).sort().join(' ')).toBe(expected)
    }),
  )

  it.each<[string, Nodes, string]>([
    ['no node answers', { n1: null }, 'no node responds (n1:2380'],
    [
      'the given node has another secret',
      { n1: { secret: Buffer.alloc(32) } },
      'Error: n1:2380: it needs',
    ],
    ['a majority is silent', { n2: null, n3: null }, 'a majority of the members has to respond'],
    ['its majority is of another cluster', { n2: { clusterId: 'd' }, n3: null }, 'a majority of'],
    ['one is a copy', { n3: { whyCopy: 'n3 still runs' } }, 'is a copy, and has not moved'],
    ['one may still run elsewhere', { n3: { notReady: 'it answers' } }, 'n3: it answers'],
    ['one runs twice', { n3: { id: 'n2' } }, 'n2 runs at n2:2380 and n3:2380'],
    ['one does not list itself', { n2: listing(N1, member('n2', ''), N3) }, 'lacks its address'],
    ['none waits', { n1: RUNS, n2: RUNS, n3: RUNS }, 'No node waits'],
    [
      'none waits or serves',
      { n1: { ...RUNS, notReady: 'no leader' }, n2: null, n3: null },
      'n1: no leader',
    ],
  ])('tells no node if %s', (_, nodes, expected) =>
    staged(async (stage) => {
      const { said, told } = await run(stage, 'moved', nodes)
      expect(said).toContain(expected)
      expect(told).toEqual({})
    }),
  )

  it('does not ask the former addresses that a running member still has', () =>
    staged(async (stage) => {
      const stayed = { ...RUNS, ...listing(member('n1', 'former'), N2, N3) }
      const nodes = { n3: stayed, former: { ...RUNS, id: 'n2' } }
      const { told } = await run(stage, 'moved', nodes, ['n1', 'n3'])
      expect(told.n1?.members).toEqual(LISTED)
    }))
})

describe('relocate copy', { tags: ['slow'] }, () => {
  const TWO = listing(N1, N2, member('n3', ''))
  const everyLog = (log: Partial<PreparedCopy>) => ({ n1: { log }, n2: { log }, n3: { log } })

  it.each<[string, Nodes, string, number]>([
    ['the longest log', { n2: { log: { lastIndex: 6 } } }, 'n2', 6],
    ['the latest term', { n2: { log: { lastIndex: 9 } }, n3: { log: { lastTerm: 3 } } }, 'n3', 5],
    ['the newest of a majority', { n1: TWO, n2: { log: { lastIndex: 6 } }, n3: null }, 'n2', 6],
  ])('lets the copies follow %s', (_, nodes, newestId, newestIndex) =>
    staged(async (stage) => {
      const { told } = await run(stage, 'copy', nodes)
      expect(told.n1).toMatchObject({ newestId, newestIndex })
      expect(told.n2).toEqual(told.n1)
    }),
  )

  it('gives a node more time to read its log than for other answers', () =>
    staged(async (stage) => {
      const { told } = await run(stage, 'copy', { n2: { readsLogMs: 30_000 } })
      expect(told.n1?.shares).toEqual(ALL)
    }))

  it('does not wait for a listed node that runs without the data of a member', () =>
    staged(async (stage) => {
      await stage.serve('n3')
      const { told } = await run(stage, 'copy', { n3: null })
      expect(told.n1?.shares).toEqual(['n1', 'n2'])
    }))

  it('tells a copy that was left out by an interrupted command what the others were told', () =>
    staged(async (stage) => {
      const begun = { ...RUNS, copied: COPIED }
      const { said, told } = await run(stage, 'copy', { n2: begun, n3: begun })
      expect(said).toContain(`serve as the new cluster ${shownIdOfCopies(COPIED)}`)
      expect(told).toEqual({ n1: COPIED })
    }))

  it.each<[string, Nodes, string]>([
    ['a listed node is silent', { n3: null }, 'not every listed node responds'],
    ['a listed node is an original', { n3: RUNS }, 'n3 at n3:2380 takes part in its cluster'],
    [
      'a listed original is itself a copy of an earlier cluster',
      { n3: { ...RUNS, copied: { ...COPIED, clusterId: 'earlier' } } },
      'takes part in its cluster',
    ],
    [
      'a listed copy has been forced to go on alone',
      { n3: { ...RUNS, copied: COPIED, clusterId: 'forced' } },
      'takes part in its cluster',
    ],
    ['they are of two clusters', { n3: { clusterId: 'd' } }, 'different clusters'],
    ['two are of one member', { n3: { id: 'n2' } }, 'n2 runs at n2:2380 and n3:2380'],
    ['one has not read its log', { n3: { fails: Code.UNAVAILABLE } }, 'has not read its log'],
    ['one cannot read its log', { n3: { fails: Code.FAILED_PRECONDITION } }, 'n3:2380: it fails'],
    ['one refuses the caller', { n3: { fails: Code.PERMISSION_DENIED } }, 'n3:2380: it fails'],
    [
      'they are half of the voters',
      everyLog({ voters: [...ALL, 'a', 'b', 'c'] }),
      'not a majority',
    ],
    [
      'they are few of the former voters',
      everyLog({ votersOutgoing: ['n1', 'a'] }),
      'not a majority',
    ],
    ['none is a voter', everyLog({ voters: ['a'] }), 'not a majority'],
    [
      'a learner is the newest',
      { n3: { log: { lastIndex: 6, voters: ['n1', 'n2'] } } },
      'the learner n3 is newer',
    ],
    [
      'they are a cluster already',
      { n1: { ...RUNS, copied: COPIED }, n2: null, n3: null },
      'No node waits',
    ],
  ])('tells no node if %s', (_, nodes, expected) =>
    staged(async (stage) => {
      const { said, told } = await run(stage, 'copy', nodes)
      expect(said).toContain(expected)
      expect(told).toEqual({})
    }),
  )
})

describe('the question of who runs at an address', { tags: ['slow'] }, () => {
  const [OWN, OTHER] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)]
  const UNKNOWN = 'DNS:elsewhere'
  const [PREPARES, TELLS] = [{ preparesCopy: true }, { relocation: COPIED }]

  it.each([
    ['another secret', OWN, OTHER, '', {}, 'refused'],
    ['a secret that the node lacks', null, OWN, '', {}, 'not believed'],
    ["a certificate that may be a client's", null, null, UNKNOWN, {}, 'answered'],
    ['such a certificate, to prepare a copy', null, null, UNKNOWN, PREPARES, 'refused'],
    ['such a certificate, to relocate', null, null, UNKNOWN, TELLS, 'refused'],
    ['such a certificate and the secret, to relocate', OWN, OWN, UNKNOWN, TELLS, 'answered'],
    ['no proof where members need none, to relocate', null, null, '', TELLS, 'answered'],
  ])('with %s', (_, ofNode, ofCaller, certificate, question, expected) =>
    staged(async (stage) => {
      let ifError = 'refused'
      const route = locateRoute(
        { ...stage.config, peerAuth: { secret: ofNode, mode: null } },
        () => [],
        async () => {
          ifError = 'not believed'
          return { process: PROCESS }
        },
      )
      await stage.serve('n1', certificate === '' ? route : calledWith(certificate, route))
      const answer = await locate(at('n1'), question, { ...stage.access, secret: ofCaller })
      expect(answer instanceof RpcError ? ifError : 'answered').toBe(expected)
    }),
  )
})
