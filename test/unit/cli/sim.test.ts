import { describe, expect, it } from 'vitest'
import {
  addReport,
  hasPassed,
  newSummary,
  summaryLines,
  uninjectedFaultKinds,
} from '../../../src/cli/sim/summary.js'
import type { SeedReport } from '../../../src/sim/index.js'
import { seedsUntil } from '../../support/seeds.js'
import { run } from './run.js'

function report(seed: number, change: Partial<SeedReport> = {}): SeedReport {
  return {
    seed,
    protocol: 'raft',
    verdict: 'ok',
    failure: null,
    traceHash: '0',
    steps: 10,
    events: 20,
    simulatedMs: 1_000,
    nodes: 3,
    faultFree: false,
    kinds: ['message-lost', 'paused'],
    faults: { 'message-lost': 2 },
    operations: { ok: 300, failed: 0, unknown: 0 },
    undecided: 0,
    quorum: null,
    marks: {},
    notes: {},
    ...change,
  }
}

function summaryOf(reports: readonly SeedReport[]) {
  const summary = newSummary()
  for (const one of reports) addReport(summary, one)
  return summary
}

describe('a summary of seeds', () => {
  it('adds counters', () => {
    const summary = summaryOf([report(1), report(2), report(3, { verdict: 'void' })])
    expect(hasPassed(summary)).toBe(true)
    const lines = summaryLines('sim-raft', summary)
    expect(lines.at(-1)).toBe('sim-raft: 2 passed, 0 failed, 1 skipped')
    expect(lines.join()).toContain('message-lost 6')
  })

  it('gives the distribution of each measure, with the seeds of its extremes', () => {
    const reports = [30, 10, 80.25].map((ms, at) => report(at + 1, { measures: { 'wait-ms': ms } }))
    expect(summaryLines('sim-pbft', summaryOf([...reports, report(4)]))).toContain(
      'wait-ms: min 10 (seed 2), median 30, mean 40.1, max 80.3 (seed 3)',
    )
  })

  it('is bad with a failure, or if nothing was tested', () => {
    const failure = { invariant: 'x', message: 'y', atMs: 1, atStep: 1 }
    expect(hasPassed(summaryOf([report(1), report(2, { verdict: 'failed', failure })]))).toBe(false)
    expect(hasPassed(summaryOf([report(1, { verdict: 'void' })]))).toBe(false)
  })

  it('is bad if a kind of fault never occurred in 200 seeds', () => {
    const seeds = Array.from({ length: 200 }, (_, i) => report(i))
    expect(uninjectedFaultKinds(summaryOf(seeds.slice(1)))).toEqual([])
    expect(uninjectedFaultKinds(summaryOf(seeds))).toEqual(['paused'])
    expect(hasPassed(summaryOf(seeds))).toBe(false)
    const struck = [...seeds.slice(1), report(7, { faults: { 'message-lost': 1, paused: 1 } })]
    expect(hasPassed(summaryOf(struck))).toBe(true)
  })
})

/** The compiled module, since it starts a script beside it. */
function pool(): Promise<typeof import('../../../src/cli/sim/pool.js')> {
  return import(new URL('../../../dist/cli/sim/pool.js', import.meta.url).href)
}

const SHORT = ['sim', '--for', '3s']

describe('quorate sim', () => {
  it('runs seeds in processes, and prints a summary with a matching exit code', {
    tags: 'slow',
  }, async () => {
    const ran = await run([...SHORT, '--seeds', '1..3', '--jobs', '2', '--faults', 'none'])
    const last = ran.stdout.trimEnd().split('\n').at(-1) ?? ''
    const counts = /^sim-raft: (\d) passed, (\d) failed, (\d) skipped$/.exec(last)
    const [passed, failed, skipped] = (counts ?? []).slice(1).map(Number)
    expect([passed! + failed! + skipped!, ran.code]).toEqual([3, failed === 0 ? 0 : 1])
    // Whether seeds fail is up to the simulator's own tests. Here each failure must be printed with a command that
    // replays it.
    expect(ran.stdout.split('\n').filter((line) => line.startsWith('replay: '))).toHaveLength(
      failed!,
    )
  })

  it('names a seed that does not end, and stops its process', async () => {
    const { runPool } = await pool()
    const forMs = 3_600_000
    const job = {
      seed: 7,
      protocol: 'raft',
      machine: 'ledger',
      nodes: 3,
      faults: [],
      forMs,
    } as const
    const ran = runPool(
      [{ ...job, liars: null }],
      1,
      () => {},
      () => 50,
    )
    await expect(ran).rejects.toThrow('seed 7 did not finish within 0.05 s')
  })

  it('accepts nodes and faults, and reports in JSON what occurred', { tags: 'slow' }, async () => {
    const quiet = [...SHORT, '--seeds', '5', '--nodes', '1', '--faults', 'none', '--json']
    const ran = await run(quiet)
    expect(ran.code).toBe(0)
    expect(JSON.parse(ran.stdout)).toMatchObject({ passed: 1, failed: [], faults: {} })
    const some = await run([...SHORT, '--seeds', '5', '--faults', 'message-lost', '--json'])
    expect(Object.keys(JSON.parse(some.stdout).faults)).not.toContain('power-lost')
  })

  it('supports Raft and PBFT', { tags: 'slow' }, async () => {
    const args = ['sim', '--protocol', 'pbft', '--nodes', '4', '--for', '2s', '--jobs', '1']
    for (const seed of seedsUntil('a view change that carries a prepared batch over')) {
      const { stdout } = await run([...args, '--seed', `${seed}`])
      expect(stdout).toContain(' passed, 0 failed, ')
      const hasPassed = stdout.endsWith('\nsim-pbft: 1 passed, 0 failed, 0 skipped\n')
      if (hasPassed && stdout.includes('prepared-carried-over')) break
    }
    const third = await run(['sim', '--protocol', 'paxos'])
    expect([third.code, third.stderr]).toEqual([2, expect.stringContaining('raft or pbft')])
  })

  it('always prints the same trace of a seed', { tags: 'slow' }, async () => {
    const args = [...SHORT, '--seeds', '2', '--nodes', '3', '--faults', 'none', '--trace']
    const [a, b] = [await run(args), await run(args)]
    expect(a.stdout).toBe(b.stdout)
    expect(a.stdout.split('\n').length).toBeGreaterThan(100)
  })
})

it.for([
  ['snapshots outlast its sessions', 701020184],
  ['leader and follower send the same snapshot', 701020197],
  ['snapshots hold writes back for a minute', 701020410],
])('passes a seed whose %s', { tags: ['slow'] }, async ([, seed]) => {
  const flags = `--protocol raft --machine etcd --seed ${seed} --for 10s --small-limits`
  const { stdout } = await run(['sim', ...flags.split(' ')])
  expect(stdout).toContain('1 passed, 0 failed')
})
