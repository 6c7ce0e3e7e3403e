/** The summary in the first line of the dashboard. */
import { describe, expect, it } from 'vitest'
import type {
  ClusterAnswer,
  NodeReport,
  NodeStatus,
} from '../../../src/diagnostics/dashboard-answers.js'
import { problem } from '../../../src/diagnostics/problems.js'
import { assessHealth, isCutOff } from '../../../web/dashboard/verdict.js'

interface Given {
  readonly down?: readonly string[]
  readonly late?: readonly string[]
  /** `from to`, in one direction. */
  readonly cut?: readonly string[]
  readonly leader?: string
  readonly protocol?: 'raft' | 'pbft'
}

function clusterOf(names: readonly string[], given: Given = {}): ClusterAnswer {
  const { down = [], late = [], cut = [], leader = 'n1', protocol = 'raft' } = given
  const isUp = (name: string) => !down.includes(name) && !late.includes(name)
  const nodes = names.map((name): NodeReport => {
    const status = {
      ...{ name, leader, protocol, formed: true, term: 3, commitIndex: 10, appliedIndex: 10 },
      ...{
        role: name === leader ? 'leader' : 'follower',
        stateHash: 'a',
        faults: [],
        lies: [],
        warnings: [],
      },
      blocked: names.filter((to) => cut.includes(`${name} ${to}`)),
      peers: names
        .filter((to) => to !== name)
        .map((to) => ({ name: to, connected: !down.includes(to) })),
      configuration: { voters: names },
      pbft: { faultyMax: Math.floor((names.length - 1) / 3) },
    } as unknown as NodeStatus
    const problem = isUp(name) ? '' : 'connection refused'
    const isLate = late.includes(name)
    return { id: name, name, endpoint: `${name}:2379`, status, ageMs: 0, problem, isLate }
  })
  return { self: 'n1', mayWrite: false, user: '', hasKeys: true, nodes, samples: [], tables: [] }
}

function reporting(cluster: ClusterAnswer, one: ReturnType<typeof problem>): ClusterAnswer {
  const diagnosis = { problems: [one] }
  const nodes = cluster.nodes.map((node) => ({ ...node, status: { ...node.status!, diagnosis } }))
  return { ...cluster, nodes }
}

const THREE = ['n1', 'n2', 'n3']
const FOUR = ['n1', 'n2', 'n3', 'n4']

describe('the verdict on a cluster', () => {
  it('counts how many more nodes may fail', () => {
    expect(assessHealth(clusterOf(THREE))).toMatchObject({
      ...{ tone: 'good', title: 'Healthy', problems: [] },
      text: 'n1 is leader in term 3. 3 of 3 nodes are participating. 1 more may fail without an interruption.',
    })
    expect(assessHealth(clusterOf(THREE, { down: ['n3'] }))).toMatchObject({ title: 'Degraded' })
    expect(assessHealth(clusterOf(THREE, { down: ['n3'] })).text).toContain('No more may fail')
    expect(assessHealth(clusterOf(['n1'])).title).toBe('Healthy')
  })

  it('uses the singular for one node', () => {
    expect(assessHealth(clusterOf(['n1'])).text).toContain('1 of 1 node is participating')
    expect(assessHealth(clusterOf(THREE, { down: ['n2', 'n3'] })).text).toContain(
      '1 of 3 is running, and 2 are needed',
    )
  })

  it('reports a missing quorum, whether nodes are down, frozen or cut off', () => {
    expect(assessHealth(clusterOf(THREE, { down: ['n2', 'n3'] })).title).toBe('No quorum')
    expect(assessHealth(clusterOf(THREE, { late: ['n2', 'n3'] })).title).toBe('No quorum')
    const cut = ['n1 n2', 'n2 n1', 'n1 n3', 'n3 n1']
    expect(assessHealth(clusterOf(THREE, { cut })).title).toBe('No quorum')
    expect(assessHealth(clusterOf(THREE, { down: ['n1'] })).title).toBe('No leader')
  })

  it('reports running nodes without a connection, which the next failure may divide', () => {
    const { title, text, problems } = assessHealth(clusterOf(THREE, { cut: ['n2 n3', 'n3 n2'] }))
    expect(title).toBe('Degraded')
    expect(text).toContain('3 of 3 nodes are participating. The next failure may interrupt it')
    expect(problems).toMatchObject([{ text: 'No connection between n2 and n3.' }])
  })

  it('advises checking firewalls only for a gap that was not injected', () => {
    const cluster = clusterOf(THREE, { cut: ['n3 n2'] })
    Object.assign(cluster.nodes[0]!.status!.peers[1]!, { connected: false })
    expect(assessHealth(cluster).problems).toMatchObject([
      { text: 'No connection between n2 and n3.', command: 'quorate heal' },
      { text: 'No connection between n1 and n3.', advice: expect.stringContaining('firewalls') },
    ])
  })

  it('needs 2f+1 replicas over PBFT', () => {
    const protocol = 'pbft'
    expect(assessHealth(clusterOf(FOUR, { protocol })).title).toBe('Healthy')
    expect(assessHealth(clusterOf(FOUR, { protocol, down: ['n4'] })).title).toBe('Degraded')
    expect(assessHealth(clusterOf(FOUR, { protocol, down: ['n3', 'n4'] })).title).toBe('No quorum')
  })

  it.each([
    ['has left its view alone', { term: 4, pbft: { active: false } }, 3],
    ['signs nothing', { pbft: { mute: true } }, 3],
    ['claims a later view', { term: 7, leader: 'n4' }, 4],
  ])('names the primary and the voters beside a replica that %s', (_, fields, voting) => {
    const cluster = clusterOf(FOUR, { protocol: 'pbft' })
    Object.assign(cluster.nodes[3]!.status!, fields)
    expect(assessHealth(cluster).text).toContain(
      `n1 is primary in view 3. ${voting} of 4 replicas are`,
    )
  })

  it.each([
    ['is in a view change', { leader: '', pbft: { active: false } }],
    ['has diverged', { pbft: { diverged: true } }],
    [
      'reports no quorum',
      { diagnosis: { problems: [problem('no-quorum', { what: '', next: '' })] } },
    ],
  ])('reports no quorum if one replica is down and another %s', (_, fields) => {
    const cluster = clusterOf(FOUR, { protocol: 'pbft', down: ['n3'] })
    Object.assign(cluster.nodes[3]!.status!, fields)
    expect(assessHealth(cluster)).toMatchObject({
      title: 'No quorum',
      text: expect.stringContaining('2 of 4 replicas are participating'),
    })
  })

  it.each([
    [{ lies: ['silent'] }, 'No more may fail'],
    [{ faults: [{ nodeId: 'n1' }] }, 'The next failure may interrupt it'],
  ])('is not healthy with the injected fault %j', (fields, text) => {
    const cluster = clusterOf(FOUR, { protocol: 'pbft' })
    Object.assign(cluster.nodes[3]!.status!, fields)
    expect(assessHealth(cluster)).toMatchObject({
      title: 'Degraded',
      text: expect.stringContaining(text),
    })
  })

  it('does not claim that a frozen node has exited', () => {
    const { problems } = assessHealth(clusterOf(THREE, { late: ['n3'] }))
    expect(problems).toMatchObject([{ advice: expect.stringContaining('frozen') }])
  })

  it('counts a replica that contradicted itself as one of those that may fail', () => {
    const cluster = clusterOf(FOUR, { protocol: 'pbft' })
    const suspicions = [{ replica: 'n4' }]
    const nodes = cluster.nodes.map((node) => ({
      ...node,
      status: { ...node.status, pbft: { faultyMax: 1, suspicions } } as unknown as NodeStatus,
    }))
    const faulty = problem('faulty-replica', {
      member: 'n4',
      what: 'n4 is faulty',
      next: 'stop it',
    })
    const { title, text, problems } = assessHealth(reporting({ ...cluster, nodes }, faulty))
    expect(title).toBe('Degraded')
    expect(text).toContain('No more may fail')
    expect(problems[0]?.text).toBe('n4 is faulty.')
  })

  it('leads with a critical problem that the nodes report, and lists it once', () => {
    const full = problem('store-full', {
      what: 'writes are refused',
      cause: 'quota',
      next: 'compact',
    })
    expect(assessHealth(reporting(clusterOf(THREE), full))).toMatchObject({
      ...{ tone: 'bad', title: 'Store full' },
      problems: [{ cause: 'Cause: quota.', advice: 'Next: compact. Seen by n1, n2, n3.' }],
    })
  })

  it("replaces its own guess about a silent node by the peers' cause", () => {
    const found = { member: 'n3', what: 'n3 cannot be reached', cause: 'DNS', next: 'mend it' }
    const cluster = reporting(
      clusterOf(THREE, { down: ['n3'] }),
      problem('peer-unreachable', found),
    )
    expect(assessHealth(cluster)).toMatchObject({
      title: 'Degraded',
      problems: [{ cause: 'Cause: DNS.' }],
    })
  })

  it('counts a node that refuses to report as running', () => {
    const cluster = clusterOf(THREE)
    const nodes = cluster.nodes.map((node) =>
      node.id === 'n2' ? { ...node, status: null, problem: 'permission denied' } : node,
    )
    const { title, problems } = assessHealth({ ...cluster, nodes })
    expect(title).toBe('Degraded')
    expect(problems).toMatchObject([
      { tone: 'warn', text: 'n2 is running, but does not report its status: permission denied.' },
    ])
  })

  it('reports two nodes with different data at the same entry', () => {
    const cluster = clusterOf(THREE)
    const nodes = cluster.nodes.map((node) =>
      node.id === 'n2' && node.status !== null
        ? { ...node, status: { ...node.status, stateHash: 'b' } }
        : node,
    )
    expect(assessHealth({ ...cluster, nodes }).problems[0]?.text).toContain('hold different data')
  })
})

it.each([
  ['all links are up', THREE, {}, false],
  ['another node is isolated', THREE, { cut: ['n3 n1', 'n3 n2'] }, false],
  ['the others elect a leader', THREE, { down: ['n3'], leader: 'n3' }, false],
  ['it is isolated', THREE, { cut: ['n1 n2', 'n1 n3'], leader: 'n2' }, true],
  ['it is isolated, and still leads', THREE, { cut: ['n1 n2', 'n1 n3'] }, true],
  ['it is an isolated replica', FOUR, { cut: ['n1 n2', 'n1 n3', 'n1 n4'], protocol: 'pbft' }, true],
] as const)("tells whether the page's node is cut off if %s", (_, names, given, expected) => {
  expect(isCutOff(clusterOf(names, given))).toBe(expected)
})
