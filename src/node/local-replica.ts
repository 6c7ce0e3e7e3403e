/** A node's replica, which runs from the cluster's bootstrap until the node stops. */

import type { CoreStatus } from '../consensus/contract.js'
import { type Features, NO_FEATURES } from '../consensus/features.js'
import { featuresAt, type Genesis } from '../consensus/genesis.js'
import type { NodeId } from '../consensus/ids.js'
import { type DefinedParts, definedPartsOf } from '../machine/defined.js'
import { isolateMachine } from '../machine/isolated.js'
import { KvMachine } from '../machine/kv/kv-machine.js'
import { MACHINE_LIMITS } from '../machine/limits.js'
import { SessionMachine } from '../machine/machine.js'
import type { StateMachine } from '../machine/state-machine.js'
import type { Driver } from '../replica/driver/driver.js'
import type { Replica } from '../replica/replica.js'
import { copyForApplication } from '../rpc/program-bytes.js'

export type RunningReplica = Omit<Replica<never, never>, 'driver' | 'recorder'> & {
  readonly driver: Pick<Driver<never, never>, keyof Driver<never, never>>
}

export class LocalReplica {
  readonly machine: SessionMachine
  /** The key-value store. Null for a custom state machine. */
  readonly kv: KvMachine | null
  /** Null unless the state machine comes from `defineMachine`. */
  readonly defined: DefinedParts | null
  /** The running replica. Null while the node starts or stops. */
  running: RunningReplica | null = null
  hasRun = false
  /** True once the node is stopping or has failed. */
  hasStopped = false
  /** Why the replica is not running. */
  why = 'the node is starting'
  readonly #name: NodeId

  constructor(name: NodeId, machine: StateMachine, genesis?: Genesis) {
    this.#name = name
    this.machine = new SessionMachine(
      isolateMachine(machine, copyForApplication),
      MACHINE_LIMITS,
      featuresAt(genesis),
    )
    this.kv = machine instanceof KvMachine ? machine : null
    this.defined = definedPartsOf(machine)
    if (genesis?.root !== undefined) this.kv?.installRoot(genesis.root)
    if (genesis?.authEnabled === true) this.kv?.enableWithoutRoot()
  }

  start(running: RunningReplica): void {
    this.running = running
    this.hasRun = true
  }

  stop(): void {
    this.running?.stop()
    this.running = null
    this.hasStopped = true
    this.why = 'the node is stopping'
  }

  unavailable(): string | null {
    return this.running === null ? this.why : null
  }

  get core(): CoreStatus | undefined {
    return this.running?.driver.coreStatus
  }

  get leader(): NodeId | null {
    return this.core?.leader ?? null
  }

  get leads(): boolean {
    return this.leader === this.#name
  }

  get term(): number {
    return this.core?.term ?? 0
  }

  get features(): Features {
    return this.running === null ? NO_FEATURES : this.machine.features
  }

  appliedIndex(): number {
    return this.running === null ? 0 : this.machine.appliedIndex
  }

  /** The state's hash after the last applied entry, or null while an entry is being applied. */
  stateHash(): string | null {
    return this.running !== null && this.machine.isBetweenEntries ? this.machine.hash() : null
  }
}
