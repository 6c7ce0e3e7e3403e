/**
 * Real replicas that receive forged handshakes at the peer port, and one whose data directory was changed
 * while it was stopped.
 */
import { cp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { keyFileOf } from '../../src/cli/dev/keys.js'
import type { LocalCluster } from '../../src/cli/local/cluster.js'
import {
  type HandshakeSeals,
  handshakeSeals,
  NO_SEALS,
} from '../../src/consensus/authentication/handshake-seals.js'
import { Keyring } from '../../src/consensus/authentication/keyring.js'
import { PeerSession } from '../../src/consensus/authentication/peer-session.js'
import {
  encodeAnnouncement,
  ownStatementBytes,
} from '../../src/consensus/formation/announcement.js'
import { type StartupRecord, startBytes } from '../../src/consensus/formation/member-starts.js'
import { clusterIdOf } from '../../src/crypto/cluster-id.js'
import { readKeyFile } from '../../src/crypto/key-file.js'
import { nodeSuite } from '../../src/crypto/node.js'
import { type Hello, type HelloReply, RefusalCode } from '../../src/gen/quorate/peer/v1/peer.js'
import { connect } from '../../src/rpc/channel.js'
import { makeHello } from '../../src/rpc/communicator/handshake.js'
import { PEER_CHANNEL } from '../../src/rpc/communicator/link.js'
import { peer } from '../../src/rpc/services.js'
import { sharedCluster } from './support/shared.js'

const shared = sharedCluster({ protocol: 'pbft', firstFeatures: false })
const HUGE = 2 ** 53 - 1

async function directoryOf(cluster: LocalCluster, name: string) {
  const file = join(cluster.node(name).dataDir, 'node.json')
  return JSON.parse(await readFile(file, 'utf8')) as { uid: string; starts: number }
}

/** The newest start of `id` that `name` has recorded. */
async function metBy(
  cluster: LocalCluster,
  name: string,
  id: string,
): Promise<StartupRecord | null> {
  const text = await readFile(join(cluster.node(name).dataDir, 'peers.json'), 'utf8')
  const { met } = JSON.parse(text) as { met: StartupRecord[] }
  const start = met.find((one) => one.id === id)
  return start === undefined ? null : { ...start, id }
}

/** Signs handshakes with the key of `name`. */
function sealsOf({ root, trust }: LocalCluster, name: string): HandshakeSeals {
  if (trust === null) throw new Error('a cluster with keys')
  const names = trust.replicas.map((one) => one.name)
  const voice = {
    suite: nodeSuite,
    signer: readKeyFile(keyFileOf(root, name)),
    clusterId: clusterIdOf(trust.token, names),
    epoch: 0,
  }
  return handshakeSeals(name, voice, new Keyring({ ...voice, ...trust }))
}

interface Word {
  readonly from: string
  readonly to: string
  /** The sender's own start. */
  readonly start: StartupRecord
  readonly met: readonly StartupRecord[]
  readonly seals: HandshakeSeals
  /**
   * Completes the challenge with the sender's key, as every replica does. Without it, the Hello could be a
   * recording.
   */
  readonly isProven?: boolean
}

/** The session that authenticates the second Hello, after the challenge. */
function sessionOf({ root, trust }: LocalCluster, hello: Hello, reply: HelloReply): PeerSession {
  const { clusterId, nodeId, incarnation, nonce, targetNodeId: id } = hello
  const target = trust?.replicas.find(({ name }) => name === id)
  const secret = target && readKeyFile(keyFileOf(root, nodeId)).agree(target.publicKey)
  const listener = { id, incarnation: reply.incarnation, nonce: reply.challenge }
  const ends = { clusterId, dialler: { id: nodeId, incarnation, nonce }, listener }
  return new PeerSession(nodeSuite, secret!, ends, 'dialler')
}

/** Sends one Hello on a new stream; returns the reply. */
async function say(cluster: LocalCluster, { from, to, start, met, seals, isProven }: Word) {
  const sealed = (one: StartupRecord) => ({ ...one, seal: seals.seal('start', startBytes(one)) })
  const formation = { formed: true, members: [] }
  const word = { formation, clientEndpoint: '', start: sealed(start) }
  const seal = seals.seal('announcement', ownStatementBytes(word, to))
  const bootstrap = encodeAnnouncement({ ...word, met: met.map(sealed), seal })
  const clusterId = clusterIdOf(cluster.trust!.token, ['n1', 'n2', 'n3', 'n4'])
  const { uid } = await directoryOf(cluster, from)
  const self = {
    clusterId,
    nodeId: from,
    uid,
    incarnation: 1,
    protocol: 'pbft',
    groupId: 0,
  } as const
  const hello = makeHello(self, to, () => bootstrap, isProven)
  const channel = connect(`127.0.0.1:${cluster.node(to).peerPort}`, PEER_CHANNEL)
  const stream = channel.stream(peer.exchange)
  try {
    return await new Promise<HelloReply>((resolve, reject) => {
      stream.onMessage(({ hello: reply }) => {
        if (reply === undefined) return
        if (reply.challenge.length === 0) return resolve(reply)
        stream.sealWith?.(sessionOf(cluster, hello, reply))
        stream.write({ content: { $case: 'hello', value: hello } })
      })
      stream.onClose((error) => reject(error ?? new Error('no answer')))
      stream.write({ content: { $case: 'hello', value: hello } })
    })
  } finally {
    channel.close()
  }
}

it('a forged start number, sent by a stranger or by a replica, is rejected, not stored, and stops no node', async () => {
  const { cluster } = shared
  const startOf = async (id: string): Promise<StartupRecord> => {
    const { uid } = await directoryOf(cluster, id)
    return { id, uid, number: HUGE, incarnation: 1 }
  }
  const [n1, n2, n4] = await Promise.all([startOf('n1'), startOf('n2'), startOf('n4')])
  // Its current start: a higher number would make its data directory an old copy.
  const itsOwn = await cluster.until('n1 having met n4', () => metBy(cluster, 'n1', 'n4'))
  const liars = sealsOf(cluster, 'n4')
  const words: [Omit<Word, 'to'>, RefusalCode | undefined][] = [
    [{ from: 'n4', start: n4, met: [n1], seals: NO_SEALS, isProven: true }, RefusalCode.SIGNATURE],
    [{ from: 'n2', start: n2, met: [n1], seals: NO_SEALS, isProven: true }, RefusalCode.SIGNATURE],
    [{ from: 'n2', start: n2, met: [n1], seals: liars, isProven: true }, RefusalCode.SIGNATURE],
    // It may sign its own start, but n1 never signed the one that it passes on.
    [{ from: 'n4', start: itsOwn, met: [n1], seals: liars, isProven: true }, undefined],
    // A replay of a recorded Hello of the real n4.
    [{ from: 'n4', start: itsOwn, met: [], seals: liars }, RefusalCode.PROOF],
  ]
  for (const [word, code] of words) {
    const reply = await say(cluster, { ...word, to: 'n1' })
    expect(reply.refusal?.code).toBe(code)
    expect(reply.uid).toBe(code === undefined ? n1.uid : '')
  }
  await cluster.client.put('a', '2')
  expect(cluster.node('n1').alive).toBe(true)
  expect(await cluster.statusOf('n1')).not.toBeNull()
  const kept = await readFile(join(cluster.node('n1').dataDir, 'peers.json'), 'utf8')
  expect(kept).not.toContain(String(HUGE))
  // n2 can connect with its real next start, whose number is far below the forged one.
  await cluster.node('n2').stop('SIGKILL')
  cluster.node('n2').start()
  await cluster.converged(['n1', 'n2', 'n3'])
})

/** Changes one bit of the first `text` in the log of n3, which is stopped. Returns a function that undoes the change. */
async function damage(cluster: LocalCluster, text: string): Promise<() => Promise<void>> {
  const folder = join(cluster.node('n3').dataDir, 'wal')
  const [file] = (await readdir(folder)).filter((one) => one.endsWith('.seg')).sort()
  const path = join(folder, file!)
  const bytes = await readFile(path)
  const at = bytes.indexOf(text)
  expect(at).toBeGreaterThan(0)
  bytes[at]! ^= 0x10
  await writeFile(path, bytes)
  return () => {
    bytes[at]! ^= 0x10
    return writeFile(path, bytes)
  }
}

it('a replica is rejected with an old copy of its data directory, without it, and without the record of its members', async () => {
  const { cluster } = shared
  const { dataDir } = cluster.node('n3')
  const isRefused = async () => {
    cluster.node('n3').log = ''
    cluster.node('n3').start()
    expect(await cluster.node('n3').process.exited()).toBe(7)
    return cluster.node('n3').log
  }
  const { starts } = await directoryOf(cluster, 'n3')
  await cluster.node('n3').stop('SIGKILL')
  await cp(dataDir, `${dataDir}.copy`, { recursive: true })
  cluster.node('n3').start()
  await cluster.client.put('b', '1')
  await cluster.until('the others having met the later start', async () => {
    const met = await Promise.all(['n1', 'n2', 'n4'].map((name) => metBy(cluster, name, 'n3')))
    return met.every((one) => one !== null && one.number > starts) ? true : null
  })
  await cluster.converged()
  await cluster.node('n3').stop('SIGTERM')
  await rename(dataDir, `${dataDir}.newest`)

  // Its own key signed a later start.
  await rename(`${dataDir}.copy`, dataDir)
  expect(await isRefused()).toContain('old copy')
  await rm(dataDir, { recursive: true })

  // Two others report that it was here before.
  expect(await isRefused()).toMatch(/was wiped: .* according to n[124] and n[124]/)
  await rm(dataDir, { recursive: true })

  await rename(`${dataDir}.newest`, dataDir)
  const mend = await damage(cluster, (await directoryOf(cluster, 'n1')).uid)
  expect(await isRefused()).toMatch(/WAL_CORRUPT: wal-.* at byte [0-9]+/)
  await mend()
})

// From here on n3 does not vote.
it('a replica whose log lost synced records follows the others, but never votes again', async () => {
  const { cluster } = shared
  const isMute = async () => ((await cluster.statusOf('n3'))?.pbft?.mute ? true : null)
  await cluster.client.put('a', 'this will be lost')
  await cluster.client.put('a', 'what is behind it is good')
  // A client accepts the answer of two replicas; n3 has to have the entry, too.
  await cluster.converged()
  await cluster.node('n3').stop('SIGTERM')
  await damage(cluster, 'this will be lost')
  cluster.node('n3').start()
  await cluster.until('n3, which is mute', isMute)
  await cluster.client.put('a', 'the others go on')
  await cluster.converged()

  // Without n4 only two replicas vote. They leave the view, because a request that needs three votes is not
  // committed.
  await cluster.client.setPartition(cluster.endpoint('n4'), ['n1', 'n2', 'n3'])
  const before = (await cluster.statusOf('n1'))!
  let answered = false
  const put = cluster.client.put('a', 'one vote is missing').then(() => {
    answered = true
  })
  await cluster.until('the end of a view in vain', async () => {
    const all = await cluster.status(['n1', 'n2'])
    return all.length === 2 && all.every(({ term }) => term > before.term) ? true : null
  })
  for (const { appliedIndex } of await cluster.status())
    expect(appliedIndex).toBe(before.appliedIndex)
  expect(answered).toBe(false)
  await cluster.client.setPartition(cluster.endpoint('n4'), [])
  await put
  // Entries that it received since then do not restore its vote.
  await cluster.converged()
  expect(await isMute()).toBe(true)
})
