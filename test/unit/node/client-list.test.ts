import { describe, expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { Keyring } from '../../../src/consensus/authentication/keyring.js'
import { newGenesis } from '../../../src/consensus/genesis.js'
import { encodeClusterFile, parseClusterFile } from '../../../src/crypto/cluster-file.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { ClientList } from '../../../src/node/protocols/client-list.js'
import { differingLists } from '../../../src/node/status/client-list-problems.js'

const signerOf = (name: string) => nodeSuite.signer(Buffer.from(name.padEnd(32)))
const keyOf = (name: string, owner = name) => ({ name, publicKey: signerOf(owner).publicKey })
const NODES = ['n1', 'n2', 'n3', 'n4'].map((name) => keyOf(name))
const [APP, NEW] = [keyOf('app'), keyOf('new')]

function fileOf(changed: Partial<Parameters<typeof encodeClusterFile>[0]> = {}): string {
  const content = { token: 'one', nodes: NODES, clients: [APP, NEW], genesis: newGenesis() }
  return encodeClusterFile({ ...content, allowAnonymousClients: false, ...changed })
}

function replicaWith(text = fileOf({ clients: [APP] })) {
  const file = parseClusterFile(text)
  const keyring = new Keyring({ ...file, suite: nodeSuite, epoch: 0 })
  const keys = { ...file, signer: signerOf('n1'), client: null }
  const call = Uint8Array.of(1)
  return {
    text,
    list: new ClientList(file.clusterId, keys, keyring),
    accepts: (name: string) =>
      keyring.verifyCall(signerOf(name).publicKey, call, signerOf(name).sign(call)),
    replaceN4: (owner: string) => {
      const [formerKey, publicKey] = [signerOf('n4').publicKey, signerOf(owner).publicKey]
      keyring.replicaKeys.follow([
        { epoch: 1, replica: 'n4', formerKey, publicKey, signatures: [] },
      ])
    },
  }
}

describe('the client list of a running replica', () => {
  it('accepts an added key, and keeps it in the file that a membership change returns', () => {
    const { list, accepts, text } = replicaWith()
    expect(accepts('new')).toBe(false)
    list.load(fileOf())
    expect(accepts('new')).toBe(true)
    list.load(`${fileOf()}\r\n`)
    expect(parseClusterFile(list.writtenTo(text))).toEqual(parseClusterFile(fileOf()))
    expect(list.summary).toEqual(replicaWith(fileOf({ clients: [NEW, APP] })).list.summary)
  })

  it('rejects a removed key at the port, but not in proposals, until it is listed again', () => {
    const { list, accepts, text } = replicaWith()
    list.load(fileOf({ clients: [NEW] }))
    expect([list.rejection, list.isRemoved(APP.publicKey), accepts('app')]).toEqual([
      null,
      true,
      true,
    ])
    expect(list.summary).toEqual(replicaWith(fileOf({ clients: [NEW] })).list.summary)
    expect(parseClusterFile(list.writtenTo(text)).clients).toMatchObject([{ name: 'new' }])
    expect(list.all).toHaveLength(2)
    list.load(fileOf())
    expect([list.isRemoved(APP.publicKey), list.all.length]).toEqual([false, 2])
  })

  it.each([
    ['replaces the key of a client', keyOf('app', 'new'), true],
    ['renames a client', keyOf('other', 'app'), false],
  ])('follows a file that %s', (_, client, isRemoved) => {
    const { list, text } = replicaWith()
    list.load(fileOf({ clients: [client] }))
    expect([list.rejection, list.isRemoved(APP.publicKey)]).toEqual([null, isRemoved])
    expect(list.isRemoved(client.publicKey)).toBe(false)
    expect(parseClusterFile(list.writtenTo(text))).toEqual(
      parseClusterFile(fileOf({ clients: [client] })),
    )
  })

  it('removes no key while any key is accepted', () => {
    const { list } = replicaWith(fileOf({ allowAnonymousClients: true }))
    list.load(fileOf({ allowAnonymousClients: true, clients: [] }))
    expect(list.isRemoved(APP.publicKey)).toBe(false)
  })

  it.each([
    ['is empty', '', /incomplete/],
    ['is half written', fileOf().slice(0, -20), /incomplete/],
    ['is a secret', 'secret', /^it is incomplete, or not JSON$/],
    ['is other JSON', 'null', /invalid/],
    ['has a weak key', fileOf().replace(toHex(APP.publicKey), '0'.repeat(64)), /key of app/],
    ['has a key twice', fileOf({ clients: [APP, NEW, keyOf('twin', 'new')] }), /same key/],
    ['has another token', fileOf({ token: 'two' }), /another cluster/],
    ['names a root', fileOf({ genesis: newGenesis(toHex(NEW.publicKey)) }), /root/],
    ['swaps a replica key', fileOf({ nodes: NODES.with(3, keyOf('n4', 'x')) }), /replica keys/],
    ['allows any client', fileOf({ allowAnonymousClients: true }), /allowAnonymousClients/],
  ])('ignores a file that %s, until it is corrected', (_, text, cause) => {
    const { list, accepts } = replicaWith()
    list.load(text)
    expect(list.rejection).toMatch(cause)
    expect([accepts('app'), accepts('new'), list.summary.count]).toEqual([true, false, 1])
    list.load(fileOf())
    expect([list.rejection, accepts('new')]).toEqual([null, true])
  })

  it('accepts a key from a file that lacks the latest membership change', () => {
    const { list, accepts, replaceN4 } = replicaWith()
    replaceN4('successor')
    list.load(fileOf())
    expect([list.rejection, accepts('new')]).toEqual([null, true])
  })

  it('rejects the key of a replica that the file does not list yet', () => {
    const { list, accepts, replaceN4 } = replicaWith()
    replaceN4('new')
    list.load(fileOf())
    expect(list.rejection).toMatch(/replica's name or key/)
    expect(accepts('new')).toBe(false)
  })
})

it.each([
  ['equal lists', ['a', 'a', 'a', 'a'], []],
  ['a missing key', ['ab', 'ab', 'ab', 'a'], ['n4']],
  ['another key', ['ac', 'ab', 'ab', 'ab'], ['n1']],
  ['an even split', ['ab', 'ab', 'a', 'a'], ['n1', 'n2', 'n3', 'n4']],
  ['a peer that reports no list', ['ab', 'a', 'ab'], ['n2']],
  ['one replica that accepts any key', ['', '*', '', ''], ['n2']],
  ['replicas that all accept any key', ['*a', '*b', '*c', '*'], []],
])('the comparison of client lists handles %s', (_, lists, named) => {
  const summaries = lists.map((letters, i) => {
    const clients = [...letters.replace('*', '')].map((name) => keyOf(name))
    const { list } = replicaWith(fileOf({ clients, allowAnonymousClients: letters.includes('*') }))
    return [`n${i + 1}`, list.summary] as const
  })
  expect(differingLists(new Map(summaries), 1).map(({ member }) => member)).toEqual(named)
})
