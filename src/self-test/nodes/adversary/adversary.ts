/**
 * A faulty PBFT replica that fuzzes the protocol. It mutates the messages that its node sends or
 * receives, signs what it can, and sends the bytes over the node's own connections.
 */
import { present } from '../../../base/assert.js'
import { EMPTY } from '../../../base/bytes.js'
import { splitMacs } from '../../../consensus/authentication/commit-macs.js'
import type { Signer } from '../../../consensus/authentication/suite.js'
import { encodeFeatures, SUPPORTED_FEATURES } from '../../../consensus/features.js'
import type { NodeId } from '../../../consensus/ids.js'
import { encodeKeyChange } from '../../../consensus/key-change.js'
import { encodeVersion } from '../../../consensus/machine-version.js'
import { SUBJECTS, signVote } from '../../../consensus/maintenance-vote.js'
import { decodeMessage } from '../../../consensus/pbft/codec.js'
import type { Checkpoint, Message } from '../../../consensus/pbft/messages.js'
import { quorum } from '../../../consensus/pbft/quorum.js'
import type { Cluster } from '../cluster.js'
import type { Member } from '../member.js'
import { Forger } from './forger.js'
import { Mutator } from './mutator.js'
import type { AdminChangeSigners } from './parties.js'

/** The number of messages of each type that are kept for mutation. A random one is evicted. */
const CORPUS_MAX = 24
const BURST_MAX = 8
/** Checkpoints are hidden for this many request timeouts, which is enough for a view change. */
const HIDDEN_TIMEOUTS = 3

type Send = (to: NodeId, bytes: Uint8Array) => void

export class Adversary {
  readonly #cluster: Cluster
  readonly #clientKey: Signer
  readonly #parties: AdminChangeSigners
  readonly #onSent: () => void
  readonly #mutator: Mutator
  readonly #corpus = new Map<Message['type'], Message[]>()
  /** The share of sent messages that are mutated. With few, the adversary stays primary longer. */
  readonly #mutatedShare: number
  #controlled: { readonly member: Member; readonly forger: Forger; readonly send: Send } | null =
    null
  /** While checkpoints are hidden: those seen, by index and sender, and when the hiding ends. */
  #hidden: { readonly seen: Map<number, Map<NodeId, Checkpoint>>; endsAt: number } | null = null

  constructor(
    cluster: Cluster,
    clientKey: Signer,
    parties: AdminChangeSigners,
    onSent: () => void,
  ) {
    this.#cluster = cluster
    this.#clientKey = clientKey
    this.#parties = parties
    this.#onSent = onSent
    this.#mutator = new Mutator(cluster.world.random)
    this.#mutatedShare = cluster.one(0.01, 0.1, 0.4)
  }

  /** Makes this member the faulty one, from its next start on. */
  control(member: Member): void {
    member.isByzantine = true
    const { id: clusterId, world } = this.#cluster
    const { name, pbft } = member.config
    const forger = new Forger({
      ...{ clusterId, name, keys: present(pbft), clientKey: this.#clientKey },
      shouldSign: (part) => !this.#mutator.isOriginal(part) && world.chance(0.85),
    })
    member.mayEnd = true
    intercept(member, (send) => {
      this.#controlled = { member, forger, send }
      return (to, bytes) => {
        const message = this.#record(bytes)
        if (this.#hides(message)) return
        if (message === null || !world.chance(this.#mutatedShare)) return send(to, bytes)
        this.#send([to], message, world.int(1, 2))
        if (world.chance(0.5)) send(to, bytes)
      }
    })
  }

  /** Records what this correct member sends to the faulty one. */
  listenTo(member: Member): void {
    intercept(member, (send) => (to, bytes) => {
      const isHeard = to === this.#controlled?.member.config.name
      const message = isHeard ? this.#record(bytes) : this.#hidden && decode(bytes)
      if (!this.#hides(message)) send(to, bytes)
      else if (isHeard && message?.type === 'Checkpoint') this.#showInViewChange(message)
    })
  }

  /**
   * Has the network lose the next checkpoints for a while. If a membership change follows, only the
   * adversary can prove the end of the epoch, and it does so in a VIEW-CHANGE.
   */
  hideCheckpoints(): void {
    this.#hidden = { seen: new Map(), endsAt: Number.POSITIVE_INFINITY }
  }

  #hides(message: Message | null): boolean {
    const [{ world, plan }, hidden] = [this.#cluster, this.#hidden]
    if (hidden === null) return false
    if (message?.type !== 'Checkpoint' && message?.type !== 'StableCheckpoint') return false
    const endsAt = world.now + HIDDEN_TIMEOUTS * plan.timing.electionTimeoutMs
    hidden.endsAt = Math.min(hidden.endsAt, endsAt)
    if (world.now >= hidden.endsAt) this.#hidden = null
    return this.#hidden !== null
  }

  #showInViewChange(checkpoint: Checkpoint): void {
    const cluster = this.#cluster
    const { seen } = present(this.#hidden)
    const { member, forger, send } = present(this.#controlled)
    const { index: stable, epoch, sender } = checkpoint
    const ofIndex = (seen.get(stable) ?? new Map<NodeId, Checkpoint>()).set(sender, checkpoint)
    seen.set(stable, ofIndex)
    const checkpoints = [...ofIndex.values()].slice(0, quorum(cluster.plan.members))
    if (checkpoints.length < quorum(cluster.plan.members) || member.node === null) return
    const view = member.node.replica.term + 1
    const own = { epoch, sender: member.config.name, signature: EMPTY }
    const message = { type: 'ViewChange', view, stable, checkpoints, prepared: [], ...own } as const
    member.process?.after(0, () => {
      const bytes = forger.encode(message)
      if (bytes === null) return
      for (const one of cluster.members) if (one !== member) send(one.config.name, bytes)
      cluster.mark('epoch-end-hidden')
    })
  }

  /** Sends some recorded messages of one type in a row, most of them mutated. */
  burst(): void {
    const cluster = this.#cluster
    const { world, members } = cluster
    const member = this.#controlled?.member
    if (member?.node == null) return
    const peers = members.filter((one) => one !== member).map(({ config }) => config.name)
    const targets = world.chance(0.6) ? peers : peers.filter(() => world.chance(0.5))
    this.#recordClusterCommand()
    // Any replica may forward requests at any time, so a Forward passes the most checks.
    const type = world.chance(0.4) ? 'Forward' : cluster.one(...this.#corpus.keys())
    const messages = present(this.#corpus.get(type))
    member.process?.after(0, () => {
      for (let left = world.int(1, BURST_MAX); left > 0; left--)
        this.#send(targets, cluster.one(...messages), cluster.one(0, 1, 1, 2, 3))
    })
  }

  #send(targets: readonly NodeId[], original: Message, mutations: number): void {
    const cluster = this.#cluster
    const { forger, send } = present(this.#controlled)
    const { type, ...fields } = original
    let mutated = fields
    for (let i = 0; i < mutations; i++) mutated = this.#mutator.mutate(mutated)
    const encoded = forger.encode(mutations === 0 ? original : ({ type, ...mutated } as Message))
    if (encoded === null) return
    const bytes = cluster.world.chance(0.05) ? this.#mutator.mutate(encoded) : encoded
    cluster.world.tell(() => `fault: adversary to ${targets.join()}: ${describe(decode(bytes))}`)
    if (mutations > 0) cluster.mark(`mutated-${type}`)
    this.#onSent()
    for (const to of targets) send(to, bytes)
  }

  /** Adds a message to the corpus and returns it decoded, or returns null if it is malformed. */
  #record(bytes: Uint8Array): Message | null {
    const message = decode(bytes)
    if (message !== null) this.#keep(message)
    return message
  }

  #keep(message: Message): void {
    this.#mutator.observe(message)
    const kept = this.#corpus.get(message.type) ?? []
    this.#corpus.set(message.type, kept)
    if (kept.push(message) > CORPUS_MAX) kept.splice(this.#cluster.world.int(0, CORPUS_MAX - 1), 1)
    // A backup can forward the requests of a proposal, too.
    const requests = message.type === 'PrePrepare' ? (message.batch?.requests ?? []) : []
    if (requests.length > 0) this.#keep({ type: 'Forward', requests })
  }

  /** Adds votes and administrative commands to the corpus, since normal traffic has too few. */
  #recordClusterCommand(): void {
    const cluster = this.#cluster
    const { member, forger } = present(this.#controlled)
    const { signer, changes = [] } = present(member.config.pbft)
    const [seq, epoch] = [cluster.world.int(1, 2 ** 30), changes.length]
    const ballot = { subject: cluster.one(...SUBJECTS), value: cluster.world.int(0, 3), epoch }
    const vote = signVote({ clusterId: cluster.id, signer }, ballot, seq)
    const { publicKey } = this.#clientKey
    const change = {
      epoch: epoch + 1,
      replica: 'added',
      formerKey: EMPTY,
      publicKey,
      signatures: [],
    }
    const other = cluster.one(
      encodeFeatures(SUPPORTED_FEATURES),
      encodeVersion(2),
      encodeKeyChange(change),
    )
    const request = cluster.one(vote, forger.signRequest({ ...vote, command: other }))
    this.#keep({ type: 'Forward', requests: [request] })
    if (cluster.world.chance(0.5)) return
    const forgery = forger.signRequest({ ...vote, command: this.#parties.forgery(member) })
    this.#keep({ type: 'Forward', requests: [forgery] })
  }
}

/** Wraps the function through which each process of the member sends its consensus messages. */
function intercept(member: Member, around: (send: Send) => Send): void {
  member.onNode = ({ communicator }) => {
    communicator.send = around(communicator.send.bind(communicator))
  }
}

function decode(bytes: Uint8Array): Message | null {
  return decodeMessage(splitMacs(bytes)?.bytes ?? bytes)
}

function describe(message: Message | null): string {
  return JSON.stringify(message, function (this: Record<string, unknown>, name, value: unknown) {
    const field = this[name]
    return field instanceof Uint8Array ? `${field.length} bytes` : value
  })
}
