import { expect, it } from 'vitest'
import { addReport, newSummary, rareChecks, summaryLines } from '../../../src/cli/sim/summary.js'
import { raftSim } from '../../../src/sim/raft.js'
import { NO_DEMANDS } from '../../../src/sim/run/options.js'
import { Run, runSeed } from '../../../src/sim/run/run.js'
import type { SwarmOptions } from '../../../src/sim/swarm.js'
import { seedsUntil } from '../../support/seeds.js'

function* runs(changed: Partial<SwarmOptions>) {
  for (const seed of seedsUntil('such a quorum')) {
    const lines: string[] = []
    const run = new Run({
      ...{ sim: raftSim, seed, forMs: 2_000, demands: NO_DEMANDS },
      adjust: (drawn) => ({ ...drawn, nodes: 3, faultFree: false, hopeless: false, ...changed }),
      story: (line) => lines.push(line),
    })
    while (run.step());
    expect(run.failure, `seed ${seed}`).toBeNull()
    yield { ...run.report(), lines, voters: run.cluster.membership.voters }
  }
}

it('draws the recovering quorum from the final voters, added ones too', { tags: ['slow'] }, () => {
  const kinds = new Set(['process-killed'] as const)
  for (const { quorum, voters, checks } of runs({ kinds, memberChanges: true })) {
    expect(checks?.['quorum-alone-after-changes']).toBe(quorum !== null)
    if (voters.length < 3) continue
    expect(quorum).toHaveLength(Math.floor(voters.length / 2) + 1)
    expect(voters).toEqual(expect.arrayContaining([...quorum!]))
    if (quorum!.some((id) => id.includes('@'))) return
  }
})

it('leaves damaged disks out of the quorum, and needs all if too few remain', {
  tags: ['slow'],
}, () => {
  const seen = new Set<number>()
  const kinds = new Set(['bit-rot'] as const)
  for (const { quorum, voters, lines } of runs({ kinds, memberChanges: false })) {
    const damaged = lines.flatMap((line) => /nemesis: bit-rot #\d+ (n\d)/.exec(line)?.[1] ?? [])
    const whole = voters.filter((id) => !damaged.includes(id))
    if (whole.length < 3) expect(quorum).toEqual(whole.length === 2 ? whole : null)
    seen.add(whole.length)
    if (seen.has(1) && seen.has(2)) return
  }
})

it('reports a check that applied to fewer than a twentieth of its seeds', () => {
  const report = runSeed({ sim: raftSim, seed: 1, forMs: 100, demands: NO_DEMANDS })
  const summary = newSummary()
  for (let i = 0; i < 100; i++)
    addReport(summary, {
      ...report,
      checks: { enough: i < 5, rare: i < 4, ...(i < 3 && { few: false }) },
    })
  expect(rareChecks(summary)).toEqual(['rare'])
  expect(summaryLines('sim', summary)).toContain(
    'checks applied: enough 5 of 100, few 0 of 3, rare 4 of 100',
  )
})
