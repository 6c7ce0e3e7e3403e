/** When the members raise the version of their state machine, after which no deploy can go back. */
import { describe, expect, it } from 'vitest'
import { decodeVersion } from '../../../src/consensus/machine-version.js'
import type { Finding } from '../../../src/diagnostics/problems.js'
import { MachineVersions } from '../../../src/node/members/machines.js'

/** A cluster that runs version 1, as one member sees it once all three have version 2. */
const DEPLOYED = {
  name: 'n1',
  peers: ['n2', 'n3'],
  /** The peers that have had a handshake. */
  heard: { n2: 2, n3: 2 } as { readonly [id: string]: number },
  down: [] as readonly string[],
  unbound: [] as readonly string[],
  removed: [] as readonly string[],
  clusterVersion: 1,
  sessionCount: 1,
  hasFormed: true,
  holds: false,
  notReady: null as string | null,
  refusal: undefined as string | undefined,
  outcome: { type: 'Result' } as object,
  replay: null as { pending: string | null; settled(): Promise<void> } | null,
}
type Scenario = Partial<typeof DEPLOYED>

function member(scenario: Scenario = {}) {
  const is = { ...DEPLOYED, ...scenario }
  const raised: (number | null)[] = []
  const problems = new Map<string, Finding | null>()
  const identity = { name: 'notes', version: 2 }
  const order = async (command: Uint8Array) => {
    raised.push(decodeVersion(command))
    return is.outcome
  }
  const machines = new MachineVersions({
    name: is.name,
    config: { hasFormed: is.hasFormed, holdsMachineVersion: is.holds },
    dataDir: { identity: {} },
    replica: { machine: { identity, version: is.clusterVersion, sessionCount: is.sessionCount } },
    members: {
      list: [is.name, ...is.peers].map((id) => ({ id })),
      nameOf: (id: string) => id,
      isConnected: (id: string) => !is.down.includes(id),
      uidOf: (id: string) => (is.unbound.includes(id) ? '' : `u-${id}`),
      wasRemoved: (id: string) => is.removed.includes(id),
    },
    status: { notReady: () => is.notReady, problems: { note: problems.set.bind(problems) } },
    protocol: { submitting: { refusal: is.refusal } },
    requests: { client: { order }, canMaintain: is.refusal === undefined },
    data: { replay: is.replay },
    life: {},
  } as never)
  for (const [id, version] of Object.entries(is.heard))
    machines.heard(id, { name: 'notes', version, clusterVersion: 1 })
  const problem = () => problems.get('other-machine') ?? null
  return { is, machines, raised, problem }
}

describe('the version', () => {
  it('rises for a first command only once the replay is verified', async () => {
    const replay = { pending: 'catching up' as string | null, settled: async () => {} }
    const { machines, raised } = member({ replay, sessionCount: 0 })
    expect(machines.cannotRaise(2)).toContain('n1 is catching up')
    expect([await machines.raise(), raised]).toEqual([{ type: 'NotLeader', leader: null }, []])
    replay.settled = async () => void Object.assign(replay, { pending: null })
    expect([await machines.raise(), raised]).toEqual([null, [2]])
  })

  it.each<[string, Scenario]>([
    ['once all members have it', {}],
    [
      'without an initial member that has never started',
      { heard: { n2: 2 }, down: ['n3'], unbound: ['n3'] },
    ],
    ['in a new cluster, also if it is held', { holds: true, hasFormed: false, sessionCount: 0 }],
  ])('rises %s', (_, scenario) => {
    const { machines, raised, problem } = member(scenario)
    machines.tick(0)
    expect(raised).toEqual([2])
    expect(problem()).toBeNull()
  })

  it.each<[string, Scenario]>([
    ['a member is down, which may come back with the version before', { down: ['n3'] }],
    ['a member has the version before', { heard: { n2: 2, n3: 1 } }],
    ['a member has not been heard of since this start', { heard: { n2: 2 } }],
    ['a late member with the version before joins', { heard: { n2: 2, n3: 1 }, unbound: ['n3'] }],
    ['an added member has not started', { peers: ['n2', '9@2'], unbound: ['9@2'] }],
    ['this member is not ready', { notReady: 'no leader' }],
    ['it is held', { holds: true }],
    ['it is held, and all sessions have expired', { holds: true, sessionCount: 0 }],
    ['it is held, and a new cluster has had a client', { holds: true, hasFormed: false }],
    [
      'it is held, and an added member has no sessions yet',
      { holds: true, name: '9@2', hasFormed: false, sessionCount: 0 },
    ],
    ['the cluster runs it already', { clusterVersion: 2 }],
  ])('stays if %s', (_, scenario) => {
    const { machines, raised } = member(scenario)
    machines.tick(0)
    expect(raised).toEqual([])
  })

  it('rises when the member that was down is back', () => {
    const { is, machines, raised } = member({ down: ['n3'] })
    machines.tick(0)
    is.down = []
    machines.tick(1_000)
    expect(raised).toEqual([2])
  })

  it.each([
    ['names no machine', undefined],
    ['has a machine without a name', { name: '(unnamed)', version: 2, clusterVersion: 1 }],
  ])('stays after a member has gone back to a program that %s', (_, machine) => {
    const { machines, raised, problem } = member()
    machines.heard('n3', machine)
    machines.tick(0)
    expect(raised).toEqual([])
    expect(problem()).toBeNull()
  })

  it('is left to the others by a member that may not submit, which says so once it is due', () => {
    const refusal = 'this replica has no client key'
    const early = member({ refusal, heard: { n2: 2, n3: 1 } })
    const due = member({ refusal })
    for (const { machines } of [early, due]) machines.tick(0)
    expect(early.problem()).toBeNull()
    expect(due.problem()?.cause).toContain(refusal)
    expect(due.raised).toEqual([])
  })
})

it.each<[string, Scenario, string | null]>([
  ['all have it', {}, null],
  ['a member is down', { down: ['n3'] }, 'n3 is not connected'],
  ['a member is older', { heard: { n2: 1, n3: 2 } }, 'n2 has version 1'],
  ['the cluster runs it, and a member is down', { clusterVersion: 2, down: ['n3'] }, null],
])('a command that asks for the version gets its answer if %s', (_, scenario, why) => {
  const answer = member({ holds: true, ...scenario }).machines.cannotRaise(2)
  expect(answer).toEqual(why === null ? null : expect.stringContaining(why))
})

it.each<[string, Scenario, boolean]>([
  ['waits in a new cluster', { hasFormed: false, sessionCount: 0 }, true],
  ['does not wait during a deploy', {}, false],
  ['does not end a hold after the sessions have expired', { holds: true, sessionCount: 0 }, false],
  ['does not wait once the version has risen', { clusterVersion: 2, sessionCount: 0 }, false],
])('a first command %s', (_, scenario, waits) => {
  expect(member(scenario).machines.holdsFirstCommand).toBe(waits)
})

it.each([
  [{ type: 'Result' }, null],
  [{ type: 'Overloaded' }, { type: 'Overloaded' }],
  [
    { type: 'Overloaded', timedOut: true },
    { type: 'NotLeader', leader: null },
  ],
  [{ type: 'Indeterminate' }, { type: 'NotLeader', leader: null }],
])('if raising ends with %j, the command that waits for it gets %j', async (outcome, answer) => {
  expect(await member({ outcome }).machines.raise()).toEqual(answer)
})

it('no entry is written for a version that the cluster runs', async () => {
  const { machines, raised } = member({ clusterVersion: 2 })
  expect(await machines.raise()).toBeNull()
  expect(raised).toEqual([])
})

it.each([
  [{ name: 'other', version: 2, clusterVersion: 2 }, 'n3 runs the state machine "other"'],
  [{ name: 'notes', version: 1, clusterVersion: 1 }, 'n3 has version 1'],
  [{ name: 'notes', version: 3, clusterVersion: 3 }, 'n1 has version 2'],
])('a peer with %j is reported from its handshake until its removal', (machine, cause) => {
  const { is, machines, problem } = member({ clusterVersion: 2 })
  machines.heard('n3', machine)
  expect(problem()?.cause).toContain(cause)
  machines.tick(0)
  expect(problem()?.cause).toContain(cause)
  Object.assign(is, { removed: ['n3'] })
  machines.tick(1_000)
  expect(problem()).toBeNull()
})
