/**
 * A faulty replica whose votes and proposals are slightly wrong: the view or index is off by one,
 * or an earlier message is repeated. It cycles through these changes. The Twins search applies the
 * same changes to messages in flight (self-test/twins/mutation.ts).
 */
import type { Message, Proposed, SlotId, Statement } from '../../pbft/messages.js'
import { type Behaviour, replaceMessage } from './faulty-replica.js'

const KINDS = ['PrePrepare', 'Prepare', 'Commit', 'ViewChange'] as const
const CHANGES = ['view+1', 'view-1', 'index+1', 'index-1', 'older'] as const

export interface MessageMutation {
  readonly kind: (typeof KINDS)[number]
  readonly change: (typeof CHANGES)[number]
}

/** All pairs of message type and mutation, except index mutations of a VIEW-CHANGE (no index). */
export const SMALL_MUTATIONS: readonly MessageMutation[] = KINDS.flatMap((kind) =>
  CHANGES.filter((change) => kind !== 'ViewChange' || !change.startsWith('index')).map(
    (change) => ({ kind, change }),
  ),
)

export type Sign = <S extends Statement>(statement: S) => S

/** Mutates a message. `before` is the previous message of its type, if any. */
export function mutateMessage(
  m: Message,
  { change }: MessageMutation,
  { before, sign }: { readonly before: Message | null; readonly sign: Sign },
): Message {
  if (change === 'older') return before ?? m
  const shift = change.endsWith('+1') ? 1 : -1
  const field = change.startsWith('view') ? 'view' : 'index'
  switch (m.type) {
    case 'PrePrepare':
      return { ...m, proposed: sign(shifted<Proposed>(m.proposed, field, shift)) }
    case 'Prepare':
    case 'Commit':
      return sign(shifted(m, field, shift))
    case 'ViewChange':
      return sign({ ...m, view: Math.max(0, m.view + shift) })
    default:
      return m
  }
}

function shifted<S extends SlotId & Statement>(s: S, field: 'view' | 'index', by: number): S {
  return { ...s, [field]: Math.max(0, s[field] + by) }
}

/** How long each mutation is used: half a request timeout, so that a view sees several. */
const TICKS_OF_EACH = 25

export function offByOne(): Behaviour {
  const said = new LastMessages()
  return {
    send: (flight, replica) => {
      const { message: m } = flight
      const before = said.before(m)
      const changes = SMALL_MUTATIONS.filter(({ kind }) => kind === m.type)
      const change = changes[Math.floor(replica.ticks / TICKS_OF_EACH) % changes.length]
      if (change === undefined) return [flight]
      return replaceMessage(
        flight,
        mutateMessage(m, change, { before, sign: (one) => replica.signed(one) }),
      )
    },
  }
}

/** Remembers the last message of each type. A message sent to several replicas counts once. */
export class LastMessages {
  readonly #last = new Map<string, readonly [Message, Message | null]>()

  /** Records this message, and returns the previous one of the same type, or null. */
  before(m: Message): Message | null {
    const [last = null, before = null] = this.#last.get(m.type) ?? []
    if (last === m) return before
    this.#last.set(m.type, [m, last])
    return last
  }
}
