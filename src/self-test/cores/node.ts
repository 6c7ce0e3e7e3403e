/**
 * Runs a bare core according to the host contract: a message that depends on the disk is sent only
 * after all earlier batches are synced. The model checker, Twins, scenarios and the tests of both
 * protocols extend it with their own state machine and network.
 */
import type { Core, Effect, Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'

export interface Batch<R> {
  readonly batch: number
  readonly records: readonly R[]
  /** The log's encoded metadata (its shape) after this batch, for disk corruption tests. */
  readonly shape?: Uint8Array
  /** Whether the batch is corrupt, so that neither its records nor its metadata can be read. */
  damaged?: boolean
}

/** A message that waits until a batch is on disk. */
export interface HeldMessage<M> {
  readonly batch: number
  readonly to: NodeId
  readonly message: M
}

export type Persist<R> = Extract<Effect<never, R>, { type: 'Persist' }>
export type OtherEffect<M, R> = Exclude<Effect<M, R>, { type: 'Persist' | 'Send' }>

export abstract class CoreNode<M, R, C extends Core<M, R>> {
  readonly id: NodeId
  /** The synced batches, oldest first. They survive a crash. */
  disk: Batch<R>[]
  /** The batches that are written but not synced, oldest first. */
  unsynced: Batch<R>[] = []
  held: HeldMessage<M>[] = []
  starts = 0
  /** Whether each step syncs its batches at once. If false, they wait for a call of `sync`. */
  autoSync = true
  protected running: C | null = null

  constructor(id: NodeId, disk: readonly Batch<R>[]) {
    this.id = id
    this.disk = [...disk]
  }

  get isUp(): boolean {
    return this.running !== null
  }

  get core(): C {
    if (this.running === null) throw new Error(`${this.id} is down`)
    return this.running
  }

  get records(): R[] {
    return this.disk.flatMap(({ records }) => records)
  }

  /** Returns the core that this start recovers from the disk. */
  protected abstract recover(): { readonly core: C; readonly effects: readonly Effect<M, R>[] }

  protected abstract send(to: NodeId, message: M): void

  /** Carries out an effect that does not concern the disk or the network. */
  protected abstract perform(effect: OtherEffect<M, R>): void

  /** Converts a Persist effect to a batch. Subclasses override it to check what is written. */
  protected batchOf({ batch, records }: Persist<R>): Batch<R> {
    return { batch, records }
  }

  start(): void {
    if (this.running !== null) throw new Error(`${this.id} is already running`)
    this.starts++
    const { core, effects } = this.recover()
    this.running = core
    this.carryOut(effects)
    if (this.autoSync) this.sync()
  }

  /** Kills the node. The oldest `keep` unsynced batches survive on disk. */
  crash(keep = 0): void {
    this.disk.push(...this.unsynced.slice(0, keep))
    this.unsynced = []
    this.held = []
    this.running = null
  }

  step(input: Input<M>): Effect<M, R>[] {
    const effects = this.stepCore(input)
    this.carryOut(effects)
    if (this.autoSync) this.sync()
    return effects
  }

  /** Passes an input to the core. Subclasses override it to check each step. */
  protected stepCore(input: Input<M>): Effect<M, R>[] {
    return this.core.step(input)
  }

  /**
   * Syncs the oldest `count` batches, sends the messages that waited for them, and notifies the
   * core. Returns false if nothing was written.
   */
  sync(count = this.unsynced.length): boolean {
    const done = this.unsynced.splice(0, count)
    const last = done.at(-1)
    if (last === undefined) return false
    this.disk.push(...done)
    const leaving = this.held.filter(({ batch }) => batch <= last.batch)
    this.held = this.held.filter(({ batch }) => batch > last.batch)
    for (const { to, message } of leaving) this.send(to, message)
    this.step({ type: 'Persisted', batch: last.batch })
    return true
  }

  protected carryOut(effects: readonly Effect<M, R>[]): void {
    for (const effect of effects) {
      if (effect.type === 'Persist') this.unsynced.push(this.batchOf(effect))
      else if (effect.type !== 'Send') this.perform(effect)
      else {
        const { to, message, gate } = effect
        const last = this.unsynced.at(-1)
        if (gate === 'none' || last === undefined) this.send(to, message)
        else this.held.push({ batch: last.batch, to, message })
      }
    }
  }
}
