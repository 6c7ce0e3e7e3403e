/**
 * All messages that a replica can receive: those that correct replicas have sent, at any time and
 * repeatedly, and those that the Byzantine one can compose. It signs anything in its own name, but
 * of the others it only has what they sent.
 */

import { present } from '../../../base/assert.js'
import { encodePlain } from '../../../base/plain.js'
import type { Index, NodeId } from '../../../consensus/ids.js'
import type {
  Commit,
  Message,
  PrePrepare,
  Proposed,
  SlotId,
  ViewChange,
} from '../../../consensus/pbft/messages.js'
import { primaryOf, quorum } from '../../../consensus/pbft/quorum.js'
import { InternTable } from '../interned.js'
import { auxiliaryMessagesOf } from './asides.js'
import { checkpointDeliveries, checkpointIndices } from './checkpoints.js'
import { choicesOf } from './choices.js'
import { epochEndDeliveries, slotDeliveries, slotsOf } from './epochs.js'
import { certificatesOf, viewChangesOf } from './lies.js'
import { newViewsOf } from './new-views.js'
import { type PbftSetup, signedBy } from './setting.js'
import { describeMessages } from './words.js'

/** Messages that are delivered together, because votes have an effect only in sufficient number. */
export interface Delivery {
  readonly number: number
  readonly from: NodeId
  readonly messages: readonly Message[]
  /** Whether these messages propose batch B, which may only appear after batch A (worlds.ts). */
  readonly second: boolean
}

export interface DeliveryGroup {
  readonly number: number
  readonly deliveries: readonly Delivery[]
}

/**
 * Maps the key of each message that a correct replica has sent to its interned number. The
 * Byzantine replica has no such map, as it may send anything.
 */
export type SentMessages = ReadonlyMap<string, number>

const NONE_SHARED: ReadonlySet<object> = new Set()

export class DeliverableMessages {
  readonly #setting: PbftSetup
  readonly #messages = new InternTable<Message>()
  /** Caches the interned number of each message object. Messages are immutable and often reused. */
  readonly #numbers = new WeakMap<Message, number>()
  readonly #viewChangeTexts = new InternTable<ViewChange>()
  readonly #viewChangeNumbers = new WeakMap<ViewChange, number>()
  readonly #deliveries = new InternTable<Delivery>()
  readonly #groups = new Map<string, DeliveryGroup>()
  readonly #proofs = new Map<string, ReturnType<typeof certificatesOf>>()
  /** Caches, by a replica's sent messages and by view, the messages that can form certificates. */
  readonly #proofsOf = new WeakMap<SentMessages, (readonly number[])[]>()
  readonly #checkpointIndices: readonly Index[]

  constructor(setting: PbftSetup) {
    this.#setting = setting
    this.#checkpointIndices = checkpointIndices(setting)
  }

  get size(): number {
    return this.#deliveries.size
  }

  numberOf(message: Message): number {
    const known = this.#numbers.get(message)
    if (known !== undefined) return known
    const number = this.#messages.number(this.#textOf(message), () => message)
    this.#numbers.set(message, number)
    return number
  }

  /**
   * Returns the text by which a message is interned. A NEW-VIEW lists its view changes by number,
   * because they occur in thousands of combinations.
   */
  #textOf(message: Message): string {
    if (message.type !== 'NewView') return encodePlain(message, NONE_SHARED)
    const viewChanges = message.viewChanges.map((one) => this.#viewChangeNumber(one))
    return encodePlain({ ...message, viewChanges }, NONE_SHARED)
  }

  #viewChangeNumber(message: ViewChange): number {
    const known = this.#viewChangeNumbers.get(message)
    if (known !== undefined) return known
    const number = this.#viewChangeTexts.number(encodePlain(message, NONE_SHARED), () => message)
    this.#viewChangeNumbers.set(message, number)
    return number
  }

  message(number: number): Message {
    return this.#messages.at(number)
  }

  delivery(number: number): Delivery {
    return this.#deliveries.at(number)
  }

  /** Returns what replica `at` can receive now. `said` holds each replica's sent messages. */
  groupsFor(at: number, said: readonly SentMessages[]): readonly DeliveryGroup[] {
    const { views, indices, change } = this.#setting
    if (change !== null) return this.#acrossEpochs(at, said)
    const groups: DeliveryGroup[] = [this.#asides()]
    for (const index of this.#checkpointIndices) groups.push(this.#checkpoints(at, index, said))
    for (let index = 1; index <= indices; index++) {
      groups.push(this.#bodies(index))
      for (let view = 0; view < views; view++) {
        groups.push(this.#saidByPrimary(at, 'PrePrepare', { view, index }, said))
        groups.push(this.#lyingPrePrepares({ view, index }))
        groups.push(this.#votes(at, 'Prepare', { view, index }, said))
        groups.push(this.#votes(at, 'Commit', { view, index }, said))
        groups.push(this.#committedBatches({ view, index }, said))
      }
    }
    for (let view = 1; view < views; view++) {
      groups.push(this.#viewChanges(at, view, said))
      groups.push(this.#saidByPrimary(at, 'NewView', { view }, said))
      groups.push(this.#lyingNewViews(view, said))
    }
    return groups
  }

  #acrossEpochs(at: number, said: readonly SentMessages[]): readonly DeliveryGroup[] {
    const setting = this.#setting
    const groupOf = (keys: readonly string[], make: (heard: Message[]) => Message[][]) => {
      const numbers = said.flatMap((one) => keys.map((key) => one.get(key) ?? 0))
      const heard = () => numbers.flatMap((number) => this.#heard(number))
      // A replica's own statements come back to it only within certificates.
      const isOwn = (m: Message) => senderOf(m) === setting.ids[at]
      return this.#group(`${keys[0]} to ${at}: ${numbers.join()}`, () =>
        make(heard()).filter((messages) => !messages.some(isOwn)),
      )
    }
    return [
      ...slotsOf(setting).map((slot) =>
        groupOf(
          ['Prepare', 'Commit'].map((type) => `${type} ${slot.view} ${slot.index}`),
          (heard) => slotDeliveries(setting, slot, heard),
        ),
      ),
      groupOf(['Checkpoint 1'], (heard) =>
        epochEndDeliveries(
          setting,
          heard.filter((m) => m.type === 'Checkpoint'),
        ),
      ),
    ]
  }

  #asides(): DeliveryGroup {
    return this.#group('asides', () => auxiliaryMessagesOf(this.#setting).map((one) => [one]))
  }

  #checkpoints(at: number, index: Index, said: readonly SentMessages[]): DeliveryGroup {
    const key = `Checkpoint ${index}`
    const heard = said.map((one) => one.get(key) ?? 0)
    return this.#group(`${key} to ${at}: ${heard.join()}`, () => {
      const real = heard
        .flatMap((number) => this.#heard(number))
        .filter((m) => m.type === 'Checkpoint')
      return checkpointDeliveries(this.#setting, { at, index, real })
    })
  }

  /** Returns the FetchedBatch messages for an index, which every replica can receive. */
  #bodies(index: number): DeliveryGroup {
    return this.#group(`bodies ${index}`, () =>
      this.#setting.batches.flatMap(({ batch }) =>
        batch === null ? [] : [[{ type: 'FetchedBatch', index, batch }]],
      ),
    )
  }

  /**
   * Returns the Byzantine replica's PRE-PREPAREs, even for views that it does not lead. Each digest
   * is paired with the matching batch and with every wrong one.
   */
  #lyingPrePrepares(slot: Omit<SlotId, 'digest'>): DeliveryGroup {
    const { batches, nullBatch, ids, byzantine } = this.#setting
    return this.#group(`PrePrepare ${slot.view} ${slot.index}`, () =>
      [...batches, nullBatch].flatMap(({ digest }) =>
        [...batches, nullBatch].map(({ batch }): Message[] => {
          const proposed: Proposed = {
            type: 'Proposed',
            ...slot,
            digest,
            ...signedBy(ids[byzantine] ?? ''),
          }
          return [{ type: 'PrePrepare', proposed, batch }]
        }),
      ),
    )
  }

  /** Returns every combination of votes for the slot that replica `at` can receive. */
  #votes(
    at: number,
    type: 'Prepare' | 'Commit',
    slot: Omit<SlotId, 'digest'>,
    said: readonly SentMessages[],
  ): DeliveryGroup {
    const { ids, byzantine } = this.#setting
    const key = `${type} ${slot.view} ${slot.index}`
    const heard = ids.map((_, place) => (place === at ? 0 : (said[place]?.get(key) ?? 0)))
    return this.#group(`${key}: ${at === byzantine ? '' : heard.join()}`, () => {
      const votes = ids.map((sender, place) =>
        place === byzantine ? this.#liesOf(type, slot, sender) : this.#heard(heard[place]),
      )
      return choicesOf(votes).filter((chosen) => chosen.length > 0)
    })
  }

  #liesOf(type: 'Prepare' | 'Commit', slot: Omit<SlotId, 'digest'>, sender: NodeId): Message[] {
    return this.#digests().map((digest) => ({ type, ...slot, digest, ...signedBy(sender) }))
  }

  /** The digests that can be voted for. The null batch only fills gaps, so it needs two indices. */
  #digests(): string[] {
    const { batches, nullBatch, indices } = this.#setting
    const all = indices > 1 ? [...batches, nullBatch] : batches
    return all.map(({ digest }) => digest)
  }

  /** Returns CommittedBatch messages for the slot, with valid and invalid commit certificates. */
  #committedBatches(slot: Omit<SlotId, 'digest'>, said: readonly SentMessages[]): DeliveryGroup {
    const { ids, byzantine } = this.#setting
    const batches = [...this.#setting.batches, this.#setting.nullBatch]
    const key = `Commit ${slot.view} ${slot.index}`
    const heard = ids.map((_, place) => said[place]?.get(key) ?? 0)
    return this.#group(`CommittedBatch ${slot.view} ${slot.index}: ${heard.join()}`, () => {
      const q = quorum(ids.length)
      const real = heard.flatMap((number) => this.#heard(number)).filter(isCommit)
      return this.#digests().flatMap((digest) => {
        const lie: Commit = { type: 'Commit', ...slot, digest, ...signedBy(ids[byzantine] ?? '') }
        const commits = [...(byzantine < 0 ? [] : [lie]), ...real]
        const same = commits.filter((one) => one.digest === digest)
        const [one] = same
        if (one === undefined) return []
        const claims = [same.slice(0, q), Array.from({ length: q }, () => one), commits.slice(0, q)]
        return claims.flatMap((commits) =>
          batches.map(({ batch }): Message[] => [{ type: 'CommittedBatch', commits, batch }]),
        )
      })
    })
  }

  /** Returns VIEW-CHANGEs singly and in pairs. With the replica's own, two cause every effect. */
  #viewChanges(at: number, view: number, said: readonly SentMessages[]): DeliveryGroup {
    const { ids, byzantine } = this.#setting
    const key = `ViewChange ${view}`
    const heard = ids.map((_, place) => (place === at ? 0 : (said[place]?.get(key) ?? 0)))
    const proofs = byzantine < 0 ? null : this.#proofsBelow(view, said)
    return this.#group(`${key}: ${heard.join()} | ${proofs?.key ?? ''}`, () => {
      const lies = proofs === null ? [] : viewChangesOf(this.#setting, view, proofs)
      const bySender = ids.map((_, place) =>
        place === byzantine ? [...lies] : this.#heard(heard[place]),
      )
      const ones = bySender.flat()
      const pairs = bySender.flatMap((mine, i) =>
        bySender
          .slice(i + 1)
          .flatMap((theirs) => mine.flatMap((a) => theirs.flat().map((b) => [a, b]))),
      )
      return [...ones.map((one) => [one]), ...pairs]
    })
  }

  #lyingNewViews(view: number, said: readonly SentMessages[]): DeliveryGroup {
    const key = `ViewChange ${view}`
    const heard = said.map((one) => one.get(key) ?? 0)
    const proofs = this.#proofsBelow(view, said)
    return this.#group(`NewView ${view}: ${heard.join()} | ${proofs.key}`, () => {
      const real = heard
        .flatMap((number) => this.#heard(number))
        .filter((m) => m.type === 'ViewChange')
      const lies = viewChangesOf(this.#setting, view, proofs)
      return newViewsOf(this.#setting, view, { real, lies }).map((one) => [one])
    })
  }

  #proofsBelow(view: number, said: readonly SentMessages[]): ReturnType<typeof certificatesOf> {
    const heard = said.flatMap((one) => this.#proofsIn(one, view))
    const key = `${view}: ${heard.sort((a, b) => a - b).join()}`
    const known = this.#proofs.get(key)
    if (known !== undefined) return known
    const messages = heard.map((number) => this.message(number))
    const proofs = certificatesOf(this.#setting, { view, key, messages })
    this.#proofs.set(key, proofs)
    return proofs
  }

  #proofsIn(said: SentMessages, view: number): readonly number[] {
    const known = this.#proofsOf.get(said)?.[view]
    if (known !== undefined) return known
    const found = [...said].filter(([key]) => isProof(key, view)).map(([, number]) => number)
    const ofSaid = this.#proofsOf.get(said) ?? []
    ofSaid[view] = found
    this.#proofsOf.set(said, ofSaid)
    return found
  }

  /** Returns the PRE-PREPARE or NEW-VIEW that the view's primary sent, if it is correct. */
  #saidByPrimary(
    at: number,
    type: 'PrePrepare' | 'NewView',
    of: { readonly view: number; readonly index?: number },
    said: readonly SentMessages[],
  ): DeliveryGroup {
    const { ids, byzantine } = this.#setting
    const place = ids.indexOf(primaryOf(ids, of.view))
    const key = of.index === undefined ? `${type} ${of.view}` : `${type} ${of.view} ${of.index}`
    const number = place === at || place === byzantine ? 0 : (said[place]?.get(key) ?? 0)
    return this.#group(`said ${number}`, () => this.#heard(number).map((one) => [one]))
  }

  #heard(number: number | undefined): Message[] {
    return number === undefined || number === 0 ? [] : [this.message(number)]
  }

  #group(key: string, make: () => readonly (readonly Message[])[]): DeliveryGroup {
    const known = this.#groups.get(key)
    if (known !== undefined) return known
    const deliveries = make().map((messages) => this.#delivery(messages))
    const group = { number: this.#groups.size, deliveries }
    this.#groups.set(key, group)
    return group
  }

  #delivery(messages: readonly Message[]): Delivery {
    const text = messages.map((one) => this.numberOf(one)).join()
    const number = this.#deliveries.size + 1
    const [first] = messages
    const { ids, byzantine } = this.#setting
    const from = (first === undefined ? null : senderOf(first)) ?? ids[byzantine] ?? ids[0] ?? ''
    const known = this.#deliveries.number(text, () => {
      const second = first?.type === 'PrePrepare' && isOf(first, this.#setting)
      return { number, from, messages, second }
    })
    return this.delivery(known)
  }

  describe(delivery: Delivery): string {
    return describeMessages(this.#setting, delivery.messages)
  }
}

function isOf(m: PrePrepare, { batches, change }: PbftSetup): boolean {
  return change === null && m.proposed.digest === present(batches[1]).digest
}

function isCommit(m: Message): m is Commit {
  return m.type === 'Commit'
}

export function senderOf(m: Message): NodeId | null {
  if (m.type === 'PrePrepare') return m.proposed.sender
  return 'sender' in m ? m.sender : null
}

/** Whether the message can be part of a certificate of an earlier view, or of a checkpoint. */
function isProof(key: string, view: number): boolean {
  const [kind, of] = key.split(' ')
  if (kind === 'Checkpoint') return true
  return (kind === 'PrePrepare' || kind === 'Prepare' || kind === 'NewView') && Number(of) < view
}
