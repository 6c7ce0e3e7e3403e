/**
 * Connections shared by the clients of one process. Normally each client connects to every node. An
 * application with a hundred clients, for example one per user key, would open a hundred sockets to
 * each node and send each command in its own packet. With shared connections, all commands of one
 * event loop turn are sent together, and over PBFT in a single message.
 */

import { withKind } from '../base/error-kind.js'
import type { Keyring } from '../consensus/authentication/keyring.js'
import type { ClientTls } from '../rpc/tls/dial.js'
import type {
  CallOptions,
  Channel,
  ChannelState,
  ClientStream,
  StreamMethod,
  UnaryMethod,
} from '../rpc/types.js'
import { dialEndpoint } from './dial.js'
import { SUBMIT_COMMANDS } from './methods.js'
import {
  type CommandEvents,
  type CommandStream,
  type ReplicaReport,
  replicaReport,
  type SharedChannel,
} from './pbft/command-stream.js'
import { SharedStream } from './pbft/shared-stream.js'
import type { SigningBatcher } from './pbft/signing.js'
import { clientTls, type TlsOptions } from './tls.js'

/** The options of `Connections`. */
export interface ConnectionsOptions {
  /**
   * Maximum number of clients per connection. Further clients open another connection. Default 256,
   * so that one stream and one call per client stay below the 1,024 calls that a node serves per
   * connection.
   */
  readonly clientsMax?: number
  /** For TLS endpoints. All clients use the same certificate. */
  readonly tls?: TlsOptions
}

const CLIENTS_MAX = 256

/**
 * Pass the same object as `connections` to each client. A connection is closed with its last
 * client.
 */
export class Connections {
  /**
   * PBFT: signs the requests of all clients. Created when first needed, so that Raft clients do not
   * load the elliptic curve code.
   */
  signing: SigningBatcher | null = null
  /** PBFT: a keyring for each trusted cluster, which remembers verified signatures. */
  readonly keyrings = new Map<string, Keyring>()
  readonly #clientsMax: number
  readonly #tls: ClientTls | null
  readonly #to = new Map<string, Connection[]>()

  /**
   * Throws RangeError if `clientsMax` is below 1, and ClientError if a certificate or key is
   * invalid.
   */
  constructor({ clientsMax = CLIENTS_MAX, tls }: ConnectionsOptions = {}) {
    if (!Number.isInteger(clientsMax) || clientsMax < 1)
      throw withKind(
        'InvalidRequest',
        new RangeError(`clientsMax must be a positive integer, not ${clientsMax}`),
      )
    this.#clientsMax = clientsMax
    this.#tls = tls === undefined ? null : clientTls(tls)
  }

  /** Whether the `tls` option was given. */
  get isSecure(): boolean {
    return this.#tls !== null
  }

  /** Returns a channel that shares the connection to this endpoint (`host:port`) until closed. */
  channel(endpoint: string): Channel {
    const all = this.#to.get(endpoint) ?? []
    this.#to.set(endpoint, all)
    let connection = all.find(({ clients }) => clients < this.#clientsMax)
    if (connection === undefined) {
      connection = new Connection(endpoint, this.#tls, () => this.#drop(endpoint, connection))
      all.push(connection)
    }
    return connection.enter()
  }

  #drop(endpoint: string, connection: Connection | undefined): void {
    const others = this.#to.get(endpoint)?.filter((one) => one !== connection) ?? []
    if (others.length > 0) this.#to.set(endpoint, others)
    else this.#to.delete(endpoint)
  }
}

class Connection {
  /** The number of connections created in this process, which gives each a unique id. */
  static #numbered = 0
  readonly #endpoint: string
  readonly #tls: ClientTls | null
  readonly #number = ++Connection.#numbered
  readonly #empty: () => void
  readonly #stream: SharedStream
  /** The channel that carries the command stream shared by all clients. */
  #channel: Channel | null = null
  /**
   * The replica's name and epoch proofs, cached. Null until it is requested, and after the stream
   * is lost.
   */
  #report: Promise<ReplicaReport> | null = null
  #clients = 0

  /** `empty` is called when the last client has closed its channel. */
  constructor(endpoint: string, tls: ClientTls | null, empty: () => void) {
    this.#endpoint = endpoint
    this.#tls = tls
    this.#empty = empty
    this.#stream = new SharedStream({
      open: () => this.#dialed().stream(SUBMIT_COMMANDS),
      // Drop the cached report: another replica may be at this endpoint when the stream reopens.
      ended: () => {
        this.#report = null
      },
    })
  }

  get endpoint(): string {
    return this.#endpoint
  }

  get clients(): number {
    return this.#clients
  }

  get heardAt(): number {
    return this.#channel?.heardAt ?? Number.NEGATIVE_INFINITY
  }

  enter(): SharedChannel {
    this.#clients++
    return new ConnectionShare(this, () => this.#leave())
  }

  dial(): Channel {
    const tls = this.#tls === null ? {} : { tls: this.#tls }
    return dialEndpoint(this.#endpoint, { connection: this.#number, ...tls })
  }

  commands(events: CommandEvents): CommandStream {
    return this.#stream.share(events)
  }

  replicaReport(timeoutMs: number): Promise<ReplicaReport> {
    if (this.#report !== null) return this.#report
    const report = replicaReport(this.#dialed(), timeoutMs)
    this.#report = report
    report.catch(() => {
      if (this.#report === report) this.#report = null
    })
    return report
  }

  #dialed(): Channel {
    this.#channel ??= this.dial()
    return this.#channel
  }

  #leave(): void {
    if (--this.#clients > 0) return
    this.#channel?.close()
    this.#empty()
  }
}

/**
 * One client's channel on a shared connection. It connects only when first used, because a PBFT
 * client may need nothing but the shared command stream.
 */
class ConnectionShare implements SharedChannel {
  readonly #connection: Connection
  readonly #left: () => void
  #channel: Channel | null = null
  #closed = false

  constructor(connection: Connection, left: () => void) {
    this.#connection = connection
    this.#left = left
  }

  get endpoint(): string {
    return this.#connection.endpoint
  }

  get state(): ChannelState {
    if (this.#closed) return 'closed'
    return this.#channel?.state ?? 'idle'
  }

  get calls(): number {
    return this.#channel?.calls ?? 0
  }

  get heardAt(): number {
    return this.#channel?.heardAt ?? this.#connection.heardAt
  }

  connected(timeoutMs: number): Promise<void> {
    return this.#dialed().connected(timeoutMs)
  }

  unary<Req, Res>(
    method: UnaryMethod<Req, Res>,
    request: Req,
    options?: CallOptions,
  ): Promise<Res> {
    return this.#dialed().unary(method, request, options)
  }

  stream<Req, Res>(method: StreamMethod<Req, Res>, options?: CallOptions): ClientStream<Res, Req> {
    return this.#dialed().stream(method, options)
  }

  redial(): void {
    this.#channel?.redial?.()
  }

  replicaReport(timeoutMs: number): Promise<ReplicaReport> {
    return this.#connection.replicaReport(timeoutMs)
  }

  commands(events: CommandEvents): CommandStream {
    return this.#connection.commands(events)
  }

  close(): void {
    if (this.#closed) return
    this.#closed = true
    this.#channel?.close()
    this.#left()
  }

  #dialed(): Channel {
    if (this.#channel !== null) return this.#channel
    this.#channel = this.#connection.dial()
    // After `close`, return a closed channel, so that calls on it fail.
    if (this.#closed) this.#channel.close()
    return this.#channel
  }
}
