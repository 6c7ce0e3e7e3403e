/** A faulty backup forwards upgrades that no correct replica would accept from a client. */
import { describe, expect, it } from 'vitest'
import { EMPTY, toHex } from '../../../../src/base/bytes.js'
import { signRequests } from '../../../../src/consensus/authentication/sealed.js'
import type { Signer } from '../../../../src/consensus/authentication/suite.js'
import {
  encodeFeatures,
  featuresUpTo,
  SUPPORTED_FEATURES,
} from '../../../../src/consensus/features.js'
import { GENESIS_FEATURES } from '../../../../src/consensus/genesis.js'
import { encodeVersion } from '../../../../src/consensus/machine-version.js'
import { encodeMessage } from '../../../../src/consensus/pbft/codec.js'
import { encodeOk } from '../../../../src/machine/answers.js'
import { STORE } from '../../../../src/machine/identity.js'
import { KvMachine } from '../../../../src/machine/kv/kv-machine.js'
import type { Cluster } from '../../../../src/self-test/nodes/cluster.js'
import { signerOf, voice } from '../../../support/keys.js'
import { simulated } from './simulated.js'

const PLAN = {
  protocol: 'pbft',
  members: 4,
  nameLength: 0,
  timing: { electionTimeoutMs: 1_000, heartbeatMs: 500, tickMs: 100 },
  network: { latencyMs: 1, bytesPerMs: 100_000, bufferBytes: 256 * 1024, splitRate: 0 },
} as const
const [ROOT, STRANGER] = [signerOf(8), signerOf(9)]
const UPGRADE = encodeFeatures(SUPPORTED_FEATURES)

async function started(cluster: Cluster) {
  const { members } = cluster
  const genesis = { features: GENESIS_FEATURES, root: toHex(ROOT.publicKey) }
  cluster.healedAt = 0
  for (const member of members) {
    member.config = { ...member.config, pbft: { ...member.config.pbft!, genesis } }
    member.start()
  }
  await cluster.until('all are ready', () =>
    members.every(({ node }) => node?.status.notReady() === null),
  )
  const nodes = members.map(({ node }) => node!)
  /** Resolves with the number of entries in the primary's log, and the highest view. */
  const settled = async () => {
    await cluster.sleep(2_500)
    const view = Math.max(...nodes.map(({ replica }) => replica.term))
    return { entries: nodes[0]!.replica.core!.lastIndex, view }
  }
  let seq = 0
  const forward = (signer: Signer, command: Uint8Array) => {
    const request = { session: 0, seq: ++seq, ackedThrough: 0, command, enables: true } as const
    const requests = signRequests(voice(signer, cluster.id), [request])
    for (const to of ['n1', 'n2', 'n3'])
      nodes[3]!.communicator.send(to, encodeMessage({ type: 'Forward', requests }))
    return settled()
  }
  return { nodes, forward, settled }
}

describe('a forwarded upgrade', { tags: 'slow' }, () => {
  it('is ordered only for a user', () =>
    simulated(PLAN, async (cluster) => {
      const { nodes, forward } = await started(cluster)
      expect(await forward(STRANGER, UPGRADE)).toEqual({ entries: 0, view: 0 })
      expect(await forward(ROOT, UPGRADE)).toEqual({ entries: 1, view: 0 })
      expect(nodes[0]!.replica.features).toEqual(SUPPORTED_FEATURES)
    }))

  it('is not ordered while a replica runs an earlier release', () =>
    simulated(PLAN, async (cluster) => {
      const { nodes, forward } = await started(cluster)
      for (const { communicator } of nodes) communicator.readableBy = () => featuresUpTo('0.5.0')
      expect(await forward(ROOT, UPGRADE)).toEqual({ entries: 0, view: 0 })
    }))

  it('is not ordered if a backup lacks its version of the machine', () =>
    simulated(PLAN, async (cluster) => {
      cluster.newMachine = ({ label }) =>
        Object.assign(new KvMachine(), { identity: { ...STORE, version: label === 'n3' ? 1 : 2 } })
      const { forward } = await started(cluster)
      expect(await forward(ROOT, encodeVersion(2))).toEqual({ entries: 0, view: 0 })
    }))
})

it('a backup rejects its own requests if its peers would drop them', { tags: 'slow' }, () =>
  simulated(PLAN, async (cluster) => {
    const { nodes, settled } = await started(cluster)
    const { client } = nodes[1]!.requests
    expect(await client.enable(SUPPORTED_FEATURES, 500)).toMatchObject({
      reason: expect.stringContaining('permission denied'),
    })
    const query = new Uint8Array(3 * 1024 * 1024)
    expect(await client.submit(query, 500, true)).toMatchObject({ reason: 'request is too large' })
    expect(await settled()).toMatchObject({ view: 0 })
  }),
)

it('callers report an upgrade that is denied only at its execution', { tags: 'slow' }, () =>
  simulated(PLAN, async (cluster) => {
    const { nodes } = await started(cluster)
    for (const { replica } of nodes) {
      // As if the user were deleted between the admission and the execution of a later upgrade.
      replica.kv!.mayUpgrade = () => true
      const apply = replica.machine.applyInSteps.bind(replica.machine)
      replica.machine.applyInSteps = function* (entry) {
        const answers = yield* apply(entry)
        return answers.map((answer, i) => (entry.requests[i]!.enables ? encodeOk(EMPTY) : answer))
      }
    }
    expect(await nodes[1]!.requests.client.enable(SUPPORTED_FEATURES, 500)).toMatchObject({
      reason: expect.stringContaining('permission denied'),
    })
    const client = await cluster.loadedQuorate('client', undefined, ROOT)
    await expect(client.enable([...SUPPORTED_FEATURES])).rejects.toThrow('permission denied')
  }),
)
