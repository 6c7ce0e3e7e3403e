/**
 * The client keys that a PBFT replica accepts. The replica reloads its cluster file if that only
 * adds clients. Any other change is ignored entirely, as the file may be incomplete or another
 * cluster's.
 */
import { toHex } from '../../base/bytes.js'
import { messageOf } from '../../base/error-code.js'
import { utf8Encode } from '../../base/utf8.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import type { NamedKey } from '../../consensus/authentication/suite.js'
import { genesisText } from '../../consensus/genesis.js'
import { addClients, type ClusterKeys, parseClusterFile } from '../../crypto/cluster-file.js'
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
  readonly #added: NamedKey[] = []
  #checked: { readonly text: string; readonly epoch: number } | null = null
  #pollAt = 0

  constructor(clusterId: string, initial: PbftKeys, keyring: Keyring) {
    this.#clusterId = clusterId
    this.#initial = initial
    this.#keyring = keyring
    this.summary = this.#summarize()
  }

  get all(): NamedKey[] {
    return [...this.#initial.clients, ...this.#added]
  }

  /** Returns the text of the cluster file read at startup, plus the clients added since. */
  addedTo(text: string): string {
    return this.#added.length === 0 ? text : addClients(text, this.#added)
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
    const added = this.load(text)
    for (const { name, publicKey } of added)
      log.info(
        { client: name, publicKey: toHex(publicKey) },
        'added a client from the cluster file',
      )
    if (added.length > 0) communicator.announce()
  }

  /** Accepts the new clients of this cluster file, and returns them. */
  load(text: string): NamedKey[] {
    const { epoch } = this.#keyring.replicaKeys
    if (text === this.#checked?.text && epoch === this.#checked.epoch) return []
    this.#checked = { text, epoch }
    let file: ClusterKeys
    try {
      file = parseClusterFile(text)
    } catch (error) {
      this.rejection =
        error instanceof SyntaxError
          ? 'it is incomplete, or not JSON'
          : `it is invalid: ${messageOf(error)}`
      return []
    }
    const added = without(file.clients, this.all)
    this.rejection = this.#otherChange(file) ?? this.#clashWithReplica(added)
    if (this.rejection !== null) return []
    for (const client of added) {
      this.#keyring.addClient(client.publicKey)
      this.#added.push(client)
    }
    this.summary = this.#summarize()
    return added
  }

  #otherChange(file: ClusterKeys): string | null {
    const { genesis, allowAnonymousClients } = this.#initial
    if (file.clusterId !== this.#clusterId) return 'it belongs to another cluster'
    if (genesisText(file.genesis) !== genesisText(genesis))
      return 'its root, authentication or features differ from those that the cluster formed with'
    if (!this.#hasSameReplicas(file)) return "its replica keys differ from the cluster's"
    if (file.allowAnonymousClients !== allowAnonymousClients)
      return 'it changes allowAnonymousClients, which needs a restart'
    const [removed] = without(this.all, file.clients)
    if (removed === undefined) return null
    return `it removes or changes the client ${removed.name}, which needs a restart`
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
    const keys = acceptsAny ? [] : this.all.map(({ publicKey }) => toHex(publicKey)).sort()
    return { acceptsAny, count: keys.length, digest: nodeSuite.digest(utf8Encode(keys.join())) }
  }
}

function without(clients: readonly NamedKey[], others: readonly NamedKey[]): NamedKey[] {
  const idOf = ({ name, publicKey }: NamedKey) => `${name} ${toHex(publicKey)}`
  const excluded = new Set(others.map(idOf))
  return clients.filter((client) => !excluded.has(idOf(client)))
}
