import { expect, it, onTestFinished } from 'vitest'
import { seededRandom } from '../../../src/base/random.js'
import { pbft, type State } from '../../../src/consensus/pbft/index.js'
import { drawPlan, withOverload } from '../../../src/node-sim/plan.js'
import { FaultyCore } from '../../../src/node-sim/starvation/faulty-core.js'
import { Replacements } from '../../../src/tables/simulation/replace.js'
import { simulated } from './simulated.js'

const random = seededRandom(1)
const PLAN = withOverload(drawPlan(random, { protocol: 'pbft', nodes: 4, faults: [] }), random)

it('a PBFT primary that orders only junk is replaced in time, and named by the others', {
  tags: 'slow',
}, () => {
  const replacements = new Replacements()
  onTestFinished(() => replacements.undo())
  return simulated(PLAN, async (cluster) => {
    const [first, ...correct] = cluster.members
    const { recover } = pbft
    const cores: FaultyCore[] = []
    const states: State[] = []
    replacements.set(pbft, {
      recover: (...args: Parameters<typeof recover>) => {
        const recovered = recover(...args)
        if (args[1].id === 'n1') cores.push(new FaultyCore(cluster, first!, recovered.core))
        states.push(recovered.core.state)
        return recovered
      },
    })
    cluster.healedAt = cluster.world.now
    for (const member of cluster.members) member.start()
    const client = await cluster.loadedQuorate('c1')
    await cluster.until('a write succeeds', () => client.put('key', ''))
    const named = () =>
      correct.flatMap(({ node }) =>
        node!.status.problems
          .list()
          .flatMap((one) => (one.kind === 'slow-primary' ? one.member : [])),
      )
    expect(named()).toEqual([])

    const faulty = cores.at(-1)!
    let ticks = 0
    const tactic = {
      inputDelay: (input: { type: string; message?: { type: string } }) =>
        input.type === 'Propose' || input.message?.type === 'Forward' ? Infinity : 0,
      tick: () => {
        if (faulty.state.primary !== null && ticks++ % 20 === 0)
          faulty.inject({ type: 'Propose', requests: faulty.junk(1, 100_000, 1) })
      },
    }
    faulty.tactics = [tactic]
    // Within the client's default timeout.
    await client.put('key', 'value')
    expect(named()).toEqual(['n1', 'n1', 'n1'])

    // The report ends after two minutes.
    for (const s of states) s.lastDelay &&= { ...s.lastDelay, at: s.lastDelay.at - 120_000 }
    expect(named()).toEqual([])
  })
})
