/** Tables on the directory of a new member, as its holder and through its socket. */
import { writeFileSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { expect, it, onTestFinished } from 'vitest'
import { toHex } from '../../src/base/bytes.js'
import { SILENT } from '../../src/base/log.js'
import { generateKey } from '../../src/crypto/key-file.js'
import { type DirectoryOptions, openTables, table } from '../../src/tables/index.js'
import { freePorts } from '../support/ports.js'
import { quorate } from './support/cluster.js'
import { embedded, PATIENT, POLL } from './support/embedded-nodes.js'

const layout = { rows: table<number>() }

/** Returns a cluster with one row, and the options of n5, which was added to it. */
async function added(as: 'voter' | 'learner' | 'replica') {
  const protocol = as === 'replica' ? 'pbft' : 'raft'
  const { start, address, root, peers, keysOf } = await embedded(
    as === 'replica' ? 4 : 1,
    protocol,
    true,
  )
  const nodes = await Promise.all(Object.keys(peers).map((name) => start(name)))
  const { members } = nodes[0]!
  await using db = openTables(nodes[0]!, layout)
  await db.write(({ rows }) => rows.set('a', 1), PATIENT)
  const own = { name: 'n5', dataDir: join(root, 'n5'), peers: { ...peers, n5: address('n5') } }
  if (protocol === 'raft') {
    const { joinToken } = await members.add('n5', address('n5'), { learner: as === 'learner' })
    return { nodes, options: { ...own, joinToken } }
  }
  const key = generateKey()
  let change = await members.propose({
    add: 'n5',
    publicKey: toHex(key.publicKey),
    address: address('n5'),
  })
  for (const node of nodes) change = await node.members.sign(change)
  const pbft = {
    ...keysOf('n1'),
    clusterFile: join(root, 'new.json'),
    keyFile: join(root, 'n5.key'),
  }
  writeFileSync(pbft.clusterFile, await members.commit(change))
  writeFileSync(pbft.keyFile, key.pem, { mode: 0o600 })
  return { nodes, options: { ...own, protocol, pbft } as const }
}

function open(options: DirectoryOptions) {
  const db = openTables(options, layout)
  onTestFinished(() => db.close())
  return db
}

function forward(from: string, toPort: number): void {
  const server = createServer((near) =>
    pipeline(near, connect(toPort, '127.0.0.1'), near, () => {}),
  )
  server.listen(Number(from.split(':')[1]), '127.0.0.1')
  onTestFinished(() => void server.close())
}

it.each(['voter', 'learner', 'replica'] as const)(
  'a new %s opens once it is ready, and after a restart without a quorum',
  async (as) => {
    const { nodes, options: given } = await added(as)
    // The others cannot reach this port until it is forwarded to.
    const [port = 0] = await freePorts(1)
    const options = { ...given, log: { ...SILENT }, listenPeer: `127.0.0.1:${port}` }
    const [holder, second, closed] = [open(options), open(options), open(options)]
    const opening: Promise<void>[] = []
    const short = { timeoutMs: 100 }
    const reason =
      as === 'replica' ? /has not formed yet|has not copied/ : /has not copied all data/
    for (const db of [holder, second, closed]) {
      opening.push(db.open())
      await expect
        .poll(() => db.read(({ rows }) => rows.get('a'), short).catch(String), POLL)
        .toMatch(reason)
      await expect
        .poll(() => db.write(({ rows }) => rows.set('a', 2), short).catch(String), POLL)
        .toMatch(reason)
    }
    const tables = await quorate([
      'tables',
      '--data-dir',
      options.dataDir,
      '--command-timeout',
      '2s',
    ])
    expect(tables.stderr).toMatch(reason)
    expect(await Promise.race([...opening, 'waits'])).toBe('waits')
    await Promise.all([
      expect(opening.pop()).rejects.toMatchObject({ kind: 'Closed' }),
      closed.close(),
    ])

    forward(options.peers.n5, port)
    await Promise.race(opening)
    const state = as === 'learner' ? as : 'voter'
    expect(nodes[0]?.members.list()).toContainEqual(expect.objectContaining({ name: 'n5', state }))
    await Promise.all(opening)
    for (const db of [holder, second])
      expect(await db.read(({ rows }) => rows.get('a'), PATIENT)).toBe(1)

    for (const one of [second, holder, ...nodes]) await one.close()
    const again = open(options)
    await again.open()
    const stale = () => again.read(({ rows }) => rows.get('a'), { ...short, consistency: 'stale' })
    await expect.poll(stale, POLL).toBe(1)
  },
)
