/**
 * Transfers state between PBFT replicas in parts that are verified one by one. Connects the fetcher
 * and the part server with the snapshots on disk and the peers.
 */
import { EMPTY, fromHex, toHex } from '../base/bytes.js'
import type { SnapshotMeta } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import type { SnapshotOwner } from './snapshots/setup.js'
import type { Snapshots } from './snapshots.js'
import { Fetcher, type FetcherLimits } from './state-transfer/fetcher.js'
import { PartServer } from './state-transfer/part-server.js'
import type { TreeCache } from './state-transfer/tree-cache.js'
import type { Peers, Surroundings } from './surroundings.js'

interface StateTransferSetup extends Surroundings {
  readonly peers: Pick<Peers, 'askPart' | 'leaveParts'>
  readonly snapshots: Pick<Snapshots, 'incoming' | 'outgoing'>
  readonly owner: SnapshotOwner
  readonly trees: TreeCache
  readonly limits: FetcherLimits | undefined
}

export class StateTransfer {
  readonly #around: Surroundings
  readonly #partServer: PartServer
  readonly #fetcher: Fetcher

  constructor({ peers, snapshots, owner, trees, limits, ...around }: StateTransferSetup) {
    const { clock } = around
    this.#around = around
    this.#partServer = new PartServer(
      {
        newest: () => owner.status().snapshotIndex,
        open: (index, done) => snapshots.outgoing.openParts(index, done),
        soon: (task) => clock.soon(task),
      },
      trees,
    )
    this.#fetcher = new Fetcher(
      {
        own: (name, done) => this.#partServer.part(name, done),
        openTarget: (target, done) => snapshots.incoming.openTarget(target, done),
        ask: (from, snapshot, part) =>
          peers.askPart(from, fromHex(snapshot) ?? EMPTY, fromHex(part) ?? EMPTY),
        leave: (from) => peers.leaveParts(from),
        received: (from, target) => owner.received(from, target),
        now: () => clock.now(),
        after: (ms, task) => clock.after(ms, task),
      },
      trees.hashing,
      limits,
    )
  }

  /** Counts of parts fetched from peers, reused from the local snapshot, and found invalid. */
  get counts(): Readonly<Record<'fetched' | 'ours' | 'wrong', number>> {
    return this.#fetcher.counts
  }

  fetch(from: NodeId, target: SnapshotMeta, failed: () => void): void {
    const { log, events } = this.#around
    this.#fetcher.fetch(from, target, (why) => {
      log.warn({ from, why }, 'cannot get a snapshot from this peer')
      events.note({ rule: 'state-transfer', event: `state-source-${why}`, peer: from })
      failed()
    })
  }

  /** Serves a peer's request for a snapshot part. `done` receives null if it is not available. */
  asked(snapshot: Uint8Array, part: Uint8Array, done: (found: Uint8Array | null) => void): void {
    this.#partServer.partOf(toHex(snapshot), toHex(part), done)
  }

  /** Handles a snapshot part from a peer. The part has not been verified yet. */
  answered(from: NodeId, part: Uint8Array, data: Uint8Array | null): void {
    this.#fetcher.answered(from, toHex(part), data)
  }

  close(): void {
    this.#fetcher.close()
    this.#partServer.close()
  }
}
