/** The folder of a development cluster. `cluster.json` records its settings for later runs. */

import { randomUUID } from 'node:crypto'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { z } from 'zod'
import { messageOf } from '../../base/error-code.js'
import { newGenesis } from '../../consensus/genesis.js'
import { KeyChangeJson } from '../../crypto/key-change-file.js'
import { makeDirectorySync, readIfExists, replaceFileSync } from '../../node/host/small-file.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { LOCAL_NODES_MAX } from '../program/options.js'

const Port = z.int().min(1).max(65_535)

const ClusterSchema = z.object({
  version: z.literal(1),
  protocol: z.enum(['raft', 'pbft']),
  token: z.string().min(1),
  nodes: z
    .array(
      z.object({
        name: z.string().min(1),
        clientPort: Port,
        peerPort: Port,
        publicKey: z.string().optional(),
      }),
    )
    .min(1)
    .max(LOCAL_NODES_MAX),
  /** PBFT: the permitted clients, and whether others are permitted too (crypto/cluster-file.ts). */
  clients: z.array(z.object({ name: z.string(), publicKey: z.string() })).optional(),
  allowAnonymousClients: z.boolean().optional(),
  /** PBFT: the state before the first entry (consensus/genesis.ts). */
  features: z.array(z.string()).readonly().optional(),
  root: z.string().optional(),
  /** PBFT: the history of replica key changes, which is needed to verify the current keys. */
  keyChanges: z.array(KeyChangeJson).optional(),
})

export type Cluster = z.output<typeof ClusterSchema>
export type DevNode = Cluster['nodes'][number]

export const HOST = '127.0.0.1'
export const CLUSTER_FILE = 'cluster.json'
/** The cluster file is world-readable: it has no secrets, and other users' clients may need it. */
const CLUSTER_FILE_MODE = 0o644
/** The umask decides who may enter the folder. */
const FOLDER_MODE = 0o777
const DEFAULT_BASE_PORT = 2379
export const DEFAULT_NODES = { raft: 3, pbft: 4 } as const
const PBFT_NODES_MIN = 4
/** Distance between the ports of two nodes. */
const PORT_STEP = 10

export interface DevFlags {
  readonly nodes?: number
  readonly protocol?: string
  readonly basePort?: number
  readonly dataDir: string
  readonly restart: boolean
  readonly machine?: string
  readonly acceptReplayedState?: boolean
}

export function readCluster(dir: string): Cluster | null {
  const path = join(dir, CLUSTER_FILE)
  const text = readIfExists(path)
  if (text === null) return null
  let problem: string
  try {
    const parsed = ClusterSchema.safeParse(JSON.parse(text))
    if (parsed.success) return parsed.data
    const [issue] = parsed.error.issues
    problem = `${issue?.path.join('.') ?? ''}: ${issue?.message ?? 'is not valid'}`
  } catch (error) {
    problem = messageOf(error)
  }
  throw new CliError(
    EXIT.dataRefused,
    `${path} cannot be read by this version (${problem}); use another folder with --data-dir`,
  )
}

/** Writes cluster.json atomically. */
export function writeCluster(dir: string, cluster: Cluster): void {
  const text = `${JSON.stringify(cluster, null, 2)}\n`
  replaceFileSync(join(dir, CLUSTER_FILE), text, CLUSTER_FILE_MODE)
}

export function makeFolder(dir: string): void {
  try {
    makeDirectorySync(dir, FOLDER_MODE)
    if (!statSync(dir).isDirectory()) throw new Error('there is a file of that name')
  } catch (error) {
    throw usageError(`--data-dir: ${dir} cannot be created: ${messageOf(error)}`)
  }
}

/**
 * Returns the cluster to run, from the flags and the stored cluster `found`. `picked` has free
 * ports, if the user asked for them.
 */
export function planCluster(
  flags: DevFlags,
  found: Cluster | null,
  picked: readonly number[] | null,
): Cluster {
  const protocol = protocolOf(flags, found)
  const count = flags.nodes ?? found?.nodes.length ?? DEFAULT_NODES[protocol]
  if (protocol === 'pbft' && count < PBFT_NODES_MIN)
    throw usageError(
      `--nodes: expected at least ${PBFT_NODES_MIN} for PBFT, got ${count}: PBFT needs 3f+1 nodes to tolerate f faulty ones`,
    )
  if (found !== null && count !== found.nodes.length)
    throw usageError(
      `--nodes: ${flags.dataDir} holds a cluster of ${found.nodes.length}, not ${count}: omit --nodes to continue it, or use another folder with --data-dir`,
    )
  const names = found?.nodes.map((member) => member.name) ?? nodeNames(count)
  const keep = flags.basePort === undefined && found !== null
  const nodes = keep
    ? found.nodes
    : names.map((name, i) => ({
        ...found?.nodes[i],
        name,
        ...portsOf(i, flags.basePort ?? DEFAULT_BASE_PORT, picked),
      }))
  return {
    ...found,
    version: 1,
    protocol,
    token: found?.token ?? `dev-${randomUUID()}`,
    nodes,
    ...(found === null && protocol === 'pbft' && newGenesis()),
  }
}

function protocolOf(flags: DevFlags, found: Cluster | null): Cluster['protocol'] {
  const { protocol } = flags
  if (protocol === undefined) return found?.protocol ?? 'raft'
  if (protocol !== 'raft' && protocol !== 'pbft')
    throw usageError(`--protocol: expected raft or pbft, got ${JSON.stringify(protocol)}`)
  if (found !== null && protocol !== found.protocol)
    throw usageError(
      `--protocol: ${flags.dataDir} holds a cluster on ${found.protocol}, not ${protocol}: omit --protocol to continue it, or use another folder with --data-dir`,
    )
  return protocol
}

function nodeNames(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `n${i + 1}`)
}

function portsOf(i: number, basePort: number, picked: readonly number[] | null) {
  const clientPort = picked === null ? basePort + PORT_STEP * i : picked[2 * i]
  const peerPort = picked === null ? basePort + PORT_STEP * i + 1 : picked[2 * i + 1]
  if (clientPort === undefined || peerPort === undefined || peerPort > 65_535)
    throw usageError(
      `--base-port: expected a port that leaves 10 ports for each node below 65536, got ${basePort}`,
    )
  return { clientPort, peerPort }
}

export function endpointOf(member: DevNode): string {
  return `${HOST}:${member.clientPort}`
}
