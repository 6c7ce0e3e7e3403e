/** A member refuses code with other commands at the active version, and never a correct deploy. */
import { expect, it } from 'vitest'
import { defineMachine, stateMap } from '../../../../src/define/index.js'
import { DEFINED } from '../../../../src/machine/defined.js'
import type { StateMachine } from '../../../../src/machine/state-machine.js'
import { DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { RELEASES, type ShopScene, withShop } from './shop-scene.js'

const SLOW = { tags: ['slow'] }
const PROTOCOLS = (['raft', 'pbft'] as const).slice(0, process.env.QUORATE_TESTS === 'all' ? 2 : 1)
const IDENTITY = `${DATA_DIR}/node.json`

/** Returns a release with these commands, each with its `since`. */
function release(version: number, since: Record<string, number>): () => StateMachine {
  const commands = Object.entries(since).map(([name, since]) => [name, { since, run: () => 1 }])
  const state = { tickets: stateMap() }
  return defineMachine({ name: 'shop', version, state, commands: Object.fromEntries(commands) })
    .create
}

const identityOf = ({ disk }: Member) => JSON.parse(disk.readNow(IDENTITY))
const recorded = (member: Member) => identityOf(member).machine

async function deploy(scene: ShopScene, code: () => StateMachine, ...members: Member[]) {
  for (const member of members) {
    await scene.stop(member)
    scene.code.set(member, code)
    await scene.start(member)
  }
}

async function refusalOf(scene: ShopScene, code: () => StateMachine, member: Member) {
  await scene.stop(member)
  const before = identityOf(member)
  scene.code.set(member, code)
  member.mayEnd = true
  member.start()
  await scene.until('it is refused', () => member.process === null)
  member.mayEnd = false
  expect([member.error?.exitCode, identityOf(member)]).toEqual([7, before])
  return member.error?.message
}

it.each(PROTOCOLS)('over %s, only wrong deploys are refused', SLOW, (protocol) =>
  withShop({ protocol }, async (scene, first, all) => {
    const second = release(2, { buy: 1, refund: 2 })
    for (const version of [1, 2])
      expect(await refusalOf(scene, release(version, { buy: 1, refund: 1 }), first)).toContain(
        'adds refund at version 1',
      )
    expect(await refusalOf(scene, release(2, { buy: 2 }), first)).toContain(
      'lacks buy at version 1',
    )
    await deploy(scene, second, ...all.slice(0, -1))
    await deploy(scene, RELEASES.first.create, ...all.slice(0, -1))
    await deploy(scene, second, ...all)
    await scene.until('version 2', () => all.every((one) => recorded(one).version === 2))
    expect(recorded(first).commands).toEqual(['buy', 'refund'])
    expect(await refusalOf(scene, release(2, { buy: 1, refund: 2, swap: 2 }), first)).toContain(
      'adds swap at version 2',
    )
    // An old `since` may go, and a deploy may skip a version.
    await deploy(scene, release(4, { refund: 1, buy: 1, swap: 3 }), ...all)
    await scene.until('version 4', () => all.every((one) => recorded(one).version === 4))
    for (const member of all) member.kill('power')
    await scene.start(...all)
  }),
)

it('acceptReplayedState accepts other commands, and records them', SLOW, () =>
  withShop({ protocol: 'raft' }, async (scene, first) => {
    const { config } = first
    first.config = { ...config, acceptsReplayedState: true }
    await deploy(scene, release(1, { buy: 1, refund: 1 }), first)
    first.config = config
    await deploy(scene, release(1, { buy: 1, refund: 1 }), first)
    expect(await refusalOf(scene, RELEASES.first.create, first)).toContain('lacks refund')
  }),
)

it('code that the replay check stops leaves no record that prevents its rollback', SLOW, () =>
  withShop({ protocol: 'raft' }, async (scene, first) => {
    await scene.buy(3)
    await scene.prices()
    const older = () => {
      const machine = RELEASES.first.create()
      delete Object(machine)[DEFINED].commandsAt
      return machine
    }
    await deploy(scene, older, first)
    await scene.stop(first)
    scene.code.set(first, release(1, { buy: 1, refund: 1 }))
    first.mayEnd = true
    first.start()
    await scene.until('it is refused', () => first.process === null)
    expect(recorded(first)).toEqual({ name: 'shop', version: 1 })
    await deploy(scene, RELEASES.first.create, first)
  }),
)

it('a sole node may change its commands', () =>
  withShop({ protocol: 'raft', members: 1 }, async (scene, only) => {
    await deploy(scene, release(1, { refund: 1 }), only)
    await scene.stop(only)
    expect(recorded(only)).toEqual({ name: 'shop', version: 1 })
  }))
