/** Who believes that a replica was added or removed: replicas, clients and cluster files. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { EMPTY, toHex } from '../../../src/base/bytes.js'
import { SILENT } from '../../../src/base/log.js'
import { replyKeyring } from '../../../src/client/pbft/connect-cluster.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { ReplicaKeys } from '../../../src/consensus/authentication/replica-keys.js'
import { RequestMacs } from '../../../src/consensus/authentication/request-macs.js'
import { signRequests } from '../../../src/consensus/authentication/sealed.js'
import {
  decodeKeyChange,
  encodeKeyChange,
  type KeyChange,
  keyChangeBytes,
} from '../../../src/consensus/key-change.js'
import { lastStateBytes, signedBytes } from '../../../src/consensus/pbft/encoding.js'
import type { Checkpoint, EpochProof } from '../../../src/consensus/pbft/messages.js'
import {
  encodeClusterFile,
  parseClusterFile,
  withKeyChange,
} from '../../../src/crypto/cluster-file.js'
import { successionProblem } from '../../../src/crypto/key-change-file.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { PeerEpochs } from '../../../src/node/protocols/peer-epochs.js'
import { named, signerOf, voice } from '../../support/keys.js'

const nodesOf = (count: number) =>
  Array.from({ length: count }, (_, i) => named(`n${i + 1}`, signerOf(i + 1)))
const fileOf = (count: number) =>
  encodeClusterFile({ token: 't', nodes: nodesOf(count), clients: [], allowAnonymousClients: true })
const FIRST = parseClusterFile(fileOf(4))
const { clusterId } = FIRST
const addresses = { peerUrls: ['http://10.0.0.5:2380'], endpoint: '10.0.0.5:2379' }

/** Replica n has the n-th key. */
function signed(body: Omit<KeyChange, 'signatures'>, by: readonly number[]): KeyChange {
  const bytes = keyChangeBytes(clusterId, body)
  return {
    ...body,
    signatures: by.map((n) => ({ signer: `n${n}`, signature: signerOf(n).sign(bytes) })),
  }
}

function adding(n: number, epoch: number, by: readonly number[], key = n): KeyChange {
  const { publicKey } = signerOf(key)
  return signed({ epoch, replica: `n${n}`, formerKey: EMPTY, publicKey, addresses }, by)
}

function removing(n: number, epoch: number, by: readonly number[]): KeyChange {
  const formerKey = signerOf(n).publicKey
  return signed({ epoch, replica: `n${n}`, formerKey, publicKey: EMPTY }, by)
}

function proofOf(change: KeyChange, by: readonly number[]): EpochProof {
  const state = '11'.repeat(32)
  const digest = toHex(nodeSuite.digest(lastStateBytes({ change, state })))
  const checkpoints = by.map((n): Checkpoint => {
    const said = { type: 'Checkpoint', index: 7, digest, epoch: change.epoch - 1 } as const
    const unsigned = { ...said, sender: `n${n}`, signature: EMPTY }
    return { ...unsigned, signature: signerOf(n).sign(signedBytes(clusterId, unsigned)) }
  })
  return { change, state, checkpoints }
}

const ADD = adding(5, 1, [1, 2, 3])
const REMOVE = removing(1, 2, [2, 3, 4, 5])

const NEW_KEY = signed(
  { epoch: 1, replica: 'n2', formerKey: signerOf(2).publicKey, publicKey: signerOf(9).publicKey },
  [1, 3, 4],
)

function keysAfter(...changes: readonly KeyChange[]): ReplicaKeys {
  return replyKeyring({ ...FIRST, changes }).replicaKeys
}

describe('a command that adds or removes a replica', () => {
  it.each([ADD, REMOVE])('is read back from its bytes: $replica', (change) => {
    expect(decodeKeyChange(encodeKeyChange(change))).toEqual(change)
  })

  const elsewhere = { ...addresses, endpoint: '10.6.6.6:2379' }
  it.each<[string, KeyChange[], KeyChange, string | null]>([
    ['signed by Q', [], ADD, null],
    ['signed by the new replica', [], adding(5, 1, [1, 2, 5]), 'n5 is invalid'],
    ['with other addresses', [], { ...ADD, addresses: elsewhere }, 'n1 is invalid'],
    ['of a present name', [], adding(4, 1, [1, 2, 3], 9), 'is already a replica'],
    ['that leaves three', [], removing(4, 1, [1, 2, 3]), 'at least 4 replicas'],
    ['signed by the Q of an earlier epoch', [ADD], removing(1, 2, [2, 3, 4]), '3 signatures of 4'],
    ['signed by a removed replica', [ADD, REMOVE], adding(6, 3, [1, 2, 3]), 'n1 is invalid'],
    ['of a removed name with its former key', [ADD, REMOVE], adding(1, 3, [2, 3, 4]), 'in use'],
    ['of a removed name with a new key', [ADD, REMOVE], adding(1, 3, [2, 3, 4], 9), null],
  ])('%s', (_, before, change, problem) => {
    const found = keysAfter(...before).problem({ enables: true, command: encodeKeyChange(change) })
    if (problem === null) expect(found).toBeNull()
    else expect(found).toContain(problem)
  })

  it('adds no seventeenth', () => {
    const { replicaKeys } = replyKeyring(parseClusterFile(fileOf(16)))
    expect(replicaKeys.contentProblem(adding(17, 1, []))).toContain('at most 16 replicas')
  })

  it('lets clients of each epoch send their MACs', () => {
    const realm = { suite: nodeSuite, clusterId, epoch: 0 }
    const replicaKeys = new ReplicaKeys(realm)
    const own = { name: 'n2', signer: signerOf(2) }
    const keyring = new Keyring({ ...realm, ...FIRST, replicaKeys, own })
    const accepts = (count: number) => {
      const client = voice(signerOf(30), clusterId)
      const macs = new RequestMacs({ ...client, replicas: nodesOf(count) }, 0)
      const request = { session: 1, seq: 1, ackedThrough: 0, command: EMPTY }
      return keyring.verifyRequest(signRequests({ ...client, macs }, [request])[0]!)
    }
    expect([4, 5].map(accepts)).toEqual([true, false])
    replicaKeys.follow([ADD])
    expect([4, 5, 6].map(accepts)).toEqual([true, true, false])
  })
})

describe('a client', () => {
  const known = (proofs: readonly EpochProof[]) => {
    const { replicaKeys } = replyKeyring(FIRST)
    replicaKeys.learnEpochs(proofs)
    return replicaKeys.newest.map(({ name }) => name).join(' ')
  }
  const proof = proofOf(ADD, [2, 3, 4])
  const [first, ...others] = proof.checkpoints

  it('follows one epoch after the other by Q checkpoints of each', () => {
    expect(known([proof, proofOf(REMOVE, [1, 2, 3, 5])])).toBe('n2 n3 n4 n5')
    expect(known([proof, proofOf(REMOVE, [1, 2, 3])])).toBe('n1 n2 n3 n4 n5')
  })

  it('does not follow a change that is only signed', () => {
    expect(known([{ ...proof, checkpoints: [] }])).toBe('n1 n2 n3 n4')
  })

  it('keeps the changes of its cluster file, whatever former keys prove', () => {
    const keys = keysAfter(NEW_KEY)
    keys.learnEpochs([proof])
    expect(keys.changes).toEqual([NEW_KEY])
  })

  it.each<[string, EpochProof]>([
    ['too few checkpoints', proofOf(ADD, [2, 3])],
    ['one checkpoint twice', proofOf(ADD, [2, 3, 3])],
    ['a checkpoint of the new replica', proofOf(ADD, [2, 3, 5])],
    ['a false signature', { ...proof, checkpoints: [{ ...first!, sender: 'n1' }, ...others] }],
    ['a change that too few have signed', proofOf(adding(5, 1, [1, 2]), [2, 3, 4])],
    ['a change that skips an epoch', proofOf(adding(5, 2, [1, 2, 3]), [2, 3, 4])],
    ['the checkpoints of another change', { ...proof, change: adding(6, 1, [1, 2, 3]) }],
  ])('does not follow %s', (_, wrong) => {
    expect(known([wrong])).toBe('n1 n2 n3 n4')
  })
})

describe('a replica in a handshake', () => {
  function replica(name: string, proofs: readonly EpochProof[] = []) {
    const keys = keysAfter(...proofs.map(({ change }) => change))
    return { keys, epochs: new PeerEpochs({ name, keys, proofs: () => proofs, log: SILENT }) }
  }
  const shownWith = (...by: number[]) => replica('n4', [proofOf(NEW_KEY, by)]).epochs.after(0)

  it.each([
    ['its new key by Q checkpoints', 'n2', shownWith(1, 3, 4), 1],
    ['nothing by fewer', 'n2', shownWith(3, 4), 0],
    ['nothing by signatures', 'n2', { ...shownWith(1, 3, 4), epochProofs: [] }, 0],
    ['nothing of other replicas', 'n3', shownWith(1, 3, 4), 0],
  ])('learns %s', (_, name, shown, epoch) => {
    const { keys, epochs } = replica(name)
    epochs.heard(shown)
    expect(keys.epoch).toBe(epoch)
  })

  it('learns more epochs than fit into one answer', { tags: 'slow' }, () => {
    const by = [1, 2, 3, 4]
    const changes = Array.from({ length: 40 }, (_, at) => {
      const keys = { formerKey: signerOf(5 + at).publicKey, publicKey: signerOf(6 + at).publicKey }
      return signed({ epoch: 2 + at, replica: 'n5', ...keys }, by)
    })
    const last = signed({ ...NEW_KEY, epoch: 42, publicKey: signerOf(99).publicKey }, by)
    const peer = replica('n4', [
      proofOf(ADD, [1, 2, 3]),
      ...[...changes, last].map((one) => proofOf(one, by)),
    ])
    const { keys, epochs } = replica('n2')
    for (const epoch of [0, 42]) {
      epochs.heard(peer.epochs.after(epochs.known))
      expect(keys.epoch).toBe(epoch)
    }
  })

  it('advises a newer cluster file while peers stay in a later epoch', () => {
    vi.useFakeTimers({ toFake: ['performance'] })
    onTestFinished(() => void vi.useRealTimers())
    const { keys, epochs } = replica('n3')
    epochs.claimed(1)
    expect(epochs.advice).toBeNull()
    vi.advanceTimersByTime(5_000)
    epochs.claimed(1)
    expect(epochs.advice).toContain('newest cluster file')
    keys.follow([ADD])
    expect(epochs.advice).toBeNull()
  })
})

describe('a cluster file', () => {
  const text = withKeyChange(withKeyChange(fileOf(4), ADD), REMOVE)

  it('keeps its id when replicas are added and removed', () => {
    const newer = parseClusterFile(text)
    expect(newer).toMatchObject({ clusterId, changes: [ADD, REMOVE] })
    expect(newer.replicas.map(({ name }) => name)).toEqual(['n2', 'n3', 'n4', 'n5'])
    expect(newer.endpoints.get('n5')).toBe(addresses.endpoint)
    expect(successionProblem(FIRST, newer)).toBeNull()
  })

  it.each<[string, (nodes: { name: string }[]) => unknown[]]>([
    [
      'a removed replica',
      (nodes) => [...nodes, { name: 'n1', publicKey: toHex(signerOf(1).publicKey) }],
    ],
    ['no added one', (nodes) => nodes.filter(({ name }) => name !== 'n5')],
  ])('is rejected if it names %s', (_, edit) => {
    const grown = JSON.parse(withKeyChange(text, adding(6, 3, [2, 3, 4])))
    const edited = JSON.stringify({ ...grown, nodes: edit(grown.nodes) })
    expect(() => parseClusterFile(edited)).toThrow(/n1 does not have the key|n5 is missing/)
  })
})
