/** Asks all nodes of a cluster for their status. */

import { messageOf } from '../base/error-code.js'
import type { Client } from '../client/client.js'
import type { DiagnoseResponse, StatusResponse } from '../gen/quorate/v1/quorate.js'
import { withVerifiedNames } from './agreement.js'
import { CliError, EXIT, unreachableAdvice } from './errors.js'
import { type ClientFlags, clusterToCompare, endpointsOf } from './session.js'

export type StatusResult =
  | { readonly endpoint: string; readonly status: StatusResponse }
  /** An endpoint without a status. `diagnosed` has the problems that it reports without a login. */
  | { readonly endpoint: string; readonly error: string; readonly diagnosed?: DiagnoseResponse }

export interface EndpointStatus {
  readonly endpoint: string
  readonly status: StatusResponse
}

/** Returns each endpoint's status, or its error if it fails or times out, in endpoint order. */
export async function fetchStatuses(client: Client, flags: ClientFlags): Promise<StatusResult[]> {
  // Use the shorter timeout. Running nodes respond quickly, so a longer one would only add delay.
  const timeoutMs = Math.min(flags.commandTimeout, flags.dialTimeout)
  const cluster = await clusterToCompare(flags)
  const seen = await Promise.all(
    endpointsOf(flags).map(async (endpoint) => {
      try {
        return { endpoint, status: await client.status(endpoint, { timeoutMs }) }
      } catch (error) {
        return { endpoint, error: messageOf(error) }
      }
    }),
  )
  return cluster === null ? seen : withVerifiedNames(seen, cluster)
}

export function successfulStatuses(seen: readonly StatusResult[]): EndpointStatus[] {
  return seen.filter((one): one is EndpointStatus => 'status' in one)
}

/** Returns the error for a cluster in which no node responds, with each endpoint's reason. */
export function noResponseError(seen: readonly StatusResult[]): CliError {
  const { cause, next } = whySilent(seen)
  const isRunning = seen.some((one) => 'error' in one && (one.diagnosed?.problems ?? []).length > 0)
  const text = isRunning
    ? `no node reports its status: ${cause}`
    : `no node answers: ${cause}; ${next}`
  return new CliError(EXIT.unavailable, text)
}

export function whySilent(seen: readonly StatusResult[]): {
  readonly cause: string
  readonly next: string
} {
  const reasons = seen.flatMap((one) => ('error' in one ? `${one.endpoint}: ${reasonOf(one)}` : []))
  const cause = reasons.join(', ')
  return { cause, next: unreachableAdvice(cause) }
}

/** Why a node has not reported its status, in a few words and without its address. */
export function reasonOf(one: Exclude<StatusResult, EndpointStatus>): string {
  const { endpoint, error, diagnosed } = one
  const [problem] = diagnosed?.problems ?? []
  if (problem?.kind === 'no-quorum') return 'runs, but a login needs a quorum'
  if (problem?.kind === 'overloaded') return 'runs, but its logins are queueing'
  if (problem !== undefined) return 'waits to join'
  const prefix = [`${endpoint}: `, `${endpoint} `].find((one) => error.startsWith(one))
  return error.slice(prefix?.length)
}

/** Returns the leader of the highest term that a node reports. */
export function leaderOf(seen: readonly StatusResult[]): EndpointStatus | null {
  const leaders = successfulStatuses(seen).filter(
    ({ status }) => status.role === 'leader' || status.role === 'primary',
  )
  return leaders.sort((a, b) => b.status.term - a.status.term)[0] ?? null
}

/** Maps member ids to display names. The two differ for members that were added later. */
export class MemberNames {
  readonly #names = new Map<string, string>()

  constructor(seen: readonly StatusResult[]) {
    for (const id of membersOf(seen)) this.#names.set(id, id)
    for (const { status } of successfulStatuses(seen))
      for (const { name: id, label } of [...status.peers, status])
        if (label !== undefined) this.#names.set(id, label)
  }

  /** Returns the display name, with the id appended if another member has the same name. */
  of(id: string): string {
    const name = this.#names.get(id) ?? id
    return name === id || this.#idsOf(name).length === 1 ? name : `${name} (${id})`
  }

  /** Returns the id for a member's id or name, or null if it is unknown or ambiguous. */
  idOf(text: string): string | null {
    if (this.#names.has(text)) return text
    const [id, ...others] = this.#idsOf(text)
    return id === undefined || others.length > 0 ? null : id
  }

  get all(): readonly string[] {
    return [...this.#names.keys()].map((id) => this.of(id))
  }

  #idsOf(name: string): string[] {
    return [...this.#names].filter(([id, known]) => known === name || id === name).map(([id]) => id)
  }
}

/** Returns the ids of all members that the nodes know, sorted. */
export function membersOf(seen: readonly StatusResult[]): string[] {
  const names = new Set<string>()
  for (const { status } of successfulStatuses(seen)) {
    if (status.name !== '') names.add(status.name)
    for (const peer of status.peers) names.add(peer.name)
    for (const member of status.configuration?.members ?? []) names.add(member.name)
  }
  return [...names].sort()
}
