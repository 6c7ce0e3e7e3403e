/** The votes that a replica's host sends as proof, and those that another accepts. */

import { expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { Evidence } from '../../../src/consensus/authentication/evidence.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { ReplicaKeys } from '../../../src/consensus/authentication/replica-keys.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import { encodeVersion } from '../../../src/consensus/machine-version.js'
import { signedBytes } from '../../../src/consensus/pbft/encoding.js'
import type { Commit, CommittedBatch, Message } from '../../../src/consensus/pbft/messages.js'
import { protocols } from '../../../src/consensus/protocols.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { pbftCodec } from '../../../src/node/protocols/pbft-codec.js'
import type { DecodePart } from '../../../src/replica/driver/setup.js'
import { CLUSTER, named, signerOf, voice } from '../../support/keys.js'
import { PbftCluster } from '../../support/pbft-cluster.js'

const SIGNERS = [1, 2, 3, 4].map(signerOf)
const CLIENT = signerOf(9)
const REPLICAS = SIGNERS.map((signer, i) => named(`n${i + 1}`, signer))

function codecOf(n: number, lies = false) {
  const known = { suite: nodeSuite, clusterId: CLUSTER, epoch: 0, replicas: REPLICAS }
  const replicaKeys = new ReplicaKeys(known)
  const keyring = new Keyring({
    ...known,
    replicaKeys,
    clients: [named('c', CLIENT)],
    allowAnonymousClients: false,
  })
  return pbftCodec({
    name: `n${n}`,
    signing: { keyring, replicaKeys, voice: voice(SIGNERS[n - 1]!), client: null },
    evidence: new Evidence(
      () => {},
      (statement) => keyring.verifyStatement(statement),
    ),
    log: SILENT,
    machineVersion: 2,
    admitsForwarded: () => true,
    isByzantine: () => lies,
  })
}

/** Commits in the names of three replicas, signed by themselves or all by n4. */
function shown(forged: boolean): CommittedBatch {
  const commits = [1, 2, 3].map((n): Commit => {
    const of = { view: 0, index: 5, digest: '11'.repeat(32), epoch: 0, sender: `n${n}` }
    const body = { type: 'Commit', ...of, signature: new Uint8Array(0) } as const
    const signer = SIGNERS[forged ? 3 : n - 1]!
    return { ...body, signature: signer.sign(signedBytes(CLUSTER, body)) }
  })
  return { type: 'CommittedBatch', commits, batch: null }
}

it('a replica rejects votes that another one has forged', () => {
  expect(codecOf(4).encode(shown(true))).toBeNull()
  const forged = codecOf(4, true).encode(shown(true))!
  expect(codecOf(1).decode(forged, null)).toBeNull()
  const honest = codecOf(4).encode(shown(false))!
  expect(codecOf(1).decode(honest, null)).toEqual(shown(false))
})

it('a replica ignores a proposal with a version of the machine that it lacks', () => {
  const decoded = (version: number) => {
    const command = encodeVersion(version)
    const requests = [{ session: 0, seq: 1, ackedThrough: 0, command, enables: true } as const]
    const proposed = { ...shown(false).commits[0]!, type: 'Proposed' } as const
    const message = { type: 'PrePrepare', proposed, batch: { time: 0, requests } } as const
    return codecOf(1).decode(protocols.pbft.encodeMessage(message)!, null)
  }
  expect(decoded(3)).toBe('unneeded')
  // It gets as far as its signatures.
  expect(decoded(2)).not.toBe('unneeded')
})

it('a replica verifies a Forward in parts, and rejects the rest at the second forgery', () => {
  const requests = [1, 2, 3, 4, 5].map((seq) => {
    const request = { session: 1, seq, ackedThrough: 0, command: Uint8Array.of(1) }
    const signed = signRequests(voice(CLIENT), [request])[0]!
    const manifest = signed.manifest!.map((byte, at, all) =>
      at === all.length - 40 ? ~byte : byte,
    )
    return seq % 2 === 0 ? { ...signed, manifest } : signed
  })
  const bytes = protocols.pbft.encodeMessage({ type: 'Forward', requests })
  const { state } = new PbftCluster(4).replica('n1').core
  const codec = codecOf(1)
  const parts: DecodePart<Message>[] = [(budget) => codec.decode(bytes, state, 'n2', budget)]
  const seqs: (number[] | null)[] = []
  for (const part of parts) {
    const message = part({ isSpent: () => true, defer: (next) => parts.push(next) })
    const isForward = message !== 'unneeded' && message?.type === 'Forward'
    seqs.push(isForward ? message.requests.map(({ seq }) => seq) : null)
  }
  expect(seqs).toEqual([[1], [], [3], null])
})
