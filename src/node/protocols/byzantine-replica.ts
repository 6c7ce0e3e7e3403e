/**
 * Fault injection for PBFT: switches the behaviours of fault-injection/byzantine/ on and off in a
 * real node. A decorated core tampers with messages to peers, and `answer` with replies to clients.
 */

import { join } from 'node:path'
import type { Core } from '../../consensus/contract.js'
import {
  BEHAVIOURS,
  type Behaviour,
  type BehaviourName,
  FaultyReplica,
  withFaultyBehaviour,
} from '../../consensus/fault-injection/byzantine/index.js'
import type { Message, Pbft, WalRecord } from '../../consensus/pbft/index.js'
import { pathExists, removeIfExistsSync, replaceFileSync } from '../host/small-file.js'
import type { ByzantineKind } from './byzantine.js'

type PeerBehaviour = Exclude<BehaviourName, 'amnesia' | 'wrong-parts'>

export const BYZANTINE_KINDS: readonly string[] = [...Object.keys(BEHAVIOURS), 'wrong-backups']

const SWITCHED: readonly PeerBehaviour[] = Object.keys(BEHAVIOURS).filter(
  (kind): kind is PeerBehaviour => kind !== 'amnesia' && kind !== 'wrong-parts',
)

export class ByzantineReplica {
  readonly amnesia: Amnesia
  readonly #on = new Map<PeerBehaviour, Behaviour>()
  readonly #acted = new Map<PeerBehaviour, number>()
  #honest: Pbft | null = null
  /** The correct core, wrapped in each Byzantine behaviour that is switched on. */
  #decoratedCore: Core<Message, WalRecord> | null = null

  constructor(dataDir: string) {
    this.amnesia = new Amnesia(dataDir)
  }

  get kinds(): ByzantineKind[] {
    const switches = SWITCHED.map((kind) => ({
      kind,
      isOn: false,
      set: (on: boolean) => this.#set(kind, on),
      acted: () => this.#acted.get(kind) ?? 0,
    }))
    return [...switches, this.amnesia]
  }

  get areOn(): boolean {
    return this.#on.size > 0
  }

  /** Returns the core that the driver runs instead of the honest one. */
  around(honest: Pbft): Core<Message, WalRecord> {
    this.#honest = honest
    this.#decoratedCore = this.#decorated(honest)
    return {
      step: (input) => (this.#decoratedCore ?? honest).step(input),
      status: () => honest.status(),
      readFence: () => honest.readFence(),
      stateRecord: () => honest.stateRecord(),
      shape: () => honest.shape(),
    }
  }

  /** Returns the reply that a client gets instead of the correct one, or null for no reply. */
  answer(answer: Uint8Array): Uint8Array | null {
    let changed: Uint8Array | null = answer
    for (const [kind, behaviour] of this.#on) {
      if (behaviour.answer === undefined || changed === null) continue
      changed = behaviour.answer(changed)
      this.#act(kind)
    }
    return changed
  }

  #set(kind: PeerBehaviour, on: boolean): void {
    if (on === this.#on.has(kind)) return
    if (on) this.#on.set(kind, BEHAVIOURS[kind]())
    else this.#on.delete(kind)
    if (this.#honest !== null) this.#decoratedCore = this.#decorated(this.#honest)
  }

  #decorated(honest: Pbft): Core<Message, WalRecord> {
    const { state } = honest
    const { clusterId, crypto } = state.options
    let core: Core<Message, WalRecord> = honest
    for (const [kind, behaviour] of this.#on) {
      const replica = new FaultyReplica({ clusterId, crypto, state, partners: new Set() })
      core = withFaultyBehaviour(core, { behaviour, replica, acted: () => this.#act(kind) })
    }
    return core
  }

  #act(kind: PeerBehaviour): void {
    this.#acted.set(kind, (this.#acted.get(kind) ?? 0) + 1)
  }
}

const FILE = 'byzantine-amnesia'

/**
 * The `amnesia` behaviour: after a restart, the replica forgets what it has signed. The switch is a
 * file in the data directory, so that it survives the restart.
 */
class Amnesia implements ByzantineKind {
  readonly kind = 'amnesia'
  readonly #path: string
  #acted = 0

  constructor(dataDir: string) {
    this.#path = join(dataDir, FILE)
  }

  get isOn(): boolean {
    return pathExists(this.#path)
  }

  set(on: boolean): void {
    if (on)
      replaceFileSync(
        this.#path,
        'With --enable-fault-injection the next start forgets what this replica promised.\n',
      )
    else removeIfExistsSync(this.#path)
  }

  acted(): number {
    return this.#acted
  }

  /** Returns the log records that the replica still remembers at startup. */
  remembered(records: readonly WalRecord[]): readonly WalRecord[] {
    if (!this.isOn) return records
    const known = BEHAVIOURS.amnesia().records?.(records) ?? records
    // Count the fault only if it changed the records. An empty log has nothing to forget, and in a
    // compacted log only the State record may differ.
    if (known.length < records.length || known.some((record, i) => record !== records[i]))
      this.#acted++
    return known
  }
}
