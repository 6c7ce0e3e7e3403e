/**
 * Tracks the votes and view changes that are durable on a PBFT replica's disk. Keys are numbers for
 * speed, because every sent message is checked against them.
 */
import type { Index, NodeId } from '../../consensus/ids.js'
import type { WalRecord } from '../../consensus/pbft/index.js'
import type { NewView, SlotId } from '../../consensus/pbft/messages.js'

export class DurableVotes {
  readonly #self: NodeId
  readonly #accepted = new Map<Index, SlotId[]>()
  readonly #prepared = new Map<Index, SlotId[]>()
  /** The views for which the replica has logged a VIEW-CHANGE, and those that it has entered. */
  readonly #left = new Set<number>()
  readonly #entered = new Set<number>()

  constructor(self: NodeId) {
    this.#self = self
  }

  hasAccepted(slot: SlotId): boolean {
    return has(this.#accepted, slot)
  }

  hasPrepared(slot: SlotId): boolean {
    return has(this.#prepared, slot)
  }

  hasLeftFor(view: number): boolean {
    return this.#left.has(view)
  }

  hasEntered(view: number): boolean {
    return this.#entered.has(view)
  }

  keep(record: WalRecord): void {
    switch (record.type) {
      case 'Accepted':
        add(this.#accepted, record.proposed)
        return
      case 'Prepared':
        add(this.#prepared, record.certificate.proposed)
        // Count the replica's own PREPARE too: the Accepted record may be in a deleted segment.
        for (const vote of record.certificate.prepares)
          if (vote.sender === this.#self) add(this.#accepted, vote)
        return
      case 'Committed':
        for (const vote of record.commits) if (vote.sender === this.#self) add(this.#prepared, vote)
        return
      case 'ViewChangeSaid':
        this.#left.add(record.viewChange.view)
        return
      case 'NewViewAccepted':
        this.#enter(record.newView)
        return
      case 'State':
        if (record.viewChange !== null) this.#left.add(record.viewChange.view)
        if (record.newView !== null) this.#enter(record.newView)
        return
      default:
        return
    }
  }

  #enter({ view, proposals }: NewView): void {
    this.#entered.add(view)
    for (const proposed of proposals) add(this.#accepted, proposed)
  }
}

function has(promised: ReadonlyMap<Index, readonly SlotId[]>, slot: SlotId): boolean {
  const known = promised.get(slot.index)
  return known?.some((one) => one.view === slot.view && one.digest === slot.digest) === true
}

function add(promised: Map<Index, SlotId[]>, slot: SlotId): void {
  const known = promised.get(slot.index)
  if (known === undefined) promised.set(slot.index, [slot])
  else if (!has(promised, slot)) known.push(slot)
}
