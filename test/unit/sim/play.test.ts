/** Interactive clusters: those of the simulator, which can be stopped at any moment. */

import { describe, expect, it } from 'vitest'
import { MODES } from '../../../src/self-test/modes.js'
import { simProtocols } from '../../../src/sim/index.js'
import { messageArguments } from '../../../src/sim/play/actions.js'
import { newPlayer, type Player } from '../../../src/sim/play/player.js'
import { LinkError, type PlaygroundRun, parseLink, printLink } from '../../../src/sim/play/story.js'
import { wholeRun } from '../../../src/sim/shrink/recipe.js'
import { runUntil, searchSeeds } from '../../support/seeds.js'

const raft: PlaygroundRun = {
  build: 'b1',
  protocol: 'raft',
  seed: 7,
  setting: { type: 'calm', nodes: 5, hasClient: true },
  actions: [],
}
const pbft: PlaygroundRun = {
  ...raft,
  protocol: 'pbft',
  setting: { type: 'calm', nodes: 4, hasClient: true },
}

function leaderOf({ scene }: Player): string {
  const leading = scene.nodes.filter(({ core }) => /^(leader|primary)$/.test(core?.role ?? ''))
  return leading.sort((a, b) => (b.core?.term ?? 0) - (a.core?.term ?? 0))[0]?.id ?? ''
}

const committed = ({ scene }: Player) =>
  Math.max(...scene.nodes.map(({ core }) => core?.commitIndex ?? 0))

/** Elections and the client's pauses take as long as the seed draws. */
function advanceUntil(player: Player, isReached: () => boolean): void {
  player.advanceTo(player.scene.atMs + 60_000, isReached)
  expect(isReached(), String(isReached)).toBe(true)
}

/** A Raft cluster whose nodes all follow one leader. */
function withLeader(): Player {
  const player = newPlayer(raft)
  advanceUntil(player, () =>
    player.scene.nodes.every(({ core }) => core?.leader === leaderOf(player)),
  )
  return player
}

describe('an interactive Raft cluster', () => {
  it('elects another leader when the first is killed, which can rejoin', () => {
    const player = withLeader()
    const first = leaderOf(player)
    player.act('kill', [first])
    advanceUntil(player, () => ![first, ''].includes(leaderOf(player)))
    player.act('start', [first])
    player.advanceTo(player.scene.atMs + 1_000)
    expect(player.scene.nodes.find(({ id }) => id === first)?.core?.role).toBe('follower')
    expect(player.scene.failure).toBeNull()
  })

  it('commits nothing in the smaller part of a partition', () => {
    const player = withLeader()
    const leader = leaderOf(player)
    const [other = '', ...rest] = ['n1', 'n2', 'n3', 'n4', 'n5'].filter((id) => id !== leader)
    player.act('partition', [`${leader}+${other}`, rest.join('+')])
    const commitOf = (id: string) =>
      player.scene.nodes.find((node) => node.id === id)?.core?.commitIndex ?? 0
    const written = player.scene.nodes.find(({ id }) => id === leader)?.core?.log.at(-1)?.index ?? 0
    advanceUntil(player, () => commitOf(rest[0] ?? '') > written + 3)
    expect(rest).toContain(leaderOf(player))
    expect(Math.max(commitOf(leader), commitOf(other))).toBeLessThanOrEqual(written)
  })

  it('asks for votes when its election timer is triggered', () => {
    const player = withLeader()
    const follower = leaderOf(player) === 'n1' ? 'n2' : 'n1'
    // A message of the leader would start the timer again.
    player.act('cut', [leaderOf(player), follower])
    player.advanceTo(player.scene.atMs + 200)
    const before = player.happenings
    const term = player.scene.nodes[0]?.core?.term ?? 0
    player.act('timeout', [follower])
    player.advanceTo(player.scene.atMs + 10)
    const texts = player.happeningsFrom(before).map(({ node, text }) => `${node} ${text}`)
    expect(texts).toContain(`${follower} asks whether it could win term ${term + 1}`)
  })

  it('loses a chosen message', () => {
    const player = withLeader()
    while (player.scene.messages.length === 0) player.step()
    const [message] = player.scene.messages
    player.act('lose', messageArguments(message?.key ?? ''))
    expect(player.scene.messages.find(({ key }) => key === message?.key)?.isLost).toBe(true)
  })
})

describe('an interactive PBFT cluster', () => {
  it('changes its view when the primary stops sending', { tags: 'slow' }, () => {
    const player = newPlayer(pbft)
    player.advanceTo(1_000)
    const before = committed(player)
    player.act('behave', ['n1', 'silent'])
    advanceUntil(player, () => leaderOf(player) === 'n2' && committed(player) > before)
    expect(player.scene.nodes[0]?.byzantine).toBe('silent')
  })

  it('violates safety when more than f replicas are faulty', () => {
    const played = (seed: number) => {
      const player = newPlayer({ ...pbft, seed })
      player.act('behave', ['n1', 'equivocate'])
      player.act('behave', ['n2', 'equivocate'])
      player.advanceTo(5_000)
      return player.scene
    }
    const scene = searchSeeds(played, ({ failure }) => failure?.invariant === 'committed-batch')
    expect(scene.hasEnded).toBe(true)
  })

  it('keeps its history when a replica becomes faulty', () => {
    const player = newPlayer(pbft)
    player.advanceTo(1_000)
    const { traceHash, event } = player.scene
    player.act('behave', ['n1', 'equivocate'])
    player.seek(event - 100)
    player.seek(event)
    expect(player.scene.traceHash).toBe(traceHash)
  })
})

describe('time', () => {
  it('can go back to the previous event, and forward to the same state', () => {
    const player = newPlayer(raft)
    player.advanceTo(500)
    player.step()
    const { event, traceHash } = player.scene
    const last = player.happeningsFrom(0).at(-1)
    player.stepBack()
    expect(player.scene.event).toBeLessThan(event)
    expect(player.happeningsFrom(0).at(-1)?.event).toBe(player.scene.event)
    player.step()
    expect(player.scene).toMatchObject({ event, traceHash })
    expect(player.happeningsFrom(0).at(-1)).toEqual(last)
  })

  it('repeats earlier actions when it goes forward, until another one is made', () => {
    const player = newPlayer(raft)
    player.advanceTo(500)
    const { event } = player.scene
    player.act('kill', ['n1'])
    player.advanceTo(600)
    player.seek(event - 1)
    expect(player.scene.nodes[0]?.life).toBe('up')
    player.advanceTo(600)
    expect(player.scene.nodes[0]?.life).toBe('down')
    player.seek(event - 1)
    player.act('kill', ['n2'])
    player.advanceTo(600)
    expect(player.scene.nodes.map(({ life }) => life)).toEqual(['up', 'down', 'up', 'up', 'up'])
  })
})

describe('a link', () => {
  it('opens the same run for everybody', () => {
    const player = newPlayer(raft)
    player.advanceTo(700)
    player.act('partition', ['n1+n2', 'n3+n4+n5'])
    player.act('network', ['10', '30'])
    player.advanceTo(2_000)
    const link = printLink(player.story)
    const again = newPlayer(parseLink(link))
    again.advanceTo(2_000)
    expect(again.scene).toEqual(player.scene)
    expect(link).not.toMatch(/[ "<>]/)
  })

  it('of a seed has the trace hash of quorate sim', { tags: 'slow' }, () => {
    const forMs = 1_000
    const { seed, traceHash } = runUntil('raft', ({ verdict }) => verdict === 'ok', { forMs })
    const story: PlaygroundRun = {
      ...raft,
      seed,
      setting: { type: 'seed', job: { ...MODES.raft, seed, forMs } },
    }
    const player = newPlayer(parseLink(printLink(story)))
    player.advanceTo(Number.MAX_SAFE_INTEGER)
    expect(player.scene).toMatchObject({ traceHash, hasEnded: true, failure: null })
  })

  it('of a seed has it also if PBFT replicas are replaced', { tags: 'slow' }, () => {
    const forMs = 8_000
    const { seed, traceHash } = runUntil(
      'pbft-members',
      ({ notes }) => (notes['key-changed'] ?? 0) > 3,
      { forMs },
    )
    const job = { ...MODES['pbft-members'], seed, forMs }
    const player = newPlayer(
      parseLink(printLink({ ...pbft, seed, setting: { type: 'seed', job } })),
    )
    player.advanceTo(Number.MAX_SAFE_INTEGER)
    expect(player.scene).toMatchObject({ traceHash, hasEnded: true, failure: null })
  })

  it('of a recipe has its trace hash', { tags: 'slow' }, () => {
    const recipe = { ...wholeRun(1, 1_000, 'pbft'), brief: true, plain: true, kinds: [] }
    const player = newPlayer(parseLink(printLink({ ...pbft, setting: { type: 'recipe', recipe } })))
    player.advanceTo(Number.MAX_SAFE_INTEGER)
    const { traceHash } = simProtocols.pbft.attempt(recipe).report
    expect(player.scene).toMatchObject({ traceHash, hasEnded: true })
  })

  it.each([
    ['', 'incomplete'],
    ['protocol=paxos&seed=1', 'names no protocol'],
    ['protocol=raft', 'no seed'],
    ['protocol=raft&seed=1&nodes=500', '1 to 9'],
    ['protocol=raft&seed=1&actions=5.kill.n9', 'cannot do'],
    ['protocol=raft&seed=1&actions=5.constructor', 'cannot do'],
    ['protocol=raft&seed=1&actions=9.heal_5.heal', 'cannot do'],
    ['protocol=raft&seed=1&recipe=%7B%7D', 'recipe: expected'],
    ['protocol=%', 'damaged'],
  ])('%j is rejected with its cause', (link, cause) => {
    expect(() => parseLink(link)).toThrow(LinkError)
    expect(() => parseLink(link)).toThrow(cause)
  })
})
