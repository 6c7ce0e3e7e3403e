/** The replay check stops code that rewrites history, and never a correct machine. */
import { describe, expect, it } from 'vitest'
import { crc32c } from '../../../../src/base/crc32c.js'
import { DEFINED } from '../../../../src/machine/defined.js'
import { DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import { injectFaults, stopAndRestart } from '../../../../src/self-test/nodes/faults.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { abandonMember } from '../../../../src/self-test/nodes/operator.js'
import { NODE_FAULTS } from '../../../../src/self-test/nodes/plan.js'
import { ReplicaOperator } from '../../../../src/self-test/nodes/replica-operator.js'
import { corrupt, filesIn, RECORD, REFUSAL, RELEASES, ShopScene, withShop } from './shop-scene.js'
import { simulated } from './simulated.js'

const SLOW = { tags: ['slow'] }
const COMMITTED = `${DATA_DIR}/committed`

function setSnapshotEntries(member: Member, snapshotEntries: number): void {
  member.config = { ...member.config, limits: { ...member.config.limits, snapshotEntries } }
}

/** Returns a function that puts the present content of these files back. */
function remember({ disk }: Member, paths: readonly string[]): () => void {
  const saved = paths.map((path) => [path, Uint8Array.from(disk.files.content(path)!)] as const)
  return () => {
    for (const [path, bytes] of saved) disk.files.overwrite(path, bytes)
  }
}

/** Checks that all data is there, and that the check still works on this member. */
async function expectIntactAndChecked(scene: ShopScene, member: Member): Promise<void> {
  expect(await scene.prices()).toEqual([10])
  await scene.stop(member)
  setSnapshotEntries(member, 10_000)
  await scene.start(member)
  await scene.buy(3)
  await scene.prices()
  await scene.stop(member)
  await scene.expectRefusal(member)
}

describe.each(['raft', 'pbft'] as const)('over %s', (protocol) => {
  it('a rolling deploy that alters the replayed state stops at its first member', SLOW, () =>
    withShop({ protocol }, async (scene, first, all) => {
      await scene.buy(10)
      await scene.stop(first)
      await scene.expectRefusal(first)
      await scene.buy(5)
      await scene.expectRefusal(first)
      await scene.start(first)
      expect(await scene.prices()).toEqual([10])

      for (const member of all) {
        await scene.stop(member)
        scene.code.set(member, RELEASES.careful.create)
        await scene.start(member)
      }
      await scene.until('version 2', () =>
        all.every(({ node }) => node?.replica.machine.version === 2),
      )
      await scene.buy(1)
      await scene.stop(...all)
      await scene.start(...all)
      expect(await scene.prices()).toEqual([10, 12])
    }),
  )

  it('such a deploy to all members at once can be rolled back, also after a power cut', SLOW, () =>
    withShop({ protocol }, async (scene, _, all) => {
      await scene.buy(10)
      await scene.cluster.sleep(1_500)
      for (const member of all) member.kill('power')
      await scene.expectRefusal(...all)
      await scene.start(...all)
      expect(await scene.prices()).toEqual([10])
    }),
  )

  // A careless PBFT replica would also fail a checkpoint, which no simulated run may do.
  it.each(protocol === 'raft' ? (['careless', 'first'] as const) : (['first'] as const))(
    'a snapshot that is due in the replay of the %s release counts only once it is verified',
    SLOW,
    (release) =>
      withShop({ protocol }, async (scene, _, all) => {
        const { cluster } = scene
        const member = all.findLast(({ node }) => !node?.replica.leads)!
        await scene.buy(140)
        await cluster.sleep(1_500)
        // As after a power cut, the directory proves fewer commits than the record covers.
        const revert = remember(member, [
          COMMITTED,
          ...(protocol === 'pbft' ? filesIn(member, 'wal') : []),
        ])
        await scene.buy(3)
        await cluster.sleep(1_500)
        member.kill('process')
        revert()
        setSnapshotEntries(member, 32)
        const heals = all.flatMap(({ machine }) => [
          cluster.network.cut(machine, member.machine),
          cluster.network.cut(member.machine, machine),
        ])
        scene.code.set(member, RELEASES[release].create)
        member.start()
        await cluster.sleep(3_000)
        const snapshotIndex = () => member.node?.replica.core?.snapshotIndex
        expect(member.node?.data.replay?.pending).toContain('has not reached')
        expect(member.disk.snapshotIndex).toBeGreaterThan(0)
        expect(snapshotIndex()).toBe(0)
        member.mayEnd = release === 'careless'
        for (const heal of heals) heal()
        if (release === 'careless') {
          await scene.until('it is refused', () => member.process === null)
          expect(member.error?.message).toContain(REFUSAL)
          scene.code.clear()
        }
        await scene.start(member)
        await scene.until('it has a snapshot', () => snapshotIndex()! > 0)
        await scene.stop(member)
        await scene.start(member)
        expect(await scene.prices()).toEqual([10])
      }),
  )

  describe('a correct machine causes no alarm', () => {
    it.each(['process', 'power'] as const)(
      'after all members lose their %s under load',
      SLOW,
      (how) =>
        withShop({ protocol }, async (scene, first, all) => {
          for (const ms of [700, 1_010, 1_300]) {
            const end = scene.cluster.world.now + ms
            while (scene.cluster.world.now < end) await scene.buy(1)
            for (const member of all) member.kill(how)
            await scene.start(...all)
          }
          await expectIntactAndChecked(scene, first)
        }),
    )

    it.each(['is behind', 'has lost its own'])(
      'after a snapshot from a peer, as it %s',
      SLOW,
      (why) =>
        withShop({ protocol, snapshotEntries: 32 }, async (scene, _, all) => {
          const member = all.at(-1)!
          await scene.buy(300)
          await scene.stop(member)
          if (why === 'is behind') await scene.buy(400)
          else for (const path of filesIn(member, 'snap')) corrupt(member, path, 0.5)
          const before = member.disk.snapshotIndex
          await scene.start(member)
          if (why === 'is behind') expect(member.disk.snapshotIndex).toBeGreaterThan(before)
          await expectIntactAndChecked(scene, member)
        }),
    )

    it('after its log is repaired', SLOW, () =>
      withShop({ protocol }, async (scene, _, all) => {
        const member = all.at(-1)!
        await scene.buy(20)
        await scene.stop(member)
        corrupt(member, filesIn(member, 'wal')[0]!, 0.5)
        member.start()
        await scene.until('it is verified', () => member.node?.data.replay?.pending === null)
        await scene.buy(3)
        expect(await scene.prices()).toEqual([10])
        await scene.stop(member)
        await scene.expectRefusal(member)
      }),
    )

    it('on a new member that finds the record of the member that it replaces', SLOW, () =>
      withShop({ protocol }, async (scene, _, all) => {
        const { cluster } = scene
        const [former, n] = [all.at(-1)!, all.length]
        await scene.buy(10)
        await scene.stop(former)
        abandonMember(cluster, former)
        const client = await cluster.loadedQuorate('operator')
        const member =
          protocol === 'raft'
            ? cluster.newMember(4, [1, 2, 3, 4], { joins: true })
            : cluster.newMember(n, [1, 2, 3, 4], {
                pbft: await new ReplicaOperator(cluster).orderKey(client, n),
              })
        if (protocol === 'raft')
          await cluster.until('it is added', () => client.replaceMember('n3', [member.peerUrl]))
        member.disk.replaceNow(RECORD, former.disk.readNow(RECORD))
        all.push(member)
        await scene.start(member)
        await expectIntactAndChecked(scene, member)
      }),
    )

    it.each([5, 200])('after %i sales under a release that keeps no record', SLOW, (sales) =>
      withShop({ protocol, snapshotEntries: 128 }, async (scene, first, all) => {
        await scene.buy(5)
        await scene.stop(...all)
        const record = first.disk.readNow(RECORD)
        for (const one of all)
          scene.code.set(one, () => ({ ...RELEASES.first.create(), [DEFINED]: undefined }))
        await scene.start(...all)
        await scene.buy(sales)
        await scene.stop(...all)
        expect(first.disk.readNow(RECORD)).toBe(record)
        scene.code.clear()
        await scene.start(...all)
        await expectIntactAndChecked(scene, first)
      }),
    )
  })
})

describe('a correct machine causes no alarm', () => {
  it('after a forced new cluster', SLOW, () =>
    withShop({ protocol: 'raft' }, async (scene, first, all) => {
      await scene.buy(10)
      await scene.prices()
      await scene.stop(...all)
      all.length = 1
      first.config = { ...first.config, forcesNewCluster: true }
      await scene.start(first)
      await expectIntactAndChecked(scene, first)
    }),
  )

  it('after the only member continues without the end of its log', () =>
    withShop({ protocol: 'raft', members: 1 }, async (scene, only) => {
      await scene.buy(5)
      const revert = remember(only, filesIn(only, 'wal'))
      await scene.buy(20)
      await scene.stop(only)
      revert()
      only.disk.files.remove(COMMITTED)
      scene.sold.length = 5
      await scene.start(only)
      await expectIntactAndChecked(scene, only)
    }))

  it('if its record cannot be written', () =>
    withShop({ protocol: 'raft', members: 1 }, async (scene, only) => {
      await scene.buy(5)
      await scene.cluster.sleep(1_500)
      const { disk } = only
      const replace = disk.replace.bind(disk)
      disk.replace = (file, text) =>
        file.endsWith('node.replay') ? Promise.reject(new Error('ENOSPC')) : replace(file, text)
      await scene.buy(5)
      await scene.cluster.sleep(1_500)
      await scene.stop(only)
      await scene.start(only)
      await expectIntactAndChecked(scene, only)
    }))
})

it('a node whose replay is not verified is not ready, although it has caught up', () =>
  withShop({ protocol: 'raft', members: 1 }, async (_, { node }) => {
    Object.defineProperty(node?.data.replay, 'pending', { value: 'not verified' })
    expect(node?.status.notReady()).toBe('not verified')
  }))

const FIELDS = ['format', 'cluster', 'uid', 'index', 'term', 'time', 'hash', 'checksum']

it.each(['format', 'cluster', 'uid', 'term', 'time', 'checksum', 'hash'])(
  'a record with a wrong hash counts only if nothing else differs: %s',
  (field) =>
    withShop({ protocol: 'raft', members: 1 }, async (scene, only) => {
      await scene.buy(2)
      await scene.stop(only)
      const changed = only.disk
        .readNow(RECORD)
        .split(' ', FIELDS.length - 1)
        .map((text, at) => ([field, 'hash'].includes(FIELDS[at]!) ? `1${text}` : text))
        .join(' ')
      const checksum = crc32c(Buffer.from(changed)) + Number(field === 'checksum')
      only.disk.replaceNow(RECORD, `${changed} ${checksum}\n`)
      only.mayEnd = true
      only.start()
      await scene.until(
        'it decides',
        () => only.process === null || only.node?.status.notReady() === null,
      )
      expect(only.error?.message.includes(REFUSAL)).toBe(field === 'hash' ? true : undefined)
    }),
)

const FIRST_SEED = Number(process.env.FIRST_SEED ?? 1)
const SEEDS = Array.from(
  { length: process.env.QUORATE_TESTS === 'all' ? 300 : 4 },
  (_, at) => FIRST_SEED + at,
)

it.each(SEEDS)('restarts and disk faults cause no alarm with seed %i', SLOW, (seed) => {
  const protocol = seed % 3 === 0 ? 'pbft' : 'raft'
  const members = protocol === 'pbft' ? 4 : seed % 10 === 1 ? 1 : 3
  const faults = [...NODE_FAULTS.slice(0, 7), 'slow-disk'] as const
  const plan = { protocol, members, faults, faultMs: 1_500, changesMembers: false } as const
  return simulated(
    plan,
    async (cluster) => {
      const { world, members } = cluster
      const scene = new ShopScene(cluster)
      await scene.start(...members)
      // Only one member's files are corrupted. It may refuse them, but never for the replay.
      const victim = cluster.one(...members)
      victim.mayEnd = members.length > 1
      let checkedStarts = 0
      for (const member of members)
        member.prepare = async () => {
          checkedStarts += Number(member.disk.files.content(RECORD) !== null)
        }
      const { kill } = victim
      victim.kill = (how) => {
        if (victim.error?.message.includes(REFUSAL)) cluster.runtime.fail(victim.error)
        kill.call(victim, how)
      }
      const corruptFiles = async () => {
        while (await cluster.pause(2_500))
          stopAndRestart({ cluster, member: victim, ms: 100 }, () => {
            victim.kill(cluster.one('process', 'power'))
            const folder =
              members.length > 1
                ? cluster.one('wal', 'snap', 'committed', 'node.replay')
                : 'node.replay'
            const paths = filesIn(victim, folder)
            if (paths.length > 0) corrupt(victim, cluster.one(...paths), world.int(0, 99) / 100)
          })
      }
      const buy = async () => {
        while (await cluster.pause(protocol === 'raft' ? 30 : 80)) await scene.tryToBuy()
      }
      await scene.buy(1)
      const work = Promise.all([buy(), corruptFiles(), injectFaults(cluster, new Map())])
      await cluster.sleep(10_000)
      cluster.healedAt = world.now
      await work
      await cluster.sleep(Math.max(0, cluster.faultsEndAt - world.now))
      cluster.network.heal()
      for (const member of members) member.kill('power')
      for (const member of members) member.start()
      const sound = members.filter((one) => !one.mayEnd)
      await scene.start(...sound)
      await scene.buy(1)
      expect(await scene.prices(sound)).toEqual([10])
      await scene.until(
        'the victim is verified',
        () => victim.process === null || victim.node?.data.replay?.pending === null,
      )
      expect(checkedStarts).toBeGreaterThan(0)
    },
    seed,
  )
})
