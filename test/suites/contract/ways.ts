/** The ways into Quorate, each with its default options. A new one needs its row in cells.ts. */
import { join } from 'node:path'
import { LocalProcess } from '../../../src/cli/local/process.js'
import { readHolder } from '../../../src/client/holder.js'
import { Client, EtcdClient } from '../../../src/client/index.js'
import { openTables } from '../../../src/tables/index.js'
import { quorate } from '../../process/support/cluster.js'
import {
  type Calls,
  clientCalls,
  commandCalls,
  etcdCalls,
  LAYOUT,
  type Program,
  type Signs,
  tablesCalls,
} from './program.js'
import type { Scene, Way } from './scene.js'
import { until } from './site.js'

export const WAYS = {
  Client: {
    api: 'Client',
    home: 'server',
    async open(scene) {
      const client = scene.own(new Client({ ...scene.clientOptions, ...scene.trustOf('app') }))
      return { ...clientCalls(client), ...signsOfServer(scene) }
    },
  },
  EtcdClient: {
    api: 'EtcdClient',
    home: 'server',
    trustsServers: true,
    async open(scene) {
      const client = scene.own(new EtcdClient(scene.clientOptions))
      return { ...callsOn(scene, client), ...signsOfServer(scene) }
    },
  },
  'remote tables': {
    api: 'tables',
    home: 'server',
    async open(scene) {
      const options = scene.protocol === 'pbft' ? await scene.throughGateway() : scene.clientOptions
      const db = scene.own(openTables(options, LAYOUT, { onError: scene.callbacks.onError }))
      return { ...tablesCalls(db), ...signsOfServer(scene) }
    },
  },
  createNode: {
    api: 'EtcdClient',
    home: 'program',
    async open(scene) {
      const node = scene.own(
        await scene.site.createNode({ ...scene.homeOptions, log: scene.callbacks.log }),
      )
      return {
        ...callsOn(scene, node.client),
        node,
        isReady: async () => node.status().ready === true,
        problems: async () => node.status().warnings ?? [],
        metrics: () => node.metrics(),
      }
    },
  },
  holder: {
    api: 'tables',
    home: 'program',
    needsProcesses: true,
    open: async (scene) => tablesOnDirectory(scene),
  },
  'second process': {
    api: 'tables',
    home: 'program',
    needsProcesses: true,
    open: (scene) => startHolder(scene).then(() => tablesOnDirectory(scene)),
  },
  command: {
    api: 'command',
    home: 'program',
    needsProcesses: true,
    open: (scene) => startHolder(scene).then(() => commandOnDirectory(scene)),
  },
  'lone command': {
    api: 'command',
    home: 'alone',
    needsProcesses: true,
    async open(scene) {
      const db = openTables({ ...scene.homeOptions, log: scene.callbacks.log }, LAYOUT)
      await db.write(({ rows }) => rows.set('first', '')).finally(() => db.close())
      return commandOnDirectory(scene)
    },
  },
  gateway: {
    api: 'EtcdClient',
    home: 'server',
    async open(scene) {
      const client = scene.own(new EtcdClient(await scene.throughGateway()))
      const signs = signsOfServer(scene)
      const isReady = async () => (await signs.isReady()) && (await client.get('probe')) === null
      return { ...callsOn(scene, client), ...signs, isReady }
    },
  },
} as const satisfies Record<string, Way>

function callsOn(scene: Scene, client: EtcdClient): Calls {
  return etcdCalls(client, () =>
    scene.own(openTables(client, LAYOUT, { onError: scene.callbacks.onError })),
  )
}

function signsOfServer(scene: Scene): Signs {
  const endpoint = scene.site.seat(scene.home).client
  return {
    isReady: () => scene.isReady(endpoint),
    problems: () => scene.operate(async ({ client }) => (await client.status(endpoint)).warnings),
    metrics: () => scene.site.metrics(endpoint),
  }
}

async function startHolder(scene: Scene): Promise<void> {
  const options = scene.homeOptions
  const program = join(import.meta.dirname, 'holder.mjs')
  const holder = new LocalProcess([process.execPath, program, JSON.stringify(options)])
  scene.own({ close: () => holder.stop('SIGKILL') })
  await until('the holder', () => readHolder(options.dataDir)?.offer?.socket !== undefined)
}

function tablesOnDirectory(scene: Scene): Program {
  const db = scene.own(
    openTables({ ...scene.homeOptions, log: scene.callbacks.log }, LAYOUT, {
      onError: scene.callbacks.onError,
    }),
  )
  // The test of readiness reports a failure.
  db.open().catch(() => {})
  return { ...onDirectory(scene, tablesCalls(db)), metrics: () => db.metrics() }
}

function commandOnDirectory(scene: Scene): Program {
  return onDirectory(scene, commandCalls(scene.homeOptions.dataDir))
}

function onDirectory({ homeOptions }: Scene, calls: Calls): Program {
  return {
    ...calls,
    isReady: async () => (await calls.get('probe')) === null,
    async problems() {
      const { stdout } = await quorate(['status', '--json', '--data-dir', homeOptions.dataDir])
      return JSON.parse(stdout)[0].warnings
    },
  }
}
