/** The keys and shared secrets of a connected PBFT client after a change of the replicas. */
import { describe, expect, it } from 'vitest'
import { EMPTY } from '../../../src/base/bytes.js'
import { Channels } from '../../../src/client/channels.js'
import { dialEndpoint } from '../../../src/client/dial.js'
import { settingsOf } from '../../../src/client/options.js'
import { connectCluster } from '../../../src/client/pbft/connect-cluster.js'
import { SignedReplyBatch } from '../../../src/client/pbft/signed-reply-batch.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { SIGNATURES_BEFORE_MACS } from '../../../src/consensus/authentication/request-macs.js'
import {
  macReplies,
  requestDigest,
  signReplies,
  signRequests,
} from '../../../src/consensus/authentication/sealed.js'
import type { KeyChange } from '../../../src/consensus/key-change.js'
import { CLUSTER, named, REALM, signerOf } from '../../support/keys.js'

const replicas = [1, 2, 3, 4, 5].map((n) => named(`n${n}`, signerOf(n)))
const NEW = 9

/** n1 had one key and gets another. Null: none. */
function changeOfN1(epoch: number, from: number | null, to: number | null): KeyChange {
  const keyOf = (n: number | null) => (n === null ? EMPTY : signerOf(n).publicKey)
  return { epoch, replica: 'n1', formerKey: keyOf(from), publicKey: keyOf(to), signatures: [] }
}

const REPLACED = changeOfN1(1, 1, NEW)
const REMOVED = changeOfN1(1, 1, null)

function replica(name: string, key: number, changes: readonly KeyChange[] = []) {
  const own = { name, signer: signerOf(key) }
  const keyring = new Keyring({ ...REALM, replicas, clients: [], allowAnonymousClients: true, own })
  keyring.replicaKeys.follow(changes)
  return { ...own, keyring }
}

/** A client without endpoints: the tests carry its requests and replies. */
async function connected() {
  const { keyring, voice, follow } = await connectCluster({
    endpoints: [],
    settings: settingsOf({ endpoints: [] }),
    channels: new Channels(dialEndpoint, 1_000),
    trust: { cluster: { clusterId: CLUSTER, replicas } },
    keyrings: new Map(),
    signer: signerOf(30),
    events: { answered() {}, refused() {}, lost() {}, up() {}, learned() {} },
  })
  let seq = 0
  const request = () =>
    signRequests(voice, [{ session: 1, seq: ++seq, ackedThrough: 0, command: EMPTY }])[0]!
  return {
    request,
    learn(change: KeyChange) {
      keyring.replicaKeys.follow([change])
      return follow()
    },
    /** Sends requests until both share a secret. The result says which replies the client accepts. */
    talkTo({ name, signer, keyring: theirs }: ReturnType<typeof replica>) {
      for (let i = 0; i < SIGNATURES_BEFORE_MACS; i++)
        expect(theirs.verifyRequest(request())).toBe(true)
      const last = request()
      const secret = theirs.replyKey(last.auth!, requestDigest(voice, last))
      const replies = { replica: name, view: 0, answers: [] }
      const accepts = (seal: Uint8Array) =>
        new SignedReplyBatch({ voucher: { ...replies, seal }, answers: [] }).isAuthentic(
          keyring,
          voice,
        )
      return () => ({
        mac: secret !== null && accepts(macReplies(REALM, secret, replies)),
        signature: accepts(signReplies({ ...REALM, signer }, [replies])[0]!),
      })
    },
  }
}

const BOTH = { mac: true, signature: true }
const NEITHER = { mac: false, signature: false }

describe('a client', () => {
  it.each([
    ['was replaced', [REPLACED]],
    ['was removed and added again', [REMOVED, changeOfN1(2, null, NEW)]],
  ])('accepts only the new key of a replica that %s', async (_, changes) => {
    const client = await connected()
    const [former, other] = [client.talkTo(replica('n1', 1)), client.talkTo(replica('n2', 2))]
    expect(former()).toEqual(BOTH)
    for (const change of changes) {
      expect(client.learn(change)).toMatchObject({ epoch: change.epoch, changed: ['n1'] })
      expect([former(), other()]).toEqual([NEITHER, BOTH])
    }
    const successor = client.talkTo(replica('n1', NEW, changes))
    expect([former(), successor()]).toEqual([NEITHER, BOTH])
  })

  it('is still served by a replica that has not reached the new epoch', async () => {
    const [client, behind] = [await connected(), replica('n2', 2)]
    client.talkTo(behind)
    client.learn(REMOVED)
    expect(behind.keyring.verifyRequest(client.request())).toBe(true)
  })

  it('shares a secret with a replica whose place among the MACs has moved', async () => {
    const client = await connected()
    client.learn(REMOVED)
    expect(client.talkTo(replica('n2', 2, [REMOVED]))()).toEqual(BOTH)
  })
})
