/** Determines which replicas a client trusts: from a cluster file, or from a quorum of nodes. */

import { toHex } from '../../base/bytes.js'
import type { NamedKey } from '../../consensus/authentication/keyring.js'
import { decodeKeyChange, encodeKeyChange, type KeyChange } from '../../consensus/key-change.js'
import type { PbftStatus, StatusResponse } from '../../gen/quorate/v1/quorate.js'
import { ClientError } from '../errors.js'

/** The replicas of a PBFT cluster, as its cluster file lists them. */
export interface Trust {
  /** The id of the cluster. Signatures cover it, so they are valid in no other cluster. */
  readonly clusterId: string
  /** The name and the public key of each replica. */
  readonly replicas: readonly NamedKey[]
  /** Past changes of the replicas and their keys, oldest first. */
  readonly changes?: readonly KeyChange[]
  /** The known endpoints (`host:port`), by replica name. */
  readonly endpoints?: ReadonlyMap<string, string>
}

type Ask = (endpoint: string) => Promise<StatusResponse>

/**
 * Returns the replicas and keys that Q of the endpoints agree on. This is as secure as the network
 * at that moment; f faulty replicas cannot form a quorum. Throws ClientError if there is no
 * agreement.
 */
export async function trustOnFirstUse(endpoints: readonly string[], ask: Ask): Promise<Trust> {
  const said = new Map<string, { readonly trust: Trust; readonly by: Set<string> }>()
  const problems: string[] = []
  return new Promise((resolve, reject) => {
    let open = endpoints.length
    const ended = (): void => {
      if (--open > 0) return
      const unlike = said.size > 1 ? 'they differ' : 'too few were asked'
      const why = problems.length === 0 ? unlike : problems.join('; ')
      reject(
        new ClientError(
          'Unavailable',
          `not enough of the endpoints agree on the cluster's keys (${why}); name all nodes with --endpoints, or their keys with --cluster-file`,
        ),
      )
    }
    for (const endpoint of endpoints) {
      ask(endpoint).then(
        (status) => {
          const trust = trustOf(status)
          if (trust === null) problems.push(`${endpoint} reports no keys`)
          else {
            const key = fingerprint(trust)
            const group = said.get(key) ?? { trust, by: new Set() }
            said.set(key, group)
            // Size the quorum by the endpoints too: a faulty replica may report a cluster that
            // consists only of itself.
            const n = Math.max(endpoints.length, trust.replicas.length)
            if (group.by.add(endpoint).size >= quorumOf(n)) resolve(group.trust)
          }
          ended()
        },
        (error: unknown) => {
          problems.push(`${endpoint}: ${error instanceof Error ? error.message : String(error)}`)
          ended()
        },
      )
    }
  })
}

function trustOf(status: StatusResponse): Trust | null {
  const keys = status.pbft?.replicaKeys ?? []
  if (keys.length === 0) return null
  const replicas = keys.map(({ name, publicKey }) => ({ name, publicKey }))
  return { clusterId: status.clusterId, replicas, changes: keyChangesIn(status.pbft) }
}

/** Returns the changes that a replica reports, without verifying them. */
function keyChangesIn(pbft: PbftStatus | undefined): KeyChange[] {
  return (pbft?.keyChanges ?? []).flatMap((bytes) => decodeKeyChange(bytes) ?? [])
}

/** Returns a string that is equal for equal sets of trusted replicas. */
export function fingerprint({ clusterId, replicas, changes = [] }: Trust): string {
  const keys = replicas.map(({ name, publicKey }) => `${name}=${toHex(publicKey)}`).sort()
  const former = changes.map((one) => toHex(encodeKeyChange({ ...one, signatures: [] })))
  return JSON.stringify([clusterId, keys, former])
}

/** Returns the smallest size at which any two quorums of n replicas share a correct replica. */
function quorumOf(n: number): number {
  const f = Math.floor((n - 1) / 3)
  return Math.floor((n + f + 2) / 2)
}
