/** Failovers and hand-overs of real replicas, in simulated time and with the default timeouts. */
import { describe, expect, it } from 'vitest'
import { SESSION_CODEC } from '../../../src/client/sessions.js'
import { withoutFaults } from '../../../src/sim/play/calm.js'
import { raftSim } from '../../../src/sim/raft.js'
import { Run } from '../../../src/sim/run/run.js'
import type { SwarmOptions } from '../../../src/sim/swarm.js'

const T = 1_000
const OPEN = { session: 0, seq: 77, ackedThrough: 0, command: SESSION_CODEC.openCommand }

function started(more: Partial<SwarmOptions> = {}, { seed = 1, hasClient = true } = {}) {
  const lan = { electionTicks: 50, latencyMs: 0.2, syncMs: 0.5, appendEntriesMax: 1_024 }
  const adjust = (drawn: SwarmOptions) => ({
    ...withoutFaults(drawn, { nodes: 3, hasClient }),
    ...lan,
    ...more,
  })
  const run = new Run({ seed, sim: raftSim, adjust })
  const { cluster, world } = run
  cluster.network.inOrder = true
  run.step()
  run.runWithoutEnd()
  const pass = (ms: number) => {
    let isOver = false
    world.after(ms, () => {
      isOver = true
    })
    while (!isOver && run.step());
    expect(run.failure).toBeNull()
  }
  pass(2 * T + 13 * seed)
  const leader = () => cluster.nodes.find((node) => node.leads)!
  const term = () => Math.max(...cluster.nodes.map((node) => node.status?.term ?? 0))
  const followers = cluster.nodes.filter((node) => !node.leads)
  return { cluster, pass, leader, term, followers, first: leader(), firstTerm: term() }
}

describe('after a crash of the leader', () => {
  it.each([3, 5])('%i nodes answer forwarded writes and reads within a tick', (nodes) => {
    for (let seed = 1; seed <= 5; seed++) {
      const t = started({ nodes }, { seed, hasClient: false })
      const outcomes: string[] = []
      const options = { deadline: 1e12, forward: true }
      t.first.kill('process')
      for (const [i, { driver }] of t.followers.entries()) {
        driver!.submit({ ...OPEN, seq: i + 1 }, options, ({ type }) => outcomes.push(type))
        driver!.read(options, ({ type }) => outcomes.push(type))
      }
      t.pass(19)
      expect(outcomes.sort()).toEqual(t.followers.flatMap(() => ['Answer', 'Ready']).sort())
      expect(t.term()).toBe(t.firstTerm + 1)
    }
  })

  it('requests that are not forwarded wait for the next leader', () => {
    const t = started({ syncMs: 20 }, { hasClient: false })
    const [writes, reads]: [object[], object[]] = [[], []]
    t.first.kill('process')
    for (const { driver } of t.followers) driver!.read({ deadline: 1e12 }, (one) => reads.push(one))
    t.pass(1)
    for (const { driver } of t.followers)
      driver!.submit(OPEN, { deadline: 1e12 }, (one) => writes.push(one))
    t.pass(T / 2)
    expect(writes).toMatchObject([{ type: 'NotLeader', leader: t.leader().id }, { type: 'Answer' }])
    expect(reads).toEqual([{ type: 'Ready' }, { type: 'Ready' }])
  })

  it('a node without a majority rejects them before their deadline, and after T at the latest', () => {
    const t = started()
    const { driver, clock } = t.followers[0]!
    const outcomes: string[] = []
    for (const node of [t.first, t.followers[1]!]) node.kill('process')
    t.pass(5)
    for (const ms of [200, 1e9])
      driver!.submit({ ...OPEN, seq: ms }, { deadline: clock.read() + ms }, ({ type }) =>
        outcomes.push(type),
      )
    t.pass(150)
    expect(outcomes).toEqual(['NotLeader'])
    t.pass(T)
    expect(outcomes).toEqual(['NotLeader', 'NotLeader'])
  })

  it('the second voter of an idle cluster takes its turn if the first is down', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const t = started({ nodes: 5 }, { seed, hasClient: false })
      for (const node of [t.first, t.followers[0]!]) node.kill('process')
      t.pass(T / 10)
      expect(t.leader().id).toBe(t.followers[1]!.id)
    }
  })
})

describe('after a leader has frozen', () => {
  it.each([3, 5])('the first of the other voters of %i is elected at T', (nodes) => {
    for (let seed = 1; seed <= 5; seed++) {
      const t = started({ nodes }, { seed, hasClient: false })
      t.first.pause()
      t.pass(T + 40)
      expect(t.followers.filter((node) => node.leads)).toEqual([t.followers[0]])
      expect(t.term()).toBe(t.firstTerm + 1)
    }
  })

  it('the second takes its turn if the first is down', () => {
    for (let seed = 1; seed <= 5; seed++) {
      const t = started({ nodes: 5 }, { seed, hasClient: false })
      for (const node of [t.first, t.followers[0]!]) node.pause()
      t.pass(T + 100)
      expect(t.followers.filter((node) => node.leads)).toEqual([t.followers[1]])
    }
  })

  it('a crash of the next one counts at once', () => {
    const t = started({ nodes: 5 }, { hasClient: false })
    t.first.pause()
    t.pass(T + 100)
    t.followers[0]!.kill('process')
    t.pass(T / 5)
    expect(t.term()).toBe(t.firstTerm + 2)
  })
})

describe('connections that are reset again and again', () => {
  function termsAfterResets(count: number): number {
    const t = started({ nodes: 5 })
    for (let ms = 0; ms < 10 * T; ms += 50) {
      for (const a of t.followers.slice(0, count))
        for (const b of t.cluster.ids) t.cluster.network.reset(a.id, b)
      t.pass(50)
    }
    expect(t.cluster.notes.get('leader-disconnected')).toBeGreaterThan(10)
    return t.term() - t.firstTerm
  }

  it('change no term if they are those of a minority', () => {
    expect(termsAfterResets(2)).toBe(0)
  })

  it('change it about once in an election timeout if they are all', () => {
    expect(termsAfterResets(4)).toBeLessThanOrEqual(12)
  })
})

describe('a leader', () => {
  it('hands over to the highest priority, whose failure any other voter makes up for', () => {
    const t = started({ leaderPriorities: [0, 1, 2] })
    t.pass(7 * T)
    const preferred = t.leader()
    expect(preferred.id).toBe('n3')
    preferred.kill('process')
    t.pass(T / 10)
    expect(t.leader().id).not.toBe('n3')
    t.pass(12 * T)
    expect(t.leader().id).toBe('n2')
    preferred.start()
    t.pass(4 * T)
    expect(t.leader().id).toBe('n2')
    t.pass(10 * T)
    expect(t.leader().id).toBe('n3')
  })

  it('does not hand over to a preferred voter that does not reply', () => {
    const { first } = started()
    const t = started(
      { leaderPriorities: ['n1', 'n2', 'n3'].map((id) => (id === first.id ? 0 : 1)) },
      { hasClient: false },
    )
    t.followers[0]!.pause()
    t.pass(8 * T)
    expect(t.leader().id).toBe(t.followers[1]!.id)
  })

  it('with a slow disk hands over, and its priority does not bring the lead back', () => {
    const t = started({ leaderPriorities: [1] })
    t.pass(7 * T)
    const term = t.term()
    t.cluster.disturbance.slowDiskOf = 'n1'
    t.pass(15 * T)
    t.cluster.disturbance.slowDiskOf = undefined
    t.pass(50 * T)
    expect([t.leader().id === 'n1', t.term()]).toEqual([false, term + 1])
  })

  it.each([
    ['hands over if only its own event loop is slow', 1, 1],
    ['stays if all event loops are slow', 3, 0],
  ])('%s', (_, count, terms) => {
    const t = started()
    const slow = [t.first, ...t.followers].slice(0, count)
    t.pass(7 * T)
    for (let i = 0; i < 12; i++) {
      for (const node of slow) node.pause()
      t.pass(0.4 * T)
      for (const node of slow) node.resume()
      t.pass(0.6 * T)
    }
    expect(t.term() - t.firstTerm).toBe(terms)
  })
})
