/** Clusters of real processes under random faults, and the check of their clients' history. */
import { expect, it } from 'vitest'
import { OPERATIONS_MIN, SEED, SHARES } from './support/budget.js'
import { Nemesis } from './support/nemesis.js'
import { chaosRun } from './support/run.js'

let completed = 0

for (const { name, protocol, nodes, forMs } of SHARES)
  it(
    name,
    async () => {
      const counts: string[] = []
      const report = await chaosRun({
        name,
        protocol,
        nodes,
        seed: SEED,
        nemesis: async ({ cluster }) => {
          const nemesis = new Nemesis(cluster, { seed: SEED + nodes, forMs })
          await nemesis.run()
          counts.push(...[...nemesis.counts].sort().map(([kind, count]) => `${kind} ${count}`))
          counts.push(`recovered within ${Math.max(...nemesis.recoveries)} ms`)
        },
      })
      completed += report.completed
      console.log(
        `${name}: ${report.completed} operations completed, ${report.unknown} of unknown outcome; ${counts.join(', ')}`,
      )
    },
    forMs + 400_000,
  )

if (OPERATIONS_MIN > 0)
  it('the clients completed enough operations for the check to be meaningful', () => {
    expect(completed).toBeGreaterThanOrEqual(OPERATIONS_MIN)
  })
