/**
 * The simulated network: machines, ports and links. A cut link delays bytes, as with TCP, and only
 * a timeout in the code under test closes its connections. A powered machine accepts connections
 * even while its process is suspended.
 */
import type { ByteStream, Network, Port, PortOptions } from '../../rpc/byte-stream.js'
import type { Listening } from '../../rpc/types.js'
import { Violation } from '../../sim/checkers/violation.js'
import type { World } from '../../sim/world.js'
import { SimDns } from './resolver.js'
import type { SimProcess } from './runtime.js'
import { SimStream, type StreamNetwork, type StreamOwner, systemError } from './stream.js'
import type { Uplink } from './uplink.js'

/** The interval at which the kernel retransmits a SYN. */
const SYN_MS = 1_000
const FIRST_OWN_PORT = 32_768

export interface NetworkPlan {
  readonly latencyMs: number
  /** The part of the latency that varies. Default: half. */
  readonly jitterMs?: number
  readonly bytesPerMs: number
  /** A writer is blocked while more than this many bytes are unread. */
  readonly bufferBytes: number
  /** The probability that a read returns only a prefix of the available bytes. */
  readonly splitRate: number
}

export class SimNetwork implements StreamNetwork {
  readonly world: World
  readonly plan: NetworkPlan
  readonly streams: Set<SimStream> = new Set()
  /** Machines without power. */
  readonly off: Set<string> = new Set()
  /** The read rate of each slow machine, in bytes per ms. */
  readonly slow: Map<string, number> = new Map()
  /** The uplink of each machine whose bandwidth to other members is limited. */
  readonly uplinks: Map<string, Uplink> = new Map()
  /** The time that bytes to or from each distant machine need in addition. */
  readonly delaysMs: Map<string, number> = new Map()
  /** DNS overrides. Any other host name resolves to the machine of the same name. */
  readonly hosts: Map<string, string> = new Map()
  readonly dns: SimDns
  /** The listening ports, by `machine:port`. */
  readonly #ports = new Map<string, SimPort>()
  /** The links that are cut, each in one direction. */
  readonly #cuts = new Set<{ readonly from: string; readonly to: string }>()
  /** For each machine, the incoming connections whose first SYN was lost. */
  readonly #delayed = new Map<string, { readonly since: number; readonly at: number }[]>()
  #ownPort = FIRST_OWN_PORT

  constructor(world: World, plan: NetworkPlan) {
    this.world = world
    this.plan = plan
    this.dns = new SimDns(world, this.hosts)
  }

  of(machine: string, process: SimProcess): Network {
    const owner = { machine, process }
    const { resolver } = this.dns.poolOf(owner)
    return {
      resolver,
      dial: ({ authority }, onOpen) => {
        const stream = new SimStream(this, owner, authority)
        const host = authority.slice(0, authority.lastIndexOf(':'))
        // A host in brackets stands for an IP address, and needs no DNS lookup.
        if (host.startsWith('[')) {
          this.#connect(stream, host.slice(1, -1), onOpen)
          return stream
        }
        stream.isResolving = true
        resolver.find(host).then(
          ({ addresses: [to = ''], isStale }) => {
            stream.isResolving = false
            stream.hasStaleAddress = isStale
            this.#connect(stream, to, onOpen)
          },
          (error) => {
            if (error instanceof Violation) throw error
            stream.destroy(error)
          },
        )
        return stream
      },
      openPort: (options) => new SimPort(owner, options, this.#ports),
    }
  }

  /** Stops all bytes in one direction. Returns a function that heals the link. */
  cut(from: string, to: string): () => void {
    const cut = { from, to }
    this.#cuts.add(cut)
    return () => this.#cuts.delete(cut)
  }

  carries(from: string, to: string): boolean {
    if (this.off.has(to)) return false
    for (const cut of this.#cuts) if (cut.from === from && cut.to === to) return false
    return true
  }

  /** Whether a connection to this machine was dialled before `moment`, and opened after it. */
  wasOpenedAcross(to: string, moment: number): boolean {
    return (this.#delayed.get(to) ?? []).some(({ since, at }) => since <= moment && moment <= at)
  }

  heal(): void {
    this.#cuts.clear()
    this.slow.clear()
  }

  latencyMs(): number {
    const { latencyMs, jitterMs = latencyMs / 2 } = this.plan
    return latencyMs - jitterMs + this.world.exponential(jitterMs)
  }

  /** Closes an exited process's connections. After a power loss, the peers are not notified. */
  ended(process: SimProcess, how: 'process' | 'power'): void {
    for (const [address, port] of this.#ports)
      if (port.owner.process === process) this.#ports.delete(address)
    for (const stream of [...this.streams])
      if (stream.owner.process === process && how === 'power') stream.vanish()
      else if (stream.owner.process === process) stream.destroy()
  }

  #connect(stream: SimStream, to: string, onOpen: () => void, since = this.world.now): void {
    const { machine, process } = stream.owner
    this.world.after(2 * this.latencyMs(), () => {
      if (stream.isClosed) return
      if (!this.carries(machine, to) || !this.carries(to, machine))
        return this.world.after(SYN_MS, () => this.#connect(stream, to, onOpen, since))
      const portPart = stream.remote.slice(stream.remote.lastIndexOf(':'))
      const port = this.#ports.get(to + portPart)
      if (port === undefined) return stream.destroy(systemError('ECONNREFUSED'))
      const accepted = new SimStream(this, port.owner, `${machine}:${this.#ownPort++}`)
      stream.connectTo(accepted)
      stream.reached = { authority: `[${to}]${portPart}`, connectMs: this.world.now - since }
      if (this.world.now - since >= SYN_MS)
        this.#delayed.set(to, [...(this.#delayed.get(to) ?? []), { since, at: this.world.now }])
      port.accept(accepted)
      process.enter(() => stream.isClosed || onOpen())
    })
  }
}

/** A listening port that supports only HTTP/2 without TLS. */
class SimPort implements Port {
  address: Listening | null = null
  readonly owner: StreamOwner
  readonly #options: PortOptions
  readonly #all: Map<string, SimPort>
  readonly #streams = new Set<ByteStream>()
  /** The accepted connections that have not sent anything yet. */
  readonly #silent = new Set<ByteStream>()
  #onDrained: () => void = () => {}

  constructor(owner: StreamOwner, options: PortOptions, all: Map<string, SimPort>) {
    this.owner = owner
    this.#options = options
    this.#all = all
  }

  listen(host: string, port: number): Promise<Listening> {
    const address = `${this.owner.machine}:${port}`
    if (this.#all.has(address)) return Promise.reject(systemError('EADDRINUSE'))
    this.#all.set(address, this)
    this.address ??= { host, port }
    return Promise.resolve({ host, port })
  }

  listenSocket(): Promise<void> {
    return Promise.reject(systemError('EAFNOSUPPORT'))
  }

  accept(stream: SimStream): void {
    this.#streams.add(stream)
    this.#silent.add(stream)
    stream.onData((first) => {
      this.#silent.delete(stream)
      this.#options.onHttp2(stream, first)
    })
    stream.onClose(() => {
      this.#silent.delete(stream)
      this.#streams.delete(stream)
      if (this.#streams.size === 0) this.#onDrained()
    })
  }

  stopAccepting(): void {
    this.address = null
    for (const [address, port] of this.#all) if (port === this) this.#all.delete(address)
    for (const stream of this.#silent) stream.destroy()
  }

  drained(): Promise<void> {
    if (this.#streams.size === 0) return Promise.resolve()
    const before = this.#onDrained
    return new Promise((resolve) => {
      this.#onDrained = () => {
        before()
        resolve()
      }
    })
  }

  destroyAll(): void {
    for (const stream of this.#streams) stream.destroy()
  }
}
