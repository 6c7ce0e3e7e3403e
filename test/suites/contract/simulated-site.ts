/** Whole nodes and the real clients in simulated time. Flags and options pass the product's own rules. */
import { readFileSync } from 'node:fs'
import { SILENT } from '../../../src/base/log.js'
import type { Steps } from '../../../src/base/steps.js'
import { toGatewayConfig } from '../../../src/cli/commands/gateway.js'
import { toServeConfig } from '../../../src/cli/serve/config.js'
import { resolveSettings } from '../../../src/cli/serve/directory.js'
import { sourcesOf } from '../../../src/cli/serve/written.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { embed, startEmbeddedNode } from '../../../src/node/create-node.js'
import { Gateway } from '../../../src/node/gateway/gateway.js'
import { readKeys } from '../../../src/node/protocols/key-files.js'
import { writeDirectoryFiles } from '../../../src/node/restore/data-dir.js'
import { loadBackupState, raiseOf } from '../../../src/node/restore/restore.js'
import { BUCKET_URL, SimBucket } from '../../../src/self-test/nodes/archive/bucket.js'
import { type Cluster, DATA_DIR } from '../../../src/self-test/nodes/cluster.js'
import { CLIENT_PORT, PEER_PORT } from '../../../src/self-test/nodes/member.js'
import type { SimProcess } from '../../../src/self-test/nodes/runtime.js'
import { Uplink } from '../../../src/self-test/nodes/uplink.js'
import { simulated } from '../../unit/self-test/nodes/simulated.js'
import type { Site } from './site.js'

const NETWORK = { latencyMs: 1, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 }
/** Of the default size, filling them in memory would take most of the time of a cell. */
const SEGMENTS = { segmentBytes: 64 * 1024 }
const GATEWAY_DEFAULTS = { dialTimeout: 2_000, watchInterval: 100 }
/** The CPU time of one step of a query, in which the store visits 20 keys. */
const QUERY_STEP_MS = 0.02
const CHECKSUM_BYTES = 32
/** The memory of a member in the Helm chart. */
const MEMORY_BYTES = 1024 * 1024 * 1024

export function onSimulatedSite(
  script: (site: Site) => Promise<void>,
  seed?: number,
): Promise<void> {
  // The plan gives only the machines. Each node gets its settings when it starts.
  const plan = { protocol: 'raft', members: 4, nameLength: 0, syncMs: 1, network: NETWORK } as const
  return simulated(plan, (cluster) => script(siteOf(cluster, seed !== undefined)), seed)
}

function siteOf(cluster: Cluster, isSeeded: boolean): Site {
  const { outside } = cluster.runtime
  const { network } = cluster
  const gateways = new Map<string, Gateway>()
  const bucket = new SimBucket(cluster.runtime)
  const members = cluster.members.splice(0)
  const member = (name: string) => members.find(({ label }) => label === name)!
  for (const one of members) one.archiveOf = (process) => bucket.of(process)
  // Seeded cases load the members, so they need realistic memory budgets and query times.
  if (isSeeded) for (const one of members) one.memoryBytes = MEMORY_BYTES
  cluster.newMachine = ({ process }) => (isSeeded ? timedStore(process!) : new KvMachine())
  /** A replica starts from the real file, but polls its simulated disk for changes. */
  const copyClusterFile = (name: string, path: unknown) => {
    if (typeof path === 'string') member(name).disk.replaceNow(path, readFileSync(path, 'utf8'))
  }
  return {
    isSimulated: true,
    archive: { url: BUCKET_URL, objects: bucket.of(outside) },
    reach: { dial: cluster.dialFrom('program') },
    reachFrom: (machine) => ({ dial: cluster.dialFrom(machine) }),
    seat: (name) => ({
      peer: `${name}:${PEER_PORT}`,
      listenPeer: `${name}:${PEER_PORT}`,
      client: `${name}:${CLIENT_PORT}`,
      dataDir: DATA_DIR,
    }),
    serve(name, flags) {
      const { written } = resolveSettings(sourcesOf({ ...flags, insecure: true }, () => 'cli'))
      const { node } = toServeConfig(written, readKeys)
      member(name).config = { ...node, limits: { ...node.limits, ...SEGMENTS } }
      copyClusterFile(name, flags.clusterFile)
      member(name).start()
    },
    async createNode(options) {
      const machine = member(options.name)
      machine.disk.process = outside
      copyClusterFile(options.name, options.pbft?.clusterFile)
      const limits = { ...options.limits, ...SEGMENTS }
      return embed(
        await startEmbeddedNode(
          { ...options, limits, insecure: true },
          { host: machine.hostOf(outside) },
        ),
        options,
      )
    },
    async gateway(name, flags) {
      // A simulated port accepts connections to its machine's name, whatever its host is.
      const listen = `127.0.0.1:${CLIENT_PORT}`
      const commandTimeout = 1_000 * Number.parseInt(String(flags.commandTimeout ?? '5s'), 10)
      const config = toGatewayConfig({ ...GATEWAY_DEFAULTS, ...flags, commandTimeout, listen })
      gateways.set(name, await Gateway.start(config, SILENT, cluster.networkOf(name)))
      return `${name}:${CLIENT_PORT}`
    },
    stopGateway: (name) => gateways.get(name)!.close(),
    kill: async (name) => member(name).kill('process'),
    lose(name) {
      member(name).kill('power')
      return () => member(name).start()
    },
    wipe: (name) => member(name).disk.files.wipe(),
    async backup(name) {
      const chunks: Uint8Array[] = []
      for await (const chunk of member(name).node!.data.backups.read(() => {})) chunks.push(chunk)
      const bytes = Buffer.concat(chunks).subarray(0, -CHECKSUM_BYTES)
      const read = (at: number, length: number) => bytes.subarray(at, at + length)
      const backup = { file: { bytes: bytes.length, read }, isOfStore: true, close() {} }
      return (target, bumpRevision) => {
        const { disk } = member(target.owner.nodeId)
        disk.process = outside
        const state = loadBackupState(backup, target, { warn() {} })
        const raised = { ...target, raise: raiseOf(state, target, { bumpRevision }) }
        return writeDirectoryFiles(state, raised, target.dataDir, disk, SEGMENTS.segmentBytes)
      }
    },
    cut(name, { direction, links }) {
      const peers = links === 'clients' ? [] : members.map(({ machine }) => machine)
      const clients = links === 'peers' ? [] : cluster.clientMachines
      const heals = [...peers, ...clients].map((other) =>
        direction === 'in' ? network.cut(other, name) : network.cut(name, other),
      )
      return () => {
        for (const heal of heals) heal()
      }
    },
    dropConnections(name) {
      for (const stream of network.streams)
        if (stream.owner.machine === name && !stream.isConnecting) stream.drop()
    },
    shapeLink({ delayMs = 0, bytesPerMs }) {
      network.delaysMs.set('program', delayMs)
      if (bytesPerMs === undefined) return
      // An uplink limits only the connections to machines that also have one.
      for (const machine of [...members.map((one) => one.machine), ...gateways.keys()])
        network.uplinks.set(machine, new Uplink(cluster.world, NETWORK.bytesPerMs))
      network.uplinks.set('program', new Uplink(cluster.world, bytesPerMs))
      network.slow.set('program', bytesPerMs)
    },
    suspendAll(ms) {
      for (const { process } of members) process?.suspend(ms)
    },
    metrics(endpoint) {
      const { node, process } = members.find((one) => one.endpoint === endpoint)!
      return new Promise((resolve) =>
        process!.after(0, () => {
          const text = node!.status.metrics.ofNode()
          outside.after(0, () => resolve(text))
        }),
      )
    },
  }
}

/** Returns a store whose queries take simulated time. Otherwise no read would wait for another. */
function timedStore(process: SimProcess): KvMachine {
  process.slowdown = 1
  return new (class extends KvMachine {
    override queryInSteps(...query: Parameters<KvMachine['queryInSteps']>) {
      const begun = super.queryInSteps(...query)
      if (ArrayBuffer.isView(begun)) return begun
      const next: Steps<Uint8Array>['next'] = begun.next.bind(begun)
      begun.next = () => {
        process.compute(QUERY_STEP_MS)
        return next()
      }
      return begun
    }
  })()
}
