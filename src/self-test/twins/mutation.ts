/**
 * Message mutations for Twins: in one round, all messages of one type from the compromised replica
 * are changed slightly (fault-injection/byzantine/off-by-one.ts) and signed again with its key.
 */

import {
  type MessageMutation,
  mutateMessage,
  SMALL_MUTATIONS,
} from '../../consensus/fault-injection/byzantine/index.js'
import { signedBytes } from '../../consensus/pbft/encoding.js'
import type { Message, Statement } from '../../consensus/pbft/messages.js'
import { fakeKeys } from '../../sim/fake-suite.js'

export const CLUSTER_ID = 'twins'
const ROUNDS = 4

export interface Mutation extends MessageMutation {
  readonly round: number
}

export const MUTATIONS: readonly Mutation[] = SMALL_MUTATIONS.flatMap((change) =>
  Array.from({ length: ROUNDS }, (_, round) => ({ ...change, round })),
)

export function textOf({ kind, change, round }: Mutation): string {
  return `${kind}.${change}@${round}`
}

/** Parses a mutation's text. Returns undefined if there is no such mutation. */
export function mutationOf(text: string): Mutation | undefined {
  return MUTATIONS.find((one) => textOf(one) === text)
}

/** Returns the mutated and re-signed message. `before` is the sender's previous one of its type. */
export function applyMutation(m: Message, mutation: Mutation, before: Message | null): Message {
  return mutateMessage(m, mutation, { before, sign: resigned })
}

function resigned<S extends Statement>(s: S): S {
  const signature = fakeKeys(s.sender).sign(signedBytes(CLUSTER_ID, s))
  return { ...s, signature }
}
