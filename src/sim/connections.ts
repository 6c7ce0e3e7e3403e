/** Carries messages, snapshots and handshakes between the nodes of a simulated cluster. */
import { EMPTY } from '../base/bytes.js'
import type { Core, SnapshotDelivery } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import type { WorkCounter } from './checkers/effort.js'
import type { FaultCounts } from './faults.js'
import type { Network } from './network/network.js'
import type { Handshake } from './node/identity.js'
import type { SimNode } from './node/node.js'
import type { SentSnapshot } from './snapshot-stream.js'
import type { World } from './world.js'

/** Time after which the sender learns that a snapshot was lost. */
const SNAPSHOT_GIVEN_UP_MS = 500

export interface ConnectionsSetup<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly world: World
  readonly counts: FaultCounts
  readonly network: Network
  readonly effort: WorkCounter
  /** Probabilities that a snapshot fails, and that bits in it flip. */
  readonly disturbance: { readonly snapshotFails: number; readonly snapshotFlips: number }
  readonly snapshotMs: number
  readonly nodes: ReadonlyMap<NodeId, SimNode<M, R, O, C>>
  /** Returns the node with the id `to` if it and the sender accept each other's keys. */
  readonly peerOf: (
    sender: SimNode<M, R, O, C> | undefined,
    to: NodeId,
  ) => SimNode<M, R, O, C> | undefined
}

export class Connections<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly #parts: ConnectionsSetup<M, R, O, C>

  constructor(parts: ConnectionsSetup<M, R, O, C>) {
    this.#parts = parts
  }

  /** Simulates the handshake of node `by` with each running, reachable peer. */
  greet(by: NodeId, greeted: (greeting: Handshake) => void): void {
    const { nodes, network } = this.#parts
    for (const peer of nodes.values()) {
      if (peer.id === by || peer.hasForeignDisk) continue
      network.send(by, peer.id, EMPTY, () => {
        const { status } = peer
        if (!peer.alive || peer.paused || status === null) return
        const greeting = peer.identity.greeting(status.configuration)
        network.send(peer.id, by, EMPTY, () => greeted(greeting))
      })
    }
  }

  /** Connects a started node to all peers. Both sides record the other's incarnation. */
  announce(id: NodeId): void {
    const { nodes, network } = this.#parts
    const node = nodes.get(id)
    if (node === undefined) return
    const life = node.identity.start
    for (const peer of nodes.values())
      if (peer !== node)
        network.send(id, peer.id, EMPTY, () => {
          if (node.identity.start !== life || peer.core === null || peer.hasForeignDisk) return
          // The peer was replaced while the message was in flight.
          if (nodes.get(peer.id) !== peer) return
          peer.identity.recordStartOf(node.identity)
          if (node.core !== null) node.identity.recordStartOf(peer.identity)
        })
  }

  send(from: NodeId, to: NodeId, bytes: Uint8Array): void {
    this.carry(from, to, bytes, (node, arrived) => node.receive(from, arrived))
  }

  carry(
    from: NodeId,
    to: NodeId,
    bytes: Uint8Array,
    deliver: (node: SimNode<M, R, O, C>, arrived: Uint8Array) => void,
    sender = this.#parts.nodes.get(from),
  ): void {
    const { world, network, effort, peerOf } = this.#parts
    effort.sendMessage()
    network.send(from, to, bytes, (arrived) => {
      const node = peerOf(sender, to)
      if (node?.alive !== true) return
      world.mark(5, numberIn(to), numberIn(from), arrived)
      deliver(node, arrived)
    })
  }

  /** May flip a bit in one piece, as bad memory or a proxy could after the checksum check. */
  damaged(pieces: readonly Uint8Array[]): readonly Uint8Array[] {
    const { world, counts, disturbance } = this.#parts
    const at = world.int(0, Math.max(0, pieces.length - 1))
    const piece = pieces[at]
    if (!world.chance(disturbance.snapshotFlips) || piece === undefined || piece.length === 0)
      return pieces
    counts.add('snapshot-piece-flipped')
    const flipped = piece.slice()
    const bit = world.int(0, 8 * piece.length - 1)
    flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7))
    return pieces.map((one, i) => (i === at ? flipped : one))
  }

  /** Sends a snapshot on its own ordered stream, which partitions and losses can break. */
  sendSnapshot(
    from: NodeId,
    to: NodeId,
    sent: SentSnapshot,
    done: (end: SnapshotDelivery) => void,
  ): void {
    const { world, counts, network, effort, disturbance, snapshotMs, nodes } = this.#parts
    effort.sendSnapshot(from, to, sent.index)
    const failed = world.chance(disturbance.snapshotFails)
    if (failed) counts.add('snapshot-failed')
    let ended = false
    const end = (delivered: boolean) => {
      if (ended) return
      ended = true
      done(delivered ? 'delivered' : 'undelivered')
    }
    // The sender always learns the outcome. If the receiver fails meanwhile, the transfer fails.
    world.after(snapshotMs + SNAPSHOT_GIVEN_UP_MS, () => end(false))
    const chunks = failed ? sent.chunks.slice(0, world.int(0, sent.chunks.length - 1)) : sent.chunks
    network.send(from, to, EMPTY, () => {
      const node = nodes.get(to)
      const start = node?.identity.start
      const arrive = () => {
        if (ended || node?.alive !== true || node.identity.start !== start) return
        node.receiveSnapshot(from, { ...sent, chunks: this.damaged(chunks) }, end)
      }
      if (snapshotMs === 0) arrive()
      else world.after(snapshotMs, arrive)
    })
  }
}

/** The first number in a node's id, for the hash of the history. */
function numberIn(id: NodeId): number {
  return Number(/[0-9]+/.exec(id)?.[0])
}
