/**
 * Each replica is restarted at every record of its log. Then primaries with other batches, new views without
 * certificates and conflicting votes try to make it contradict what it had sent before.
 */
import { expect, it } from 'vitest'
import type { NodeId } from '../../../../src/consensus/ids.js'
import {
  type Batch,
  type Message,
  type Statement,
  statementsOf,
  type ViewChange,
} from '../../../../src/consensus/pbft/messages.js'
import { digestOf } from '../../../../src/consensus/pbft/statements.js'
import { PbftCluster, type TestReplica } from '../../../support/pbft-cluster.js'
import {
  IDS,
  newView,
  prepare,
  proposed,
  status,
  viewChange,
} from '../../../support/pbft-statements.js'

/** All statements that one replica has signed, over all its starts. */
class Words {
  readonly #id: NodeId
  /** By view and index: the only batch for which it may vote. For a checkpoint: the state. */
  readonly #digests = new Map<string, string>()
  /** By index: the highest view in which it sent a COMMIT. */
  readonly #committed = new Map<number, number>()
  /** By view: the indices of its statements. */
  readonly indices = new Map<number, Set<number>>()
  /** It no longer votes in views below this one. */
  leftFor = 0

  constructor(id: NodeId) {
    this.#id = id
  }

  /** Returns how this message contradicts the earlier ones, or null. */
  add(message: Message): string | null {
    const own = statementsOf(message).filter(({ sender }) => sender === this.#id)
    const isVote = message.type === 'Prepare' || message.type === 'Commit'
    if (isVote && message.view < this.leftFor) return `a ${message.type} in a view that it left`
    for (const statement of own) {
      const problem = this.#addStatement(statement)
      if (problem !== null) return problem
    }
    return null
  }

  #addStatement(statement: Statement): string | null {
    const { type } = statement
    if (type === 'SnapshotVote' || type === 'NewView') return null
    if (type === 'ViewChange') return this.#leave(statement)
    const { index, digest } = statement
    const where = type === 'Checkpoint' ? `${index}` : `${index} in view ${statement.view}`
    const before = this.#digests.get(where) ?? digest
    if (before !== digest) return `a ${type} of something else at ${where}`
    this.#digests.set(where, digest)
    if (type === 'Checkpoint') return null
    const { view } = statement
    this.indices.set(view, (this.indices.get(view) ?? new Set()).add(index))
    if (type === 'Commit')
      this.#committed.set(index, Math.max(this.#committed.get(index) ?? 0, view))
    return null
  }

  /** A replica that sent a COMMIT must show the certificate in its VIEW-CHANGE, until a checkpoint is stable. */
  #leave({ view, stable, prepared }: ViewChange): string | null {
    this.leftFor = Math.max(this.leftFor, view)
    const shown = new Map(prepared.map((one) => [one.proposed.index, one.proposed.view]))
    for (const [index, committed] of this.#committed)
      if (index > stable && committed < view && (shown.get(index) ?? -1) < committed)
        return `a VIEW-CHANGE for ${view} without what it committed at ${index}`
    return null
  }
}

interface Life {
  readonly cluster: PbftCluster
  /** By replica: the messages that it sent, and how many batches of its log were on disk then. */
  readonly sent: ReadonlyMap<NodeId, { readonly message: Message; readonly synced: number }[]>
}

/**
 * Three views. Each ends with one index that is only prepared and one that is only proposed, after some that are
 * committed.
 */
function live(): Life {
  const cluster = new PbftCluster(4)
  const sent = new Map(IDS.map((id) => [id, [] as { message: Message; synced: number }[]]))
  let away: NodeId | null = null
  let withheld: Message['type'] | null = null
  cluster.tamper = (flight) => {
    const { from, to, message } = flight
    sent.get(from)?.push({ message, synced: cluster.replica(from).disk.length })
    return from === away || to === away || message.type === withheld ? [] : [flight]
  }
  for (const primary of ['n1', 'n2', 'n3']) {
    for (let i = 0; i < 3; i++) {
      cluster.ask([primary])
      cluster.settle()
    }
    withheld = 'Commit'
    cluster.ask([primary])
    cluster.settle()
    withheld = 'Prepare'
    cluster.ask([primary])
    cluster.settle()
    withheld = null
    away = primary
    cluster.ask()
    const { core } = cluster.replica('n4')
    const { view } = core.state
    while (core.state.view === view || !core.state.active) cluster.pass(1)
    away = null
    cluster.pass(10)
  }
  return { cluster, sent }
}

/** Restarts the replica from a prefix of its log. It receives only what the test sends. */
function restart(replica: TestReplica, log: TestReplica['disk']): void {
  replica.crash()
  replica.disk = [...log]
  replica.start()
}

/**
 * Sends everything that f faulty replicas could, and more. A replica with its votes on disk contradicts none of
 * them.
 */
function tempt(cluster: PbftCluster, replica: TestReplica, said: Words): void {
  const others = IDS.filter((id) => id !== replica.id)
  const hear = (from: NodeId, message: Message) => replica.step({ type: 'Receive', from, message })
  const batch: Batch = { time: 7, requests: [] }
  const digest = digestOf(replica.core.state, batch)
  const lastView = Math.max(said.leftFor, ...said.indices.keys())
  for (let view = 0; view <= lastView; view++) {
    const voted = [...(said.indices.get(view) ?? [])]
    const primary = IDS[view % 4]!
    const asking = others.map((id) => viewChange(id, view))
    if (view > 0 && primary === replica.id) for (const one of asking) hear(one.sender, one)
    if (view > 0 && primary !== replica.id) hear(primary, newView(view, { viewChanges: asking }))
    if (primary === replica.id) replica.step({ type: 'Propose', requests: [cluster.request()] })
    for (const index of [...voted, Math.max(0, ...voted) + 1]) {
      if (primary !== replica.id)
        hear(primary, { type: 'PrePrepare', proposed: proposed(view, index, digest), batch })
      for (const id of others) if (id !== primary) hear(id, prepare(id, view, index, digest))
    }
    // A replica with the same progress receives its votes again.
    const { stable, lastExecuted: executed } = replica.core.state
    hear(others[0]!, status({ view, stable: stable.index, executed }))
  }
  // Two other replicas change the view, and it joins them with its certificates.
  const next = replica.core.state.view + 1
  for (const id of others) hear(id, viewChange(id, next))
  expect(replica.core.state.view).toBe(next)
}

it('13, 16: a replica that restarts at any record of its log only repeats earlier statements', {
  tags: 'slow',
}, () => {
  const { cluster, sent } = live()
  for (const replica of cluster.replicas) {
    const log = replica.disk
    const before = sent.get(replica.id) ?? []
    for (let length = 1; length <= log.length; length++) {
      const said = new Words(replica.id)
      for (const { message, synced } of before)
        if (synced <= length) expect(said.add(message)).toBeNull()
      cluster.tamper = ({ message }) => {
        const where = `${replica.id}, ${length} of ${log.length} batches on disk`
        expect(said.add(message), where).toBeNull()
        return []
      }
      restart(replica, log.slice(0, length))
      cluster.runLater()
      tempt(cluster, replica, said)
    }
  }
})
