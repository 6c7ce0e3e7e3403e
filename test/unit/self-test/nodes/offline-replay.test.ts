/** `machine replay` executes exactly what a node has executed, whatever its directory has been through. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it } from 'vitest'
import {
  type History,
  lastIndexOf,
  openDirectory,
  readHistory,
} from '../../../../src/cli/machine/history.js'
import type { MachineModule } from '../../../../src/cli/machine/module.js'
import { Replay, type Step } from '../../../../src/cli/machine/replay.js'
import { inspect, recordsOf } from '../../../../src/cli/wal-view/wal-view.js'
import { decodeCommitMark } from '../../../../src/consensus/commit-mark.js'
import type { Entry, Request } from '../../../../src/consensus/contract.js'
import { decodeKeyChange } from '../../../../src/consensus/key-change.js'
import { type ProtocolName, protocols } from '../../../../src/consensus/protocols.js'
import type { StateMachine } from '../../../../src/machine/state-machine.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import { injectFaults } from '../../../../src/self-test/nodes/faults.js'
import type { Member } from '../../../../src/self-test/nodes/member.js'
import { Operator } from '../../../../src/self-test/nodes/operator.js'
import { NODE_FAULTS } from '../../../../src/self-test/nodes/plan.js'
import { ReplicaOperator } from '../../../../src/self-test/nodes/replica-operator.js'
import { seedsUntil } from '../../../support/seeds.js'
import { RELEASES, ShopScene, withShop } from './shop-scene.js'
import { simulated } from './simulated.js'

const FIRST_SEED = Number(process.env.FIRST_SEED ?? 1)
const SEEDS_MIN = process.env.QUORATE_TESTS === 'all' ? 100 : 1
const FAULTS_MS = 5_000
const SITUATIONS = [
  'crash',
  'running node',
  'snapshot',
  'older start',
  'retried command',
  'membership change',
  'verified hash',
] as const
type Situation = (typeof SITUATIONS)[number]

const SHOP: MachineModule = {
  file: 'shop.js',
  identity: { name: 'shop', version: 2 },
  create: RELEASES.careful.create,
}

/** The files of a member at one instant. */
interface Copy {
  readonly label: string
  readonly files: ReadonlyMap<string, Uint8Array>
  readonly when: 'crash' | 'running node' | 'stop'
  /** The last index that the member's current or last process had applied. */
  readonly appliedIndex: number
}

/** The steps of each entry, as the nodes have executed them. */
type Executed = Map<number, string[]>

function lineOf({ context, command, result }: Omit<Step, 'error'>, hash: string): string {
  const { index, time, version, principal = [] } = context
  const texts = [command ?? [], result].map((bytes) => Buffer.from(bytes).toString())
  return JSON.stringify([index, time, version, Buffer.from(principal).toString('hex'), texts, hash])
}

/** Returns a machine that adds its steps to `executed`. All nodes must agree on them. */
function recording(executed: Executed, cluster: Cluster): StateMachine {
  const machine = RELEASES.careful.create()
  let position = 0
  const record = (step: Omit<Step, 'error'>): Uint8Array => {
    const [lines, line] = [executed.get(step.context.index) ?? [], lineOf(step, machine.hash())]
    executed.set(step.context.index, lines)
    lines[position] ??= line
    if (lines[position++] !== line) cluster.runtime.fail(new Error(`the nodes differ at ${line}`))
    return step.result
  }
  return {
    ...machine,
    advance(context) {
      machine.advance?.(context)
      position = 0
      record({ context, command: null, result: new Uint8Array() })
    },
    apply: (command, context) =>
      record({ context, command, result: machine.apply(command, context) }),
  }
}

function copyOf({ label, disk }: Member, when: Copy['when'], appliedIndex: number): Copy {
  const paths = disk.files.paths().filter((path) => path.startsWith(DATA_DIR))
  const files = new Map(
    paths.map((path) => [path.slice(DATA_DIR.length + 1), disk.files.content(path)!.slice()]),
  )
  return { label, files, when, appliedIndex }
}

/** Runs clients, faults and an operator, and copies directories at crashes and at random times. */
async function run(protocol: ProtocolName, seed: number) {
  const executed: Executed = new Map()
  const copies: Copy[] = []
  const plan = {
    ...{ protocol, members: protocol === 'pbft' ? 4 : seed % 8 === 0 ? 1 : 3 },
    ...{ faults: NODE_FAULTS.slice(0, 9), faultMs: 1_000, nameLength: 0 },
    ...{ load: 'journal', changesMembers: true, snapshotEntries: seed % 5 === 0 ? 10_000 : 32 },
  } as const
  const script = async (cluster: Cluster): Promise<void> => {
    const { world, members } = cluster
    const scene = new ShopScene(cluster)
    const copy = (member: Member, when: Copy['when'], node = member.node): void => {
      // The operator also starts members from wiped and outdated disks, which have no history.
      if (node?.replica.hasRun === true && members.includes(member))
        copies.push(copyOf(member, when, node.replica.machine.appliedIndex))
    }
    const watched = new Set<Member>()
    cluster.newMachine = (member) => {
      const kill = member.kill.bind(member)
      if (!watched.has(member))
        member.kill = (how) => {
          const { node } = member
          kill(how)
          copy(member, node?.life.hasEnded === true ? 'stop' : 'crash', node)
        }
      watched.add(member)
      return recording(executed, cluster)
    }
    await scene.start(...members)
    await scene.buy(1)
    const buy = async () => {
      while (await cluster.pause(protocol === 'raft' ? 60 : 120)) await scene.tryToBuy()
    }
    const copyRunning = async () => {
      while (await cluster.pause(1_000)) copy(cluster.one(...members), 'running node')
    }
    const operator = new (protocol === 'raft' ? Operator : ReplicaOperator)(cluster)
    const work = [buy(), buy(), copyRunning(), operator.work(), injectFaults(cluster, new Map())]
    await cluster.sleep(FAULTS_MS)
    cluster.healedAt = world.now
    cluster.network.heal()
    await Promise.all(work)
    await cluster.sleep(Math.max(0, cluster.faultsEndAt - world.now))
    await scene.start(...members)
    await scene.buy(3)
    for (const member of members) member.isSupervised = false
    await scene.stop(...members)
  }
  await simulated(plan, script, seed)
  return { executed, copies }
}

const isKeyChange = ({ enables, command }: Request) => enables && decodeKeyChange(command) !== null

function situationsIn(entries: readonly Entry[]): Situation[] {
  const requests = entries.flatMap((entry) => entry.requests)
  const commands = requests.filter((one) => one.session > 0 && !one.enables && !one.readOnly)
  const ids = new Set(commands.map(({ session, seq }) => `${session} ${seq}`))
  const changesMembers =
    entries.some((entry) => entry.index > 1 && Object(entry).configuration) ||
    requests.some(isKeyChange)
  return [
    ...(ids.size < commands.length ? (['retried command'] as const) : []),
    ...(changesMembers ? (['membership change'] as const) : []),
  ]
}

async function inDirectory<T>({ files }: Copy, read: (dir: string) => Promise<T>): Promise<T> {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-replay-'))
  for (const [path, bytes] of files) {
    mkdirSync(dirname(join(dir, path)), { recursive: true })
    writeFileSync(join(dir, path), bytes)
  }
  return read(dir).finally(() => rmSync(dir, { recursive: true }))
}

const historyOf = (copy: Copy): Promise<History> =>
  inDirectory(copy, (dir) => readHistory(openDirectory(dir)))

/** Whether a PBFT replica's batch at this index changes the members. A restart waits before it. */
async function changesReplicasAt(copy: Copy, index: number): Promise<boolean> {
  const { recovered } = await inDirectory(copy, (dir) => inspect(join(dir, 'wal')))
  return recordsOf(recovered, protocols.pbft).some(
    (record) =>
      (record.type === 'Accepted' || record.type === 'Body') &&
      (record.type === 'Body' ? record : record.proposed).index === index &&
      record.batch?.requests.some(isKeyChange),
  )
}

/** Replays a copy from each of its starts, and returns the situations that it had. */
async function check(copy: Copy, executed: Executed): Promise<Situation[]> {
  const history = await historyOf(copy)
  const seen: Situation[] = copy.when === 'stop' ? [] : [copy.when]
  const marked = decodeCommitMark(copy.files.get('committed') ?? new Uint8Array(), 0)?.index ?? 0
  for (const start of history.starts) {
    const where = `from index ${start.index}`
    const replay = new Replay(SHOP, history, start)
    const lines: string[] = []
    replay.onStep = (step) => lines.push(lineOf(step, replay.instance.hash()))
    for (const entry of start.entries) replay.apply(entry)
    expect(lines, where).toEqual(start.entries.flatMap(({ index }) => executed.get(index)))
    // A crash loses what was applied, but not yet synced. A restart fetches that from the peers.
    const least = copy.when === 'stop' ? copy.appliedIndex : marked
    const isWaiting =
      history.identity.protocol === 'pbft' &&
      lastIndexOf(start) === least - 1 &&
      (await changesReplicasAt(copy, least))
    if (!isWaiting) expect(lastIndexOf(start), where).toBeGreaterThanOrEqual(least)
    if (start.snapshot !== null) seen.push('snapshot')
    if (start !== history.restart) seen.push('older start')
    if (replay.verifiedAt !== null) seen.push('verified hash')
    seen.push(...situationsIn(start.entries))
  }
  return seen
}

it.each(['raft', 'pbft'] as const)(
  'a replay executes what the node executed, over %s',
  { tags: ['slow'], timeout: SEEDS_MIN * 300_000 },
  async (protocol) => {
    const missing = new Set<Situation>(SITUATIONS)
    // PBFT rarely orders a command twice, so leave that search to the long run.
    if (protocol === 'pbft' && SEEDS_MIN === 1) missing.delete('retried command')
    for (const count of seedsUntil(SITUATIONS.join(', '))) {
      const seed = FIRST_SEED + count - 1
      const { executed, copies } = await run(protocol, seed)
      for (const [at, copy] of copies.entries()) {
        const name = `FIRST_SEED=${seed}: copy ${at} of ${copy.label} (${copy.when})`
        const seen = await check(copy, executed).catch((error: Error) =>
          Promise.reject(new Error(name, { cause: error })),
        )
        for (const situation of seen) missing.delete(situation)
      }
      if (count >= SEEDS_MIN && missing.size === 0) break
    }
  },
)

it('names an old version that only a new Raft member would execute', async () => {
  const copies: Copy[] = []
  const versions = new Set<number | undefined>()
  await withShop({ protocol: 'raft', members: 1 }, async (scene, member) => {
    const restart = async (snapshotEntries: number): Promise<void> => {
      await scene.stop(member)
      member.config = { ...member.config, limits: { ...member.config.limits, snapshotEntries } }
      scene.code.set(member, RELEASES.careful.create)
      await scene.start(member)
    }
    await scene.buy(2)
    await restart(1)
    await scene.until('version 2', () => member.node?.replica.machine.version === 2)
    await scene.buy(2)
    await restart(10_000)
    copies.push(copyOf(member, 'running node', 0))
    const { cluster } = scene
    const added = cluster.newMember(2, [1, 2], { joins: true })
    scene.code.set(added, () => {
      const machine = RELEASES.careful.create()
      return {
        ...machine,
        apply: (command, context) =>
          versions.add(context.version) && machine.apply(command, context),
      }
    })
    await cluster.etcd('operator').memberAdd({ peerURLs: [added.peerUrl], isLearner: true })
    added.start()
    await scene.until('it catches up', () => versions.has(2))
  })
  expect(versions).toContain(1)
  expect(await historyOf(copies[0]!)).toMatchObject({ restart: { version: 2 }, oldestVersion: 1 })
})
