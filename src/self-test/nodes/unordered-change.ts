/** A Byzantine replica that presents a signed but uncommitted key change as committed. */
import { randomBytes } from 'node:crypto'
import { present } from '../../base/assert.js'
import { EMPTY, toHex } from '../../base/bytes.js'
import { encodeKeyChange, type KeyChange } from '../../consensus/key-change.js'
import { encodeEpochProof } from '../../consensus/pbft/codec.js'
import { lastStateBytes, signedBytes } from '../../consensus/pbft/encoding.js'
import type { Checkpoint, EpochProof } from '../../consensus/pbft/messages.js'
import { nodeSuite } from '../../crypto/node.js'
import { makeChallenge } from '../../rpc/communicator/handshake.js'
import { PEER_PORT_LIMITS } from '../../rpc/limits.js'
import { createServer } from '../../rpc/server.js'
import { peer, quorate } from '../../rpc/services.js'
import { streaming, unary } from '../../rpc/types.js'
import type { Cluster } from './cluster.js'
import { CLIENT_PORT, type Member, PEER_PORT } from './member.js'

/** Replaces the member's process with a fake. Resolves with a function that restores the member. */
export async function advertiseUncommittedChange(
  cluster: Cluster,
  member: Member,
  change: KeyChange,
): Promise<() => Promise<void>> {
  const { runtime, world } = cluster
  const status = await cluster.until(`${member.label} runs`, () => {
    const { node } = member
    return node?.replica.hasRun === true && node.status.report()
  })
  world.tell(() => `${member.label} shows a change of ${change.replica} that was never ordered`)
  member.isSupervised = false
  member.kill('process')
  const pbft = present(status.pbft)
  const shown = () => ({
    keyChanges: [...pbft.keyChanges, encodeKeyChange(change)],
    epochProofs: [
      ...pbft.epochProofs,
      ...falseProofs(cluster, member, change).map(encodeEpochProof),
    ],
  })
  const self = { ...status, nodeId: status.name, protocol: 'pbft', groupId: 0 } as const
  const routes = [
    streaming(peer.exchange, (stream) =>
      stream.onMessage(({ content }) => {
        if (content?.$case !== 'hello') return
        if (content.value.nodeId === change.replica) cluster.mark('unordered-shown-to-replica')
        const terms = { challenge: randomBytes(16), gmac: false, ...shown() }
        stream.write({ hello: makeChallenge(self, content.value, terms) })
        stream.end()
      }),
    ),
    unary(quorate.status, () => {
      cluster.mark('unordered-shown-to-client')
      return { ...status, pbft: { ...pbft, ...shown() } }
    }),
  ]
  const network = cluster.network.of(member.machine, runtime.outside)
  const server = createServer({ routes, network, limits: PEER_PORT_LIMITS, onError: runtime.fail })
  for (const port of [PEER_PORT, CLIENT_PORT]) await server.listen(member.machine, port)
  return async () => {
    await server.close(0)
    member.isSupervised = true
    member.start()
  }
}

/** Returns no proof of the change, or a forged one that only this member's key has signed. */
function falseProofs(cluster: Cluster, { config }: Member, change: KeyChange): EpochProof[] {
  const end = { change, state: toHex(randomBytes(32)) }
  const digest = toHex(nodeSuite.digest(lastStateBytes(end)))
  const signers = change.signatures.map(({ signer }) => signer)
  const senders = cluster.one(
    [],
    [config.name],
    signers.map(() => config.name),
    signers,
  )
  const checkpoints = senders.map((sender): Checkpoint => {
    const said = { type: 'Checkpoint', index: 1, digest, epoch: change.epoch - 1, sender } as const
    const bytes = signedBytes(cluster.id, { ...said, signature: EMPTY })
    return { ...said, signature: present(config.pbft).signer.sign(bytes) }
  })
  return checkpoints.length === 0 ? [] : [{ ...end, checkpoints }]
}
