/** A Byzantine replica in the simulator, with the same behaviours as in a real process. */

import {
  BEHAVIOURS,
  type Behaviour,
  type BehaviourName,
  FaultyReplica,
  withFaultyBehaviour,
} from '../consensus/fault-injection/byzantine/index.js'
import type { Message, Pbft, WalRecord } from '../consensus/pbft/index.js'
import type { ByzantineSetup, SimByzantine } from './byzantine.js'

export function pbftByzantine(
  kind: BehaviourName,
  { partners, acted }: ByzantineSetup,
): SimByzantine<Message, WalRecord, Pbft> {
  const behaviour: Behaviour = BEHAVIOURS[kind]()
  return {
    core: (core) => {
      const { state } = core
      const { clusterId, crypto } = state.options
      const replica = new FaultyReplica({ clusterId, crypto, state, partners })
      return withFaultyBehaviour(core, { behaviour, replica, acted })
    },
    records: (records) => {
      const known = behaviour.records?.(records) ?? records
      if (known.length < records.length) acted()
      return [...known]
    },
    answer: (answer) => told(answer, behaviour.answer),
    part: (part) => told(part, behaviour.part),
  }

  function told<T>(truth: Uint8Array, lie: ((truth: Uint8Array) => T) | undefined): Uint8Array | T {
    if (lie === undefined) return truth
    acted()
    return lie(truth)
  }
}
