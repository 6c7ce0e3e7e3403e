import { describe, expect, it, onTestFinished } from 'vitest'
import { seededRandom } from '../../../../src/base/random.js'
import type { Client } from '../../../../src/client/client.js'
import { op } from '../../../../src/client/index.js'
import { signRequests } from '../../../../src/consensus/authentication/sealed.js'
import type { Request } from '../../../../src/consensus/contract.js'
import { pbft, type State } from '../../../../src/consensus/pbft/index.js'
import { nodeSuite } from '../../../../src/crypto/node.js'
import { MACHINE_LIMITS } from '../../../../src/machine/limits.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import { drawPlan, withOverload } from '../../../../src/self-test/nodes/plan.js'
import { FaultyCore } from '../../../../src/self-test/nodes/starvation/faulty-core.js'
import { Replacements } from '../../../../src/tables/simulation/replace.js'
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

describe('responses that fill each batch', { tags: 'slow' }, () => {
  const VALUE_BYTES = 10_000
  const keyOf = (n: number) => nodeSuite.signer(new Uint8Array(32).fill(n))
  /** Two of these writes fill a batch. */
  const heavyWrite = (client: Client) =>
    client.txn({ compare: [], success: [op.put('key', ''), op.get('large')], failure: [] })
  const reports = ({ members }: Cluster) =>
    members.flatMap(({ node }) =>
      node!.status.problems.list().flatMap((one) => (one.kind === 'slow-primary' ? one.what : [])),
    )

  function withSmallBatches(script: (cluster: Cluster, n1: FaultyCore) => Promise<void>) {
    const replacements = new Replacements()
    onTestFinished(() => replacements.undo())
    replacements.set(MACHINE_LIMITS, { entryAnswerBytesMax: 2 * VALUE_BYTES })
    return simulated(PLAN, async (cluster) => {
      const { recover } = pbft
      const cores: FaultyCore[] = []
      replacements.set(pbft, {
        recover: (...args: Parameters<typeof recover>) => {
          const recovered = recover(...args)
          if (args[1].id === 'n1')
            cores.push(new FaultyCore(cluster, cluster.members[0]!, recovered.core))
          return recovered
        },
      })
      cluster.healedAt = cluster.world.now
      for (const member of cluster.members) member.start()
      const client = await cluster.loadedQuorate('c0')
      await cluster.until('a write succeeds', () => client.put('large', 'v'.repeat(VALUE_BYTES)))
      await script(cluster, cores.at(-1)!)
    })
  }

  it('are reported by all replicas if the primary always puts them first', () =>
    withSmallBatches(async (cluster, faulty) => {
      const modest = await cluster.loadedQuorate('c1', undefined, keyOf(1))
      await modest.put('key', '')
      await heavyWrite(await cluster.loadedQuorate('c2', undefined, keyOf(2)))
      const { session, command, seq: lastSeq } = [...faulty.lastRequests.values()].at(-1)!
      const party = { suite: nodeSuite, clusterId: cluster.id, epoch: 0, signer: keyOf(2) }
      let seq = lastSeq
      const heavy = () => ({ session, ackedThrough: seq, seq: ++seq, command })
      const held: Request[] = []
      let ticks = 0
      faulty.tactics = [
        {
          inputDelay: (input) => {
            const from = input.type === 'Receive' ? input.message : input
            if (from.type !== 'Propose' && from.type !== 'Forward') return 0
            held.push(...from.requests)
            return Infinity
          },
          tick: () => {
            if (++ticks % 20 !== 0) return
            const requests = [...signRequests(party, [heavy(), heavy()]), ...held.splice(0)]
            faulty.inject({ type: 'Propose', requests })
          },
        },
      ]
      await expect(modest.put('key', '')).rejects.toThrow()
      expect(reports(cluster)).toEqual([])
      for (const _ of [1, 2]) await expect(modest.put('key', '')).rejects.toThrow()
      expect(reports(cluster)).toEqual(Array(4).fill('n1 has displaced commands as primary'))
    }))

  it('are not reported if a correct primary orders them', () =>
    withSmallBatches(async (cluster) => {
      const { machine } = cluster.members[1]!.node!.replica
      const observe = machine.onCommand!
      let displaced = 0
      machine.onCommand = (request, isDisplaced) => {
        displaced += Number(isDisplaced)
        observe(request, isDisplaced)
      }
      const endsAt = cluster.world.now + 13_000
      const bulk = async (n: number) => {
        const client = await cluster.loadedQuorate(`c${n}`, undefined, keyOf(n))
        while (cluster.world.now < endsAt) {
          await Promise.all([1, 2, 3, 4].map(() => heavyWrite(client)))
          await cluster.sleep(500)
        }
      }
      await Promise.all([1, 2, 3].map(bulk))
      expect(displaced).toBeGreaterThan(50)
      expect(reports(cluster)).toEqual([])
    }))
})
