/** Whole nodes and the real clients in simulated time. Flags and options pass the product's own rules. */
import { readFileSync } from 'node:fs'
import { SILENT } from '../../../src/base/log.js'
import { toGatewayConfig } from '../../../src/cli/commands/gateway.js'
import { toServeConfig } from '../../../src/cli/serve-config.js'
import { resolveSettings } from '../../../src/cli/serve-directory.js'
import { sourcesOf } from '../../../src/cli/serve-written.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { embed, startEmbeddedNode } from '../../../src/node/create-node.js'
import { Gateway } from '../../../src/node/gateway/gateway.js'
import { readKeys } from '../../../src/node/protocols/key-files.js'
import { BUCKET_URL, SimBucket } from '../../../src/node-sim/archive/bucket.js'
import { type Cluster, DATA_DIR } from '../../../src/node-sim/cluster.js'
import { CLIENT_PORT, PEER_PORT } from '../../../src/node-sim/member.js'
import { simulated } from '../../unit/node-sim/simulated.js'
import type { Site } from './site.js'

const network = { latencyMs: 1, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 }
/** Of the default size, filling them in memory would take most of the time of a cell. */
const SEGMENTS = { segmentBytes: 64 * 1024 }
const GATEWAY_DEFAULTS = { commandTimeout: 5_000, dialTimeout: 2_000, watchInterval: 100 }

export function onSimulatedSite(script: (site: Site) => Promise<void>): Promise<void> {
  // The plan gives only the machines. Each node gets its settings when it starts.
  const plan = { protocol: 'raft', members: 4, nameLength: 0, syncMs: 1, network } as const
  return simulated(plan, (cluster) => script(siteOf(cluster)))
}

function siteOf(cluster: Cluster): Site {
  const { outside } = cluster.runtime
  const bucket = new SimBucket(cluster.runtime)
  const members = cluster.members.splice(0)
  const member = (name: string) => members.find(({ label }) => label === name)!
  for (const one of members) one.archiveOf = (process) => bucket.of(process)
  cluster.newMachine = () => new KvMachine()
  /** A replica starts from the real file, but polls its simulated disk for changes. */
  const copyClusterFile = (name: string, path: unknown) => {
    if (typeof path === 'string') member(name).disk.replaceNow(path, readFileSync(path, 'utf8'))
  }
  return {
    isSimulated: true,
    archive: { url: BUCKET_URL, objects: bucket.of(outside) },
    reach: { dial: cluster.dialFrom('program') },
    seat: (name) => ({
      peer: `${name}:${PEER_PORT}`,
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
        await startEmbeddedNode({ ...options, limits }, { host: machine.hostOf(outside) }),
        options,
      )
    },
    async gateway(flags) {
      const listen = `gateway:${CLIENT_PORT}`
      const config = toGatewayConfig({ ...GATEWAY_DEFAULTS, ...flags, listen, insecure: true })
      return (await Gateway.start(config, SILENT, cluster.networkOf('gateway'))).endpoint
    },
    kill: async (name) => member(name).kill('process'),
    lose(name) {
      member(name).kill('power')
      return () => member(name).start()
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
