/** Compares the reports of PBFT replicas. Among f+1 that agree, at least one is correct. */
import { replicaAt } from '../client/pbft/call-signer.js'
import type { Trust } from '../client/pbft/trust.js'
import { weakQuorum } from '../consensus/pbft/quorum.js'
import type { StatusResult } from './cluster-view.js'
import { CliError, EXIT } from './errors.js'

/** Returns the values that occur in at least `needed` of the lists. */
export function agreedValues<T>(lists: readonly (readonly T[])[], needed: number): T[] {
  const sets = lists.map((list) => new Set(list))
  return [...new Set(lists.flat())].filter(
    (value) => sets.filter((set) => set.has(value)).length >= needed,
  )
}

export function tooFewResponsesError(answers: number, needed: number, why: string): CliError {
  return new CliError(
    EXIT.unavailable,
    `${needed} replicas must agree, but ${answers} responded: ${why}`,
  )
}

/**
 * Checks statuses against the cluster file, so that a faulty replica cannot report under another's
 * name, or invent or rename members.
 */
export function withVerifiedNames(seen: readonly StatusResult[], cluster: Trust): StatusResult[] {
  const lists = seen.map((one) => ('status' in one ? one.status.peers.map(({ name }) => name) : []))
  const added = agreedValues(lists, weakQuorum(cluster.replicas.length))
  const members = new Set([...cluster.replicas.map(({ name }) => name), ...added])
  return seen.map((one) => {
    if (!('status' in one)) return one
    const { endpoint, status } = one
    const expected = replicaAt(cluster, endpoint) ?? status.name
    if (status.name !== expected)
      return {
        endpoint,
        error: `it reports the name ${JSON.stringify(status.name)}, but is ${expected} in the cluster file`,
      }
    const isMember = ({ name }: { readonly name: string }) => members.has(name)
    const peers = status.peers.filter(isMember).map((peer) => ({ ...peer, label: undefined }))
    const configuration = status.configuration && {
      ...status.configuration,
      members: status.configuration.members.filter(isMember),
    }
    return { endpoint, status: { ...status, label: undefined, peers, configuration } }
  })
}
