/** Describes messages and replicas for the steps of a counterexample. Slots read as view/index. */
import type { Message, PreparedCertificate } from '../../../consensus/pbft/messages.js'
import type { Replica } from './replica.js'
import { batchNameOf, type PbftSetup } from './setting.js'

export function describeMessages(setting: PbftSetup, messages: readonly Message[]): string {
  return messages.map((one) => words(setting, one)).join(', ')
}

function words(setting: PbftSetup, m: Message): string {
  const name = (digest: string) => batchNameOf(setting, digest)
  switch (m.type) {
    case 'PrePrepare':
      return `PrePrepare ${m.proposed.view}/${m.proposed.index} ${name(m.proposed.digest)}`
    case 'Prepare':
    case 'Commit':
      return `${m.type} ${m.view}/${m.index} ${name(m.digest)} of ${m.sender}`
    case 'ViewChange': {
      const h = m.stable === 0 ? '' : ` above ${m.stable} by ${signers(m.checkpoints)}`
      return `ViewChange ${m.view} of ${m.sender}${h} [${m.prepared.map((one) => proof(setting, one)).join(' ')}]`
    }
    case 'NewView': {
      const of = m.viewChanges.map((one) => one.sender).join(' ')
      return `NewView ${m.view} of [${of}]: [${m.proposals.map((one) => name(one.digest)).join(' ')}]`
    }
    case 'FetchedBatch':
      return `FetchedBatch ${m.index}: ${setting.batches.find(({ batch }) => batch === m.batch)?.name ?? '?'}`
    case 'CommittedBatch': {
      const of = m.commits.map((one) => `${one.sender}=${name(one.digest)}`).join(' ')
      return `CommittedBatch ${m.commits[0]?.view}/${m.commits[0]?.index} [${of}]`
    }
    case 'Checkpoint':
      return `Checkpoint ${m.index} ${m.digest.slice(0, 4)} of ${m.sender}`
    case 'StableCheckpoint':
      return `StableCheckpoint ${m.checkpoints[0]?.index} by ${signers(m.checkpoints)}${m.end === undefined ? '' : `, changes ${m.end.change.replica}`}`
    default:
      return m.type
  }
}

function proof(setting: PbftSetup, { proposed, prepares }: PreparedCertificate): string {
  const { view, index, digest } = proposed
  return `${view}/${index}=${batchNameOf(setting, digest)} by ${signers(prepares)}`
}

function signers(statements: readonly { readonly sender: string }[]): string {
  return statements.map((one) => one.sender).join('+') || 'nobody'
}

export function describeReplica(setting: PbftSetup, { core }: Replica): string {
  const { state } = core
  const slots = [...state.slots.values()]
    .sort((a, b) => a.index - b.index)
    .map((slot) => {
      const { proposed, prepared, committed } = slot
      const parts = [
        proposed === null ? null : `${batchNameOf(setting, proposed.digest)} in ${proposed.view}`,
        prepared === null ? null : `prepared in ${prepared.proposed.view}`,
        committed === null ? null : `committed ${batchNameOf(setting, committed[0]?.digest ?? '')}`,
      ]
      return `${slot.index}: ${parts.filter((part) => part !== null).join(', ') || 'nothing'}`
    })
  const where = `${state.active ? 'in' : 'asks for'} view ${state.view}`
  const h = state.stable.index === 0 ? [] : [`${state.stable.index} is stable`]
  return [where, ...h, ...slots].join('; ')
}
