/** The faults of the nemesis. Each starts a fault and returns what ends it. */
import { chance, nextInt, pick, type RandomState, shuffled } from '../../../../src/base/random.js'
import type { LocalCluster } from '../../../../src/cli/local/cluster.js'
import type { LocalNode } from '../../../../src/cli/local/node.js'
import type { TargetFaults } from '../../../../src/client/index.js'
import { type Blocks, SHAPES, type ShapeName } from './shapes.js'

/** How long a node that was starved or just started takes at most to accept an order. */
const ORDER_MS_MAX = 30_000
const CALL_MS = 2_000

export interface Scene {
  readonly cluster: LocalCluster
  readonly random: RandomState
  readonly holdMs: number
  /** Waits, or returns early when the run ends. */
  readonly wait: (ms: number) => Promise<void>
}

export interface Begun {
  readonly what: string
  /** True if the fault ends by itself; otherwise the nemesis waits `holdMs`. */
  readonly lasting?: Promise<void>
  readonly end: () => Promise<void>
}

type Fault = (scene: Scene) => Promise<Begun>

/** Chooses the leader more often than others, as its failure has the most effect. */
async function victim({ cluster, random }: Scene): Promise<LocalNode> {
  const drawn = pick(random, cluster.nodes)
  const atLeader = chance(random, 0.6)
  return atLeader ? ((await cluster.currentLeader()) ?? drawn) : drawn
}

async function whoeverLeads(scene: Scene): Promise<LocalNode> {
  return (await scene.cluster.currentLeader()) ?? pick(scene.random, scene.cluster.nodes)
}

async function kill(nodes: readonly LocalNode[]): Promise<Begun> {
  await Promise.all(nodes.map((node) => node.stop('SIGKILL')))
  return {
    what: nodes.map((node) => node.name).join(),
    end: async () => {
      for (const node of nodes) node.start()
    },
  }
}

function pause(nodes: readonly LocalNode[]): Begun {
  for (const node of nodes) node.process.pause()
  return {
    what: nodes.map((node) => node.name).join(),
    end: async () => {
      for (const node of nodes) node.process.resume()
    },
  }
}

/** Two or more random nodes, up to as many as leave the others without a quorum. */
function several({ cluster, random }: Scene): LocalNode[] {
  const majority = Math.floor(cluster.nodes.length / 2) + 1
  return shuffled(random, cluster.nodes).slice(0, nextInt(random, 2, majority))
}

export async function block(cluster: LocalCluster, blocks: Blocks): Promise<void> {
  await Promise.all(
    cluster.nodes
      .filter((node) => node.running)
      .map((node) =>
        order(cluster, node, () =>
          cluster.client.setPartition(node.endpoint, blocks.get(node.name) ?? [], {
            timeoutMs: CALL_MS,
          }),
        ),
      ),
  )
}

async function disturb(cluster: LocalCluster, targets: readonly TargetFaults[]): Promise<void> {
  await Promise.all(
    cluster.nodes
      .filter((node) => node.running)
      .map((node) =>
        order(cluster, node, () =>
          cluster.client.setFaults(node.endpoint, targets, { timeoutMs: CALL_MS }),
        ),
      ),
  )
}

/** Repeats the order until the node has accepted it. A stopped node is skipped. */
async function order(
  cluster: LocalCluster,
  node: LocalNode,
  tell: () => Promise<void>,
): Promise<void> {
  await cluster.until(
    `${node.name} accepting an order`,
    async () => {
      if (!node.running) return true
      return await tell().then(
        () => true,
        () => null,
      )
    },
    ORDER_MS_MAX,
  )
}

function partition(name: ShapeName, whom: typeof victim = victim): Fault {
  return async (scene) => {
    const { cluster, random } = scene
    const target = await whom(scene)
    const blocks = SHAPES[name](cluster.names, target.name, random)
    await block(cluster, blocks)
    return {
      what: [...blocks].map(([from, to]) => `${from}-/->${to.join('+')}`).join(' '),
      end: () => block(cluster, new Map()),
    }
  }
}

const flapping: Fault = async (scene) => {
  const { cluster, random, wait, holdMs } = scene
  const target = await victim(scene)
  const cut = SHAPES.isolate(cluster.names, target.name)
  const flap = async () => {
    const end = performance.now() + holdMs
    while (performance.now() < end) {
      await block(cluster, cut)
      await wait(nextInt(random, 100, 1_200))
      await block(cluster, new Map())
      await wait(nextInt(random, 100, 800))
    }
  }
  return { what: target.name, lasting: flap(), end: () => block(cluster, new Map()) }
}

function network(of: (random: RandomState) => Partial<TargetFaults>): Fault {
  return async ({ cluster, random }) => {
    const nodeId = chance(random, 0.6) ? '' : pick(random, cluster.names)
    const none = { loss: 0, duplication: 0, reorder: 0, delayMinMs: 0, delayMaxMs: 0 }
    const target = { nodeId, ...none, ...of(random) }
    await disturb(cluster, [target])
    return { what: JSON.stringify(target), end: () => disturb(cluster, []) }
  }
}

/**
 * Pauses the leader repeatedly for about an election timeout: each time it may resume deposed, with work to
 * do.
 */
const stutter: Fault = async (scene) => {
  const { cluster, random, wait, holdMs } = scene
  const roll = async () => {
    const end = performance.now() + 2 * holdMs
    while (performance.now() < end) {
      const leader = await cluster.currentLeader()
      leader?.process.pause()
      await wait(nextInt(random, 700, 1_800))
      leader?.process.resume()
      await wait(nextInt(random, 100, 500))
    }
  }
  return { what: 'whoever leads', lasting: roll(), end: async () => {} }
}

const rollingRestart: Fault = async ({ cluster, random }) => {
  const names = shuffled(random, cluster.nodes)
  const roll = async () => {
    for (const node of names) {
      // The fault before may just have started it. No program can handle a signal before it is loaded.
      await node.process.logs('\n')
      await node.stop('SIGTERM')
      node.start()
      await cluster.until(
        `${node.name} answering again`,
        async () => ((await cluster.statusOf(node.name))?.formed === true ? true : null),
        ORDER_MS_MAX,
      )
    }
  }
  return { what: names.map((node) => node.name).join(), lasting: roll(), end: async () => {} }
}

const handOver: Fault = async ({ cluster, random }) => {
  const to = pick(random, cluster.names)
  // The request may be rejected: there may be no leader, or this node is the leader already.
  await cluster.client.transferLeadership(to, { timeoutMs: CALL_MS }).catch(() => {})
  return { what: to, lasting: Promise.resolve(), end: async () => {} }
}

/** Opens every run, also a short one: a leader that does not know about its successor. */
export const ISOLATE_LEADER = 'isolate the leader'
/** Raft only: a primary of PBFT cannot choose its successor. */
export const HAND_OVER = 'hand over'

export const NETWORK_FAULTS: Readonly<Record<string, Fault>> = {
  [ISOLATE_LEADER]: partition('isolate', whoeverLeads),
  isolate: partition('isolate'),
  split: partition('split'),
  shatter: partition('shatter'),
  mute: partition('mute'),
  deaf: partition('deaf'),
  bridge: partition('bridge'),
  ring: partition('ring'),
  flapping,
  loss: network((random) => ({ loss: nextInt(random, 5, 40) / 100 })),
  delay: network((random) => ({ delayMinMs: 20, delayMaxMs: nextInt(random, 40, 400) })),
  reorder: network((random) => ({ reorder: 0.3, delayMaxMs: nextInt(random, 5, 60) })),
  duplication: network((random) => ({ duplication: nextInt(random, 10, 90) / 100 })),
  'all of it': network((random) => ({
    loss: 0.1,
    duplication: 0.2,
    reorder: 0.2,
    delayMaxMs: nextInt(random, 10, 100),
  })),
}

export const PROCESS_FAULTS: Readonly<Record<string, Fault>> = {
  'kill one': async (scene) => kill([await victim(scene)]),
  'kill some': async (scene) => kill(several(scene)),
  'kill all': async ({ cluster }) => kill(cluster.nodes),
  'pause one': async (scene) => pause([await victim(scene)]),
  'pause some': async (scene) => pause(several(scene)),
  stutter,
  'rolling restart': rollingRestart,
  [HAND_OVER]: handOver,
}
