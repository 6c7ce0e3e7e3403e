import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { Doublecheck } from '../../../src/cli/sim/doublecheck.js'
import { historyLines } from '../../../src/cli/sim/history-lines.js'
import { parseFaults, parseFor } from '../../../src/cli/sim/job.js'
import type { Recorded } from '../../../src/sim/checkers/history.js'
import { FAULT_GROUPS } from '../../../src/sim/faults.js'
import { raftSim } from '../../../src/sim/raft.js'
import { runSeed } from '../../../src/sim/run/run.js'
import { seedsUntil } from '../../support/seeds.js'
import { run } from './run.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-sim-'))
afterAll(() => rmSync(dir, { recursive: true, force: true }))

describe('--faults', () => {
  it('accepts groups and kinds together', () => {
    expect(parseFaults('clock')).toEqual(FAULT_GROUPS.clock)
    expect(parseFaults('paused, clock')).toEqual(['paused', ...FAULT_GROUPS.clock])
    expect(() => parseFaults('clocks')).toThrow('did you mean clock?')
  })
})

describe('--for', () => {
  it('accepts a duration from a second to an hour', () => {
    expect([parseFor('30s'), parseFor('5m')]).toEqual([30_000, 300_000])
    for (const wrong of ['30', '10ms', '2h', '']) expect(() => parseFor(wrong)).toThrow('--for')
  })
})

describe('--doublecheck', () => {
  it('runs each seed in two processes with equal results', { tags: 'slow' }, async () => {
    for (const seed of seedsUntil('two runs in a row in which enough happens')) {
      const seeds = ['--seeds', `${seed}..${seed + 1}`]
      const { stdout } = await run(['sim', ...seeds, '--for', '1s', '--jobs', '1', '--doublecheck'])
      expect(stdout).toContain(' passed, 0 failed, ')
      if (stdout.endsWith('\nsim-raft: 2 passed, 0 failed, 0 skipped\n')) break
    }
  })

  it('fails a seed with different results in two processes', { tags: 'slow' }, () => {
    const report = runSeed({ sim: raftSim, seed: 2, forMs: 1_000 })
    const doublecheck = new Doublecheck()
    doublecheck.first(report)
    expect(doublecheck.second(report)).toBe(report)
    const other = doublecheck.second({ ...report, steps: report.steps + 1 })
    expect(other.verdict).toBe('failed')
    expect(other.failure?.invariant).toBe('determinism')
    expect(other.failure?.message).toContain('seed 2')
  })
})

describe('--history', () => {
  it('writes a linearizable history of the clients', { tags: 'slow' }, async () => {
    const file = join(dir, 'history.jsonl')
    for (const seed of seedsUntil('a history of more than 600 events')) {
      const ran = await run([
        'sim',
        '--seed',
        `${seed}`,
        '--for',
        '2s',
        '--nodes',
        '3',
        '--history',
        file,
      ])
      expect(ran.stdout).toContain(' passed, 0 failed, ')
      if (ran.code === 0 && readFileSync(file, 'utf8').trimEnd().split('\n').length > 600) break
    }
    const checked = await run(['check', '--model', 'kv', file])
    expect([checked.code, checked.stdout]).toEqual([0, expect.stringContaining('linearizable')])
  })

  it('gives a process one operation at a time, and none after an unanswered one', () => {
    const op = (change: Partial<Recorded>): Recorded => ({
      operation: { type: 'Get', key: 1 },
      invokedAt: 0,
      completedAt: Number.POSITIVE_INFINITY,
      outcome: 'ok',
      number: 0,
      list: [],
      ...change,
    })
    const lines = historyLines([
      op({ invokedAt: 0, outcome: 'unknown', operation: { type: 'Write', key: 1, value: 5 } }),
      op({ invokedAt: 1, completedAt: 3, number: 5 }),
      op({
        invokedAt: 2,
        completedAt: 5,
        operation: { type: 'Cas', key: 1, expected: 4, value: 6 },
      }),
      op({ invokedAt: 4, completedAt: 6, number: 5 }),
    ]).map((line) => JSON.parse(line))
    expect(lines.map(({ process, type, f }) => `${process} ${type} ${f}`)).toEqual([
      '0 invoke write',
      '1 invoke read',
      '2 invoke cas',
      '1 ok read',
      '1 invoke read',
      '2 fail cas',
      '1 ok read',
      '0 info write',
    ])
  })

  it('needs a single seed', async () => {
    const ran = await run(['sim', '--seeds', '1..2', '--history', join(dir, 'no.jsonl')])
    expect([ran.code, ran.stderr]).toEqual([2, expect.stringContaining('--seed 42')])
  })
})
