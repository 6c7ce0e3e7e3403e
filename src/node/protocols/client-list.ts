/**
 * The client keys that a PBFT replica accepts. The replica reloads its cluster file if only the
 * clients differ. Any other change is ignored entirely, as the file may be incomplete or another
 * cluster's.
 *
 * A removed key is rejected at the client port, but stays valid in messages from other replicas.
 * Otherwise its requests would cause view changes until all replicas had the new file.
 */
import { toHex } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import type { NamedKey } from '../../consensus/authentication/suite.js'
import { genesisText } from '../../consensus/genesis.js'
import { type ClusterKeys, parseClusterFile, withClients } from '../../crypto/cluster-file.js'
import { keysOf } from '../../crypto/key-change-file.js'
import { nodeSuite } from '../../crypto/node.js'
import type { ClientListSummary } from '../../gen/quorate/peer/v1/peer.js'
import type { PbftKeys } from '../config.js'
import type { Node } from '../node.js'

/**
 * How often the cluster file is read. File events would miss replaced symbolic links and changes on
 * network file systems.
 */
const POLL_INTERVAL_MS = 500

export class ClientList {
  /** A digest of the list, which the replicas compare with each other. */
  summary: ClientListSummary
  /**
   * Why the changed cluster file is ignored, or null. Callers without a key can see this text, so
   * it never quotes the file.
   */
  rejection: string | null = null
  readonly #clusterId: string
  readonly #initial: PbftKeys
  readonly #keyring: Keyring
  /** The clients of the last valid cluster file. */
  #listed: readonly NamedKey[]
  /** The clients whose keys have been removed since startup, by key in hex. */
  readonly #removed = new Map<string, NamedKey>()
  #checked: { readonly text: string; readonly epoch: number } | null = null
  #pollAt = 0

  constructor(clusterId: string, initial: PbftKeys, keyring: Keyring) {
    this.#clusterId = clusterId
    this.#initial = initial
    this.#keyring = keyring
    this.#listed = initial.clients
    this.summary = this.#summarize()
  }

  /** The clients whose requests other replicas may propose, including the removed ones. */
  get all(): NamedKey[] {
    return [...this.#listed, ...this.#removed.values()]
  }

  isRemoved(publicKey: Uint8Array): boolean {
    if (this.#removed.size === 0 || this.#initial.allowAnonymousClients) return false
    return this.#removed.has(toHex(publicKey))
  }

  /** Returns the text of the cluster file read at startup, with the present clients. */
  writtenTo(text: string): string {
    return this.#listed === this.#initial.clients ? text : withClients(text, this.#listed)
  }

  async poll({ host, log, life, communicator }: Node, now: number): Promise<void> {
    const path = this.#initial.clusterFilePath
    if (path === undefined || now < this.#pollAt) return
    // One read at a time: hung reads would use up the I/O threads that the log needs.
    this.#pollAt = Number.POSITIVE_INFINITY
    const text = await host.disk.read(path).catch((error: unknown) => {
      this.rejection = `it cannot be read: ${messageOf(error)}`
      this.#checked = null
      return null
    })
    this.#pollAt = now + POLL_INTERVAL_MS
    if (text === null || life.hasEnded) return
    const before = this.#listed
    this.load(text)
    if (this.#listed === before) return
    const report = (clients: readonly NamedKey[], message: string): void => {
      for (const { name, publicKey } of clients)
        log.info({ client: name, publicKey: toHex(publicKey) }, message)
    }
    report(without(before, this.#listed), 'removed a client that the cluster file no longer lists')
    report(without(this.#listed, before), 'added a client from the cluster file')
    communicator.announce()
  }

  /** Accepts exactly the clients of this cluster file, or sets `rejection`. */
  load(text: string): void {
    const { epoch } = this.#keyring.replicaKeys
    if (text === this.#checked?.text && epoch === this.#checked.epoch) return
    this.#checked = { text, epoch }
    let file: ClusterKeys
    try {
      file = parseClusterFile(text)
    } catch (error) {
      this.rejection =
        error instanceof SyntaxError
          ? 'it is incomplete, or not JSON'
          : `it is invalid: ${messageOf(error)}`
      return
    }
    const added = without(file.clients, this.#listed)
    const removed = without(this.#listed, file.clients)
    this.rejection = this.#otherChange(file) ?? this.#clashWithReplica(added)
    if (this.rejection !== null || added.length + removed.length === 0) return
    for (const client of removed) this.#removed.set(toHex(client.publicKey), client)
    for (const { publicKey } of added)
      if (!this.#removed.delete(toHex(publicKey))) this.#keyring.addClient(publicKey)
    this.#listed = file.clients
    this.summary = this.#summarize()
  }

  #otherChange(file: ClusterKeys): string | null {
    const { genesis, allowAnonymousClients } = this.#initial
    if (file.clusterId !== this.#clusterId) return 'it belongs to another cluster'
    if (genesisText(file.genesis) !== genesisText(genesis))
      return 'its root, authentication or features differ from those that the cluster formed with'
    if (!this.#hasSameReplicas(file)) return "its replica keys differ from the cluster's"
    if (file.allowAnonymousClients !== allowAnonymousClients)
      return 'it changes allowAnonymousClients, which needs a restart'
    return null
  }

  /**
   * Whether the cluster file has the same replica keys as this node. Either may lack the latest
   * membership changes, so they are compared in the newest epoch that both know.
   */
  #hasSameReplicas(file: ClusterKeys): boolean {
    const both = [keysOf(file), this.#keyring.replicaKeys]
    const epoch = Math.min(...both.map((keys) => keys.epoch))
    const [listed, known] = both.map((keys) =>
      keys
        .replicasIn(epoch)
        .map((name) => `${name} ${keys.at(name, epoch)?.publicKey.join()}`)
        .sort()
        .join(),
    )
    return listed === known
  }

  /**
   * Returns an error text if a new client has a replica's name or key, since a replica must not
   * pass for a client (PROTOCOL 8). Checks the live keys, as the file may not list the newest
   * replicas.
   */
  #clashWithReplica(clients: readonly NamedKey[]): string | null {
    const { replicaKeys: keys } = this.#keyring
    const client = clients.find(
      ({ name, publicKey }) => keys.has(name) || keys.find(publicKey, keys.epoch) !== undefined,
    )
    return client === undefined ? null : `the client ${client.name} has a replica's name or key`
  }

  #summarize(): ClientListSummary {
    const acceptsAny = this.#initial.allowAnonymousClients
    const keys = acceptsAny ? [] : this.#listed.map(({ publicKey }) => toHex(publicKey)).sort()
    return { acceptsAny, count: keys.length, digest: nodeSuite.digest(Buffer.from(keys.join())) }
  }
}

function without(clients: readonly NamedKey[], others: readonly NamedKey[]): NamedKey[] {
  const idOf = ({ name, publicKey }: NamedKey) => `${name} ${toHex(publicKey)}`
  const excluded = new Set(others.map(idOf))
  return clients.filter((client) => !excluded.has(idOf(client)))
}
