/**
 * Formats `status` for a PBFT cluster. Each row is one replica's report about itself, which a
 * faulty replica can falsify.
 */
import { epochOf, firstView } from '../../consensus/pbft/quorum.js'
import type { PbftStatus, StatusResponse, Suspicion } from '../../gen/quorate/v1/quorate.js'
import { type EndpointStatus, type StatusResult, successfulStatuses } from '../cluster-view.js'

export const PBFT_STATUS_HEAD = [
  'name',
  'endpoint',
  'role',
  'view',
  'stable',
  'window',
  'last',
  'applied',
  'trails by',
  'store',
  'blocks',
  'faults',
  'suspects',
  'state hash',
  'version',
] as const

/** The plural nouns for the message types that a correct replica signs only once per slot. */
const NOUNS: Readonly<Record<string, string>> = {
  Proposed: 'proposals',
  Prepare: 'prepares',
  Commit: 'commits',
  Checkpoint: 'checkpoints',
}

export function pbftFields(status: StatusResponse): Record<string, unknown> {
  const { pbft } = status
  if (pbft === undefined) return {}
  return {
    epoch: epochOf(status.term),
    faultyMax: pbft.faultyMax,
    active: pbft.active,
    mute: pbft.mute,
    diverged: pbft.diverged,
    stableCheckpoint: pbft.stableCheckpoint,
    lowWatermark: pbft.lowWatermark,
    highWatermark: pbft.highWatermark,
    suspicions: pbft.suspicions.map((one) => ({
      ...one,
      signatures: one.signatures.map((bytes) => Buffer.from(bytes).toString('hex')),
    })),
  }
}

/**
 * Returns an index that some correct replica has executed: the (f+1)th highest report, since f may
 * be false. Null if too few nodes respond.
 */
export function trustedAppliedIndex(answered: readonly EndpointStatus[]): number | null {
  const f = answered[0]?.status.pbft?.faultyMax ?? 0
  const applied = answered.map(({ status }) => status.appliedIndex).sort((a, b) => b - a)
  return applied[f] ?? null
}

export function roleOf(status: StatusResponse): string {
  if (!status.formed) return 'waits for all members'
  const { pbft } = status
  if (pbft?.mute === true) return 'mute'
  if (pbft?.diverged === true) return 'diverged'
  return pbft?.active === false ? 'changes view' : status.role
}

export function windowOf(pbft: PbftStatus | undefined): string {
  return pbft === undefined ? '' : `${pbft.lowWatermark}-${pbft.highWatermark}`
}

export function suspectsOf(pbft: PbftStatus | undefined): string {
  const names = [...new Set((pbft?.suspicions ?? []).map(({ replica }) => replica))]
  return names.length === 0 ? '-' : names.join(',')
}

/** Returns a line for each epoch above 0, to explain its surprisingly large view numbers. */
export function epochLines(seen: readonly StatusResult[]): string[] {
  const members = new Map<number, string[]>()
  for (const { status } of successfulStatuses(seen)) {
    const epoch = status.pbft === undefined ? 0 : epochOf(status.term)
    if (epoch > 0) members.set(epoch, [...(members.get(epoch) ?? []), status.name])
  }
  return [...members].map(([epoch, names]) => {
    const changes = epoch === 1 ? 'a replica has changed' : `replicas have changed ${epoch} times`
    return `epoch ${epoch}, since ${changes}: its views begin at ${firstView(epoch)} (${names.join(', ')})`
  })
}

/** Returns a line for each detected equivocation, with the names of the nodes that report it. */
export function suspicionLines(seen: readonly StatusResult[]): string[] {
  const by = new Map<string, { readonly suspicion: Suspicion; readonly witnesses: string[] }>()
  for (const one of seen) {
    if ('error' in one) continue
    for (const suspicion of one.status.pbft?.suspicions ?? []) {
      const { replica, kind, epoch, view, index } = suspicion
      const key = `${replica} ${kind} ${epoch} ${view} ${index}`
      const known = by.get(key) ?? { suspicion, witnesses: [] }
      known.witnesses.push(one.status.name)
      by.set(key, known)
    }
  }
  return [...by.values()].map(({ suspicion, witnesses }) => {
    const { replica, kind, view, index } = suspicion
    const where = kind === 'Checkpoint' ? `index ${index}` : `index ${index} in view ${view}`
    return `${replica} signed two different ${NOUNS[kind] ?? kind} for ${where}, says ${witnesses.join(', ')} (both signatures: --json)`
  })
}
