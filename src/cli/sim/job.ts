/** Runs one seed, and parses the flags of `sim`. */

import {
  BEHAVIOURS,
  type BehaviourName,
  isBehaviourName,
} from '../../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Recorded } from '../../sim/checkers/history.js'
import { behaviourOf, FAULT_GROUPS, FAULT_KINDS, TIME_KINDS } from '../../sim/faults.js'
import { type FaultKind, type SeedReport, simProtocols } from '../../sim/index.js'
import { type Job, runOptionsOf, type SimMachineName } from '../../sim/job.js'
import { isSimProtocol, type SimProtocolName } from '../../sim/protocols.js'
import { usageError } from '../errors.js'
import { parseDuration } from '../parse/duration.js'
import { suggest } from '../parse/suggest.js'

const FOR_MS_MIN = 1_000
const FOR_MS_MAX = 3_600_000

/** Callbacks that observe a run's events and history. They do not affect the run. */
export interface RunObservers {
  readonly trace?: (line: string) => void
  readonly history?: (operations: readonly Recorded[]) => void
}

export function runJob(job: Job, watch: RunObservers = {}): SeedReport {
  return simProtocols[job.protocol].runSeed({ ...runOptionsOf(job), ...watch })
}

/** Imports the whole-node simulator lazily, because it loads all of a node's code. */
export async function runWholeNodes(job: Job, watch: RunObservers = {}): Promise<SeedReport> {
  const { runNodes } = await import('../../self-test/nodes/run.js')
  return await runNodes({ ...job, ...watch })
}

function numberOf(id: NodeId): number {
  return Number(id.slice(1))
}

/** Parses `--protocol`. Throws CliError. */
export function parseProtocol(name: string): SimProtocolName {
  if (isSimProtocol(name)) return name
  throw usageError(
    `--protocol: expected ${Object.keys(simProtocols).join(' or ')}, got ${JSON.stringify(name)}`,
  )
}

/** Parses `--machine`. Throws CliError. */
export function parseMachine(name: string): SimMachineName {
  if (name === 'ledger' || name === 'etcd') return name
  throw usageError(`--machine: expected ledger or etcd, got ${JSON.stringify(name)}`)
}

/** Parses `--seeds`, which is `A..B` or one seed. Throws CliError. */
export function parseSeeds(text: string): { readonly first: number; readonly last: number } {
  const match = /^([0-9]{1,15})(?:\.\.([0-9]{1,15}))?$/.exec(text)
  const first = Number(match?.[1])
  const last = match?.[2] === undefined ? first : Number(match[2])
  if (match === null || last < first)
    throw usageError(`--seeds: expected A..B with A <= B, or one seed, got ${JSON.stringify(text)}`)
  return { first, last }
}

/** Parses `none`, or kinds and groups of faults separated by commas. Throws CliError. */
export function parseFaults(text: string, protocol: SimProtocolName = 'raft'): FaultKind[] {
  if (text === 'none') return []
  const wanted = new Set(text.split(',').flatMap((raw) => parseKind(raw.trim())))
  const lies = [...wanted].find((kind) => behaviourOf(kind) !== null)
  if (lies !== undefined && protocol !== 'pbft')
    throw usageError(
      `--faults: ${lies} needs --protocol pbft: Raft tolerates no Byzantine replicas`,
    )
  const timed = TIME_KINDS.find((kind) => wanted.has(kind))
  if (timed !== undefined && protocol !== 'pbft')
    throw usageError(`--faults: ${timed} needs --protocol pbft: Raft does not use the wall clock`)
  return FAULT_KINDS.filter((kind) => wanted.has(kind))
}

function parseKind(word: string): readonly FaultKind[] {
  const group = Object.entries(FAULT_GROUPS).find(([name]) => name === word)
  if (group !== undefined && group[1].length > 0) return group[1]
  const kind = FAULT_KINDS.find((one) => one === word)
  if (kind !== undefined) return [kind]
  const groups = Object.entries(FAULT_GROUPS).flatMap(([name, { length }]) =>
    length > 0 ? name : [],
  )
  const near = suggest(word, [...groups, ...FAULT_KINDS])
  const hint =
    near === null
      ? `expected none, or some of ${groups.join(',')}, or of ${FAULT_KINDS.join(',')}`
      : `did you mean ${near}?`
  throw usageError(`--faults: ${JSON.stringify(word)} is not a kind of fault; ${hint}`)
}

/**
 * Parses `--liars`, such as `n1=equivocate,n2=silent`. It may name more than f replicas. `nodes` is
 * the largest possible cluster size. Throws CliError.
 */
export function parseLiars(
  text: string,
  protocol: SimProtocolName,
  nodes: number,
): [NodeId, BehaviourName][] {
  if (protocol !== 'pbft') throw usageError('--liars: needs --protocol pbft')
  return text.split(',').map((one) => {
    const [, id, kind = ''] = /^(n[1-9][0-9]?)=(.+)$/.exec(one.trim()) ?? []
    if (id !== undefined && numberOf(id) > nodes)
      throw usageError(`--liars: expected nodes from n1 to n${nodes}, got ${id}`)
    if (id !== undefined && isBehaviourName(kind)) return [id, kind]
    const near = suggest(kind, Object.keys(BEHAVIOURS))
    const hint =
      near === null
        ? `expected some of ${Object.keys(BEHAVIOURS).join(', ')}`
        : `did you mean ${near}?`
    throw usageError(`--liars: expected n1=KIND, got ${JSON.stringify(one)}; ${hint}`)
  })
}

/** Parses `--for` into ms. Without it, returns the protocol's default. Throws CliError. */
export function parseFor(text: string | undefined, protocol: SimProtocolName = 'raft'): number {
  if (text === undefined) return simProtocols[protocol].forMs
  const ms = parseDuration(text)
  if (ms !== null && ms >= FOR_MS_MIN && ms <= FOR_MS_MAX) return ms
  throw usageError(`--for: expected 1s to 1h, such as 30s or 5m, got ${JSON.stringify(text)}`)
}
