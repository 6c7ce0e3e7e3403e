/** A machine that runs one node: the production code from `startNode` on, with a simulated host. */
import type { Log } from '../../base/log.js'
import { utf8Encode } from '../../base/utf8.js'
import { digest } from '../../crypto/hashing.js'
import type { StateMachine } from '../../machine/state-machine.js'
import type { ObjectStore } from '../../node/archive/objects.js'
import type { NodeConfig } from '../../node/config.js'
import type { Host } from '../../node/host/host.js'
import { MemoryWatch } from '../../node/host/memory.js'
import { type RunningNode, startNode } from '../../node/start-node.js'
import { DATA_REFUSED, NodeError } from '../../replica/errors.js'
import type { Bcrypt } from '../../server/etcd/users/passwords.js'
import { check, Violation } from '../../sim/checkers/violation.js'
import { MachineDisk } from './disk.js'
import type { SimNetwork } from './network.js'
import { type Runtime, SimProcess } from './runtime.js'

/** A fixed, small memory limit. It keeps the log at its minimum of 4 MiB on every host. */
const MEMORY_BYTES = 64 * 1024 * 1024
/** The documented maximum time from SIGTERM to the exit. */
const STOP_MS_MAX = 10_000
const HASH_MS = 60
const CLOCK_OFFSET_MS_MAX = 100

export const CLIENT_PORT = 2379
export const PEER_PORT = 2380

export interface MemberSetup {
  readonly runtime: Runtime
  readonly network: SimNetwork
  /** A short name for traces. */
  readonly label: string
  readonly machine: string
  readonly config: NodeConfig
  readonly syncMs: number
  readonly newMachine: (member: Member) => StateMachine
  readonly onStart: (member: Member) => void
}

export class Member {
  readonly label: string
  readonly machine: string
  /** The member's settings. A change takes effect at the next start. */
  config: NodeConfig
  readonly disk: MachineDisk
  /** The member's process, or null while it is down. */
  process: SimProcess | null = null
  /** The running node, or null until the process has opened its ports. */
  node: RunningNode | null = null
  /** Whether faults may target this member, and restart it afterwards. */
  isSupervised = true
  /** Whether the process may exit without being stopped. Otherwise such an exit fails the run. */
  mayEnd = false
  isStopping = false
  /** Whether the adversary controls this member. */
  isByzantine = false
  archiveOf: ((process: SimProcess) => ObjectStore) | null = null
  /** Runs in each process before its node starts. A NodeError ends the process. */
  prepare: ((process: SimProcess) => Promise<void>) | null = null
  /** Called with the node of each process once it has opened its ports. */
  onNode: ((node: RunningNode) => void) | null = null
  /** The node's memory limit. A change takes effect at the next start. */
  memoryBytes: number = MEMORY_BYTES
  powerLosses = 0
  /** The number of leadership transfers that this member's slow syncs have caused. */
  slowDiskTransfers = 0
  error: NodeError | null = null
  #stopping = new AbortController()
  readonly #runtime: Runtime
  readonly #network: SimNetwork
  readonly #newMachine: MemberSetup['newMachine']
  readonly #onStart: MemberSetup['onStart']

  constructor(setup: MemberSetup) {
    const { runtime, network, label, machine, config, syncMs } = setup
    this.#onStart = setup.onStart
    this.#newMachine = setup.newMachine
    this.#runtime = runtime
    this.#network = network
    this.label = label
    this.machine = machine
    this.config = config
    this.disk = new MachineDisk(runtime.world, syncMs)
  }

  get endpoint(): string {
    return `${this.machine}:${CLIENT_PORT}`
  }

  get peerUrl(): string {
    return `http://${this.machine}:${PEER_PORT}`
  }

  /** Starts the member unless it is running, in the existing process `heir` or in a new one. */
  start(heir?: SimProcess): void {
    if (this.process !== null) return
    const { world } = this.#runtime
    const offsetMs = world.int(-CLOCK_OFFSET_MS_MAX, CLOCK_OFFSET_MS_MAX)
    const process = heir ?? new SimProcess(this.#runtime, offsetMs)
    this.process = process
    this.disk.process = process
    this.error = null
    this.#stopping = new AbortController()
    this.#network.off.delete(this.machine)
    world.tell(() => `${this.label} starts`)
    this.#onStart(this)
    process.after(0, () => void this.#live(process).catch(this.#runtime.fail))
  }

  /** Simulates SIGKILL or a power loss. */
  kill(how: 'process' | 'power'): void {
    const { process, disk } = this
    if (process === null) return
    process.isAlive = false
    this.#network.ended(process, how)
    if (how === 'power') {
      this.powerLosses++
      this.#network.off.add(this.machine)
      disk.files.crash(this.#runtime.world.random)
    } else disk.files.kill()
    this.process = null
    this.node = null
    this.isStopping = false
    disk.process = null
  }

  /** Simulates SIGTERM, and checks that the process exits in time. */
  stop(): void {
    const { process, node } = this
    const mayWait = this.config.autoJoin !== undefined
    if (process === null || (node === null && !mayWait)) return this.kill('process')
    this.isStopping = true
    process.after(0, () => {
      this.#stopping.abort()
      void this.node?.close()
      process.after(STOP_MS_MAX, () =>
        check(false, 'stops', () => `${this.label} runs ${STOP_MS_MAX} ms after SIGTERM`),
      )
    })
  }

  async #live(process: SimProcess): Promise<void> {
    const { config } = this
    do this.error = await this.#runNode(config, process)
    while (this.#joinsAnew())
    const why = this.error?.message ?? 'no error'
    this.#runtime.world.tell(() => `${this.label} ends: ${why}`)
    if (!this.mayEnd && (this.error !== null || !this.isStopping))
      throw new Violation('keeps-running', `${this.label} has ended: ${why}`)
    this.kill('process')
  }

  /** Resolves with the error that has ended the node, or null. */
  async #runNode(config: NodeConfig, process: SimProcess): Promise<NodeError | null> {
    const { signal } = this.#stopping
    await this.node?.life.released
    this.node = null
    try {
      if (this.prepare !== null) await this.prepare(process)
      this.node = await startNode(config, {
        machine: this.#newMachine(this),
        log: this.#log(),
        host: this.hostOf(process),
        signal,
      })
      this.onNode?.(this.node)
      if (signal.aborted) await this.node.close()
      await this.node.closed
    } catch (error) {
      if (error instanceof NodeError) return error
      if (error !== signal.reason) throw error
    }
    return null
  }

  /** Whether the process starts a new node, as `serve` does for a rejected auto-join member. */
  #joinsAnew(): boolean {
    const isOut = this.node?.dataDir.identity.refused !== undefined
    const hasFailed = this.error !== null && this.error.exitCode !== DATA_REFUSED
    return this.config.autoJoin !== undefined && isOut && !hasFailed && !this.isStopping
  }

  hostOf(process: SimProcess): Host {
    return {
      isProcess: false,
      network: this.#network.of(this.machine, process),
      disk: this.disk,
      archive: this.archiveOf?.(process),
      bcrypt: quickBcrypt(process),
      descriptorsMax: Number.POSITIVE_INFINITY,
      memory: new MemoryWatch(this.memoryBytes, undefined, () => 0),
      outside: (work) => this.#runtime.real(work),
    }
  }

  #log(): Log {
    const { world, fail } = this.#runtime
    const tell = (fields: object, message: string): void =>
      world.tell(() => `${this.label}: ${message} ${JSON.stringify(fields)}`)
    return {
      info: (fields, message) => {
        tell(fields, message)
        const isTransfer = 'detail' in fields && fields.detail === 'slow-disk'
        const isStepDown = 'event' in fields && fields.event === 'stepped-down-slow-disk'
        if (isTransfer || isStepDown) this.slowDiskTransfers++
        const isNameless = 'subject' in fields && 'user' in fields && fields.user === ''
        if (isNameless && this.config.users?.rootPassword !== undefined)
          fail(new Violation('audit', `${this.label} names no user: ${JSON.stringify(fields)}`))
      },
      warn: tell,
      error: (fields, message) => {
        tell(fields, message)
        if ('differsAt' in fields)
          fail(new Violation('same-store', `${this.label}: ${message} ${JSON.stringify(fields)}`))
        // Fail the run if an RPC handler has thrown something other than a gRPC status.
        if ('err' in fields && 'path' in fields) fail(fields.err)
      },
    }
  }
}

/** A cheap fake of bcrypt that takes a realistic amount of simulated time. */
function quickBcrypt(process: SimProcess): Bcrypt {
  const hashOf = (password: string): string =>
    `$2b$10$${Buffer.from(digest(utf8Encode(password)))
      .toString('hex')
      .slice(0, 53)}`
  const later = <T>(value: T): Promise<T> =>
    new Promise((resolve) => process.after(HASH_MS, () => resolve(value)))
  return {
    hash: (password) => later(hashOf(password)),
    compare: (password, hash) => later(hashOf(password) === hash),
  }
}
