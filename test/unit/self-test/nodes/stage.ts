/** Runs one part of a node in simulated time, among peers that answer as the test says. */
import { EMPTY } from '../../../../src/base/bytes.js'
import { SILENT } from '../../../../src/base/log.js'
import type { Hello } from '../../../../src/gen/quorate/peer/v1/peer.js'
import type { NodeConfig } from '../../../../src/node/config.js'
import type { KnownMember } from '../../../../src/node/directory/known.js'
import type { Host } from '../../../../src/node/host/host.js'
import { MemoryWatch } from '../../../../src/node/host/memory.js'
import type { LocateAccess } from '../../../../src/node/members/relocation/locate.js'
import { makeHello } from '../../../../src/rpc/communicator/handshake.js'
import { PEER_PORT_LIMITS } from '../../../../src/rpc/limits.js'
import { createServer } from '../../../../src/rpc/server.js'
import { peer } from '../../../../src/rpc/services.js'
import { type CallContext, type Route, unary } from '../../../../src/rpc/types.js'
import { type Cluster, DATA_DIR } from '../../../../src/self-test/nodes/cluster.js'
import type { MachineDisk } from '../../../../src/self-test/nodes/disk.js'
import { PEER_PORT } from '../../../../src/self-test/nodes/member.js'
import { simulated } from './simulated.js'

export const at = (machine: string): string => `${machine}:${PEER_PORT}`
export const urlAt = (machine: string): string => `http://${at(machine)}`

/** A voter. Without a machine it has no address. */
export function member(id: string, machine = id, more: Partial<KnownMember> = {}): KnownMember {
  const peerUrls = machine === '' ? [] : [urlAt(machine)]
  return { id, name: id, peerUrls, isLearner: false, hasJoined: true, ...more }
}

/** The route as it is called over TLS, with a verified certificate that has these names. */
export function calledWith(subjectAltName: string, route: Route): Route {
  if (route.kind !== 'unary') return route
  const context = { certificate: { subjectAltName } } as CallContext
  return unary(route.method, (request) => route.handler(request, context))
}

export function staged(script: (stage: Stage) => Promise<void>): Promise<void> {
  const plan = { protocol: 'raft', members: 3, hasSecret: true, nameLength: 0 } as const
  return simulated(plan, (cluster) => script(new Stage(cluster)))
}

export class Stage {
  readonly cluster: Cluster
  /** Of n1, with the peers n2 and n3. */
  readonly config: NodeConfig
  readonly disk: MachineDisk
  /** The machine of n1. */
  readonly parts: { readonly host: Host; readonly log: typeof SILENT }
  /** Of a caller with the secret. */
  readonly access: LocateAccess

  constructor(cluster: Cluster) {
    const { config, disk } = cluster.members[0]!
    this.cluster = cluster
    this.config = config
    this.disk = disk
    disk.process = cluster.runtime.outside
    const memory = new MemoryWatch(2 ** 26, undefined, () => 0)
    const host = { network: cluster.networkOf('n1'), disk, memory, descriptorsMax: 1_024 }
    this.parts = { host: host as Partial<Host> as Host, log: SILENT }
    this.access = { secret: config.peerAuth.secret, way: { network: cluster.networkOf('caller') } }
  }

  /** The settings of a node that joins by itself. */
  joining(more: Partial<NodeConfig> = {}, bootstraps = false): NodeConfig {
    return { ...this.config, autoJoin: { peers: this.config.initialCluster, bootstraps }, ...more }
  }

  async serve(machine: string, ...routes: Route[]): Promise<void> {
    const network = this.cluster.networkOf(machine)
    await createServer({ routes, network, limits: PEER_PORT_LIMITS }).listen(machine, PEER_PORT)
  }

  /** Resolves with the result, with the error, or with `waits` if there is neither in time. */
  within<T>(ms: number, work: Promise<T>): Promise<T | Error | 'waits'> {
    const late = this.cluster.sleep(ms).then(() => 'waits' as const)
    return Promise.race([work.catch((error: Error) => error), late])
  }

  /** Begins a handshake with n1, and resolves when n1 has ended it. */
  greet(said: Partial<Hello>): Promise<unknown> {
    const self = { clusterId: 'c', nodeId: 'n2', uid: 'u', incarnation: 1, groupId: 0 }
    const hello = makeHello({ ...self, protocol: 'raft' }, 'n1', () => EMPTY)
    const stream = this.cluster.dialFrom('caller')(at('n1')).stream(peer.exchange)
    stream.onMessage(() => {})
    stream.write({ content: { $case: 'hello', value: { ...hello, ...said } } })
    return new Promise((resolve) => stream.onClose(resolve))
  }

  /** Writes a file into the data directory of n1. */
  write(name: string, content: object = {}): void {
    this.disk.replaceNow(`${DATA_DIR}/${name}`, JSON.stringify(content))
  }

  writeIdentity(more: object = {}): void {
    const owner = { clusterId: this.cluster.id, nodeId: 'n1', protocol: 'raft' }
    this.write('node.json', { format: 1, ...owner, uid: 'u1', formed: true, starts: 4, ...more })
  }

  get files(): string[] {
    return this.disk.files
      .paths()
      .map((path) => path.slice(DATA_DIR.length + 1))
      .sort()
  }

  /** From now on each write of this file fails with the system's error. */
  failWrites(name: string, code: string): void {
    const replace = this.disk.replace.bind(this.disk)
    this.disk.replace = (file, text) =>
      file.endsWith(name)
        ? Promise.reject(Object.assign(new Error(code), { code }))
        : replace(file, text)
  }
}
