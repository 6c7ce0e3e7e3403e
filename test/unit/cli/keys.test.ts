import { generateKeyPairSync } from 'node:crypto'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { toHex } from '../../../src/base/bytes.js'
import { pki } from '../../../src/cli/commands/pki.js'
import { parseClusterFile, readClusterFile } from '../../../src/crypto/cluster-file.js'
import { readKeyFile } from '../../../src/crypto/key-file.js'
import { nodeSuite } from '../../../src/crypto/node.js'
import { readKeys } from '../../../src/node/protocols/key-files.js'
import { isOpenToOthers } from '../../../src/os/private-file.js'
import { expectMode, lacks, runWithFileLimit } from '../../support/facilities.js'
import { FakePbft } from '../client/fake-pbft.js'
import { MAIN, runHere as run } from './run.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-keys-'))
afterAll(() => rmSync(dir, { recursive: true }))
const NODES = 'n1,n2,n3,n4'
const at = (name: string) => join(dir, name)

describe('quorate keygen', () => {
  it('writes a key that only its owner can read, and prints the public key', async () => {
    const file = at('alice.key')
    const made = await run(['keygen', file])
    expect(made).toMatchObject({ code: 0, stderr: '' })
    expect(made.stdout).toMatch(/^[0-9a-f]{64}\n$/)
    expectMode(file, 0o600)
    expect(readFileSync(file, 'utf8')).toMatch(/^-----BEGIN PRIVATE KEY-----/)
    expect(`${toHex(readKeyFile(file).publicKey)}\n`).toBe(made.stdout)
    const again = await run(['keygen', '--public', '--json', file])
    expect(JSON.parse(again.stdout)).toEqual({ file, publicKey: made.stdout.trim() })
  })

  it('never overwrites a file', async () => {
    const file = at('kept.key')
    writeFileSync(file, 'precious')
    const made = await run(['keygen', file])
    expect(made).toMatchObject({ code: 2, stdout: '' })
    expect(made.stderr).toContain(`${file} already exists, and a key is never overwritten`)
    expect(readFileSync(file, 'utf8')).toBe('precious')
    expect((await run(['keygen', at('no/such/folder.key')])).code).toBe(2)
  })
})

describe.skipIf(lacks('/bin/sh'))('on a full disk', () => {
  it('keygen leaves no empty file', () => {
    const file = at('no-room.key')
    const { status: code, stderr } = runWithFileLimit(0, [MAIN, 'keygen', file])
    expect(stderr).toContain(`${file} cannot be written: EFBIG`)
    expect(code).toBe(2)
    expect(existsSync(file)).toBe(false)
  })

  it('pki leaves no files, so that it can be repeated', () => {
    const folder = at('no-room')
    // Enough for each key, but not for the cluster file.
    const flags = ['--nodes', NODES, '--clients', 'a,b,c,d,e,f', '--dir', folder]
    const { status: code, stderr } = runWithFileLimit(1, [MAIN, 'pki', ...flags])
    expect(stderr).toContain('EFBIG')
    expect(code).not.toBe(0)
    expect(readdirSync(folder)).toEqual([])
  })
})

describe('a key file', () => {
  const file = (name: string, text: string, mode = 0o600): string => {
    writeFileSync(at(name), text, { mode })
    chmodSync(at(name), mode)
    return at(name)
  }
  const pem = (type: 'ed25519' | 'x25519') =>
    generateKeyPairSync(type as 'ed25519')
      .privateKey.export({ format: 'pem', type: 'pkcs8' })
      .toString()

  it.skipIf(lacks('file modes'))('is rejected if others can read it', () => {
    for (const mode of [0o640, 0o604, 0o660, 0o644]) {
      const open = file(`open-${mode}.key`, pem('ed25519'), mode)
      expect(() => readKeyFile(open)).toThrow(`(mode ${mode.toString(8)}): chmod 600 ${open}`)
    }
    expect(readKeyFile(file('closed.key', pem('ed25519'))).publicKey).toHaveLength(32)
  })

  it('of another user can be readable by its group, as Kubernetes mounts secrets', () => {
    const open = (mode: number, uid: number) => isOpenToOthers({ mode: 0o100000 | mode, uid }, 1000)
    expect([open(0o600, 1000), open(0o440, 0), open(0o400, 0)]).toEqual([false, false, false])
    expect([open(0o440, 1000), open(0o444, 0), open(0o604, 1000)]).toEqual([true, true, true])
  })

  it('is accepted as a mounted secret in a container that runs as root', () => {
    const open = (mode: number) => isOpenToOthers({ mode: 0o100000 | mode, uid: 0 }, 0)
    expect([0o440, 0o444, 0o640, 0o644].map(open)).toEqual([false, true, true, true])
  })

  it.skipIf(lacks('file modes'))('is judged by the file that a symbolic link names', () => {
    symlinkSync(file('linked.key', pem('ed25519'), 0o400), at('good-link.key'))
    symlinkSync(file('linked-open.key', pem('ed25519'), 0o444), at('bad-link.key'))
    expect(readKeyFile(at('good-link.key')).publicKey).toHaveLength(32)
    expect(() => readKeyFile(at('bad-link.key'))).toThrow('mode 444')
  })

  it('is rejected if it is of another kind', () => {
    expect(() => readKeyFile(at('none.key'))).toThrow('make one with: quorate keygen')
    expect(() => readKeyFile(dir)).toThrow('is not a file')
    expect(() => readKeyFile(file('x.key', pem('x25519')))).toThrow('type x25519, not ed25519')
    const { publicKey } = generateKeyPairSync('ed25519')
    const spki = publicKey.export({ format: 'pem', type: 'spki' }).toString()
    expect(() => readKeyFile(file('pub.key', spki))).toThrow('holds a public key')
    expect(() => readKeyFile(file('text.key', 'hello\n'))).toThrow('is not a private key')
    expect(() => readKeyFile(file('cut.key', pem('ed25519').slice(0, 60)))).toThrow('not a private')
    expect(() => readKeyFile(file('big.key', 'x'.repeat(20_000)))).toThrow('too large')
    const locked = '-----BEGIN ENCRYPTED PRIVATE KEY-----\n'
    expect(() => readKeyFile(file('locked.key', locked))).toThrow('is encrypted')
  })
})

describe('the client key of a node', () => {
  it('must be accepted by the replicas', async () => {
    const folder = at('doors')
    await pki({ nodes: NODES, clients: 'alice', dir: folder })
    const stranger = at('stranger.key')
    await run(['keygen', stranger])
    const read = (clusterFile: string, clientKeyFile: string) => () =>
      readKeys({ clusterFile, keyFile: join(folder, 'n1.key'), clientKeyFile }, NODES.split(','))
    const listing = join(folder, 'cluster.json')
    expect(read(listing, join(folder, 'alice.key'))().keys.client).not.toBeNull()
    expect(read(listing, stranger)).toThrow('is not among the clients in')
    expect(read(listing, join(folder, 'n1.key'))).toThrow('is the key of the replica n1')
    const open = at('open.json')
    const content = JSON.parse(readFileSync(listing, 'utf8'))
    writeFileSync(open, JSON.stringify({ ...content, allowAnonymousClients: true }))
    expect(read(open, stranger)().keys.client).not.toBeNull()
  })
})

describe('quorate pki', () => {
  it('writes a cluster file without secrets, and all keys', async () => {
    const folder = at('cluster')
    const made = await run(['pki', '--nodes', NODES, '--clients', 'alice,bob', '--dir', folder])
    expect(made).toMatchObject({ code: 0, stderr: '' })
    expect(made.stdout).toContain('4 nodes, of which 1 may be faulty')
    const names = ['n1', 'n2', 'n3', 'n4', 'alice', 'bob']
    const own = names.flatMap((name) => [`${name}.key`, `${name}.crt`, `${name}.tls.key`])
    expect(readdirSync(folder).sort()).toEqual([...own, 'cluster.json', 'ca.crt', 'ca.key'].sort())
    const cluster = readClusterFile(join(folder, 'cluster.json'))
    const all = [...cluster.replicas, ...cluster.clients]
    expect(all.map(({ name }) => name)).toEqual(names)
    for (const { name, publicKey } of all) {
      const file = join(folder, `${name}.key`)
      expectMode(file, 0o600)
      const signer = readKeyFile(file)
      expect(signer.publicKey).toEqual(publicKey)
      const signature = signer.sign(Uint8Array.of(1))
      expect(nodeSuite.verifier(publicKey).verify(Uint8Array.of(1), signature)).toBe(true)
    }
    expect(readFileSync(join(folder, 'cluster.json'), 'utf8')).not.toContain('PRIVATE')
    expect(cluster.allowAnonymousClients).toBe(false)
    expect(cluster.clusterId).toMatch(/^[0-9a-f]{16}$/)
  })

  it('permits clients with other keys only if requested', async () => {
    const folder = at('open-to-all')
    const flags = ['--nodes', NODES, '--dir', folder, '--allow-anonymous-clients']
    expect(await run(['pki', ...flags])).toMatchObject({ code: 0, stderr: '' })
    expect(readClusterFile(join(folder, 'cluster.json')).allowAnonymousClients).toBe(true)
  })

  it('overwrites nothing, and writes no files if one exists', async () => {
    const folder = at('half')
    mkdirSync(folder)
    writeFileSync(join(folder, 'n3.key'), 'precious')
    await expect(pki({ nodes: NODES, dir: folder })).rejects.toThrow('n3.key already exists')
    expect(readdirSync(folder)).toEqual(['n3.key'])
  })

  it.each([
    [{ nodes: 'n1,n2,n3', protocol: 'pbft' }, '--nodes: expected at least 4 names, got 3'],
    [{ nodes: 'n1,n2,n3', allowAnonymousClients: true }, 'at least 4 names, got 3'],
    [{ nodes: ',' }, '--nodes: expected at least 1 name, got none'],
    [{ nodes: 'n1,ca' }, 'two of these names would use the same file'],
    [{ nodes: 'n1=10.0.0.300' }, '--nodes: n1: expected a host name or an IP address'],
    [{ nodes: 'n1,n2,n3,n 4' }, 'expected names of A-Z'],
    [{ nodes: 'n1,n2,n3,../n4' }, 'expected names of A-Z'],
    [{ nodes: 'n1,n2,n3,n1' }, '--nodes: n1 is listed twice'],
    [{ nodes: NODES, clients: 'n1' }, '--clients: n1 is already the name of a node'],
    [{ nodes: NODES, clients: 'a,a' }, '--clients: a is listed twice'],
    [{ nodes: Array.from({ length: 101 }, (_, i) => `n${i}`).join() }, 'at most 100'],
  ] as const)('rejects %o', async (flags, message) => {
    const folder = at('refused')
    await expect(pki({ dir: folder, ...flags })).rejects.toThrow(message)
    expect(existsSync(folder)).toBe(false)
  })

  it('needs its flags and a folder that can be created', async () => {
    expect((await run(['pki', '--dir', dir])).stderr).toContain('--nodes')
    await expect(pki({ nodes: NODES, dir: at('no/such') })).rejects.toThrow('--dir:')
  })
})

describe('a cluster file', () => {
  const key = (n: number) => toHex(nodeSuite.signer(new Uint8Array(32).fill(n)).publicKey)
  const content = {
    version: 1,
    protocol: 'pbft',
    token: 't',
    nodes: [1, 2, 3, 4].map((n) => ({ name: `n${n}`, publicKey: key(n), clientPort: 2379 + n })),
    clients: [{ name: 'c1', publicKey: key(5) }],
  }
  const parse = (change: object) => parseClusterFile(JSON.stringify({ ...content, ...change }))
  const nodes = (change: object) => [{ ...content.nodes[0], ...change }, ...content.nodes.slice(1)]

  it('can contain endpoints, as written by dev or in full', () => {
    expect(parse({}).endpoints.get('n1')).toBe('127.0.0.1:2380')
    const named = parse({ nodes: nodes({ endpoint: 'db1:2379' }) })
    expect(named.endpoints.get('n1')).toBe('db1:2379')
  })

  it.each([
    [{ protocol: 'raft' }, 'protocol'],
    [{ version: 2 }, 'version'],
    [{ nodes: content.nodes.slice(1) }, 'at least 4 nodes'],
    [{ nodes: nodes({ publicKey: 'abc' }) }, 'nodes.0.publicKey: expected 64 hex digits'],
    [
      { nodes: nodes({ publicKey: '0'.repeat(64) }) },
      'key of n1: the public key is of small order',
    ],
    [
      { nodes: nodes({ publicKey: `02${'0'.repeat(62)}` }) },
      'key of n1: the public key is not a point',
    ],
    [{ nodes: nodes({ publicKey: key(2) }) }, 'n1 and n2 have the same key'],
    [{ nodes: nodes({ publicKey: key(5) }) }, 'n1 and c1 have the same key'],
    [{ nodes: nodes({ name: 'n2' }) }, 'n2 is listed twice'],
    [{ clients: [{ name: 'n1', publicKey: key(6) }] }, 'n1 is listed twice'],
  ])('is rejected with %o', (change, message) => {
    expect(() => parse(change)).toThrow(message)
  })

  it('is rejected if it is invalid', () => {
    expect(() => readClusterFile(at('nowhere.json'))).toThrow('cannot be read')
    writeFileSync(at('broken.json'), '{')
    expect(() => readClusterFile(at('broken.json'))).toThrow(`cluster file ${at('broken.json')}: `)
  })
})

describe('put and get with PBFT', () => {
  it('detect PBFT, sign requests, and are correct with a faulty node', async () => {
    const keyFile = at('put.key')
    await run(['keygen', keyFile])
    const cluster = await FakePbft.start({ clients: [readKeyFile(keyFile)] })
    try {
      cluster.node('n4').lie = 'wrong-result'
      const flags = ['--endpoints', cluster.endpoints.join(',')]
      const put = await run(['put', 'k', 'v', ...flags, '--signing-key', keyFile])
      expect(put).toMatchObject({ code: 0, stdout: 'OK\n' })
      expect(put.stderr).toBe(
        'trust on first use: using the keys that the nodes report; pin them with --cluster-file\n',
      )
      const file = at('fake-cluster.json')
      const nodes = cluster.nodes.map(({ name, signer, endpoint }) => ({
        name,
        publicKey: toHex(signer.publicKey),
        endpoint,
      }))
      const clients = [{ name: 'c', publicKey: toHex(readKeyFile(keyFile).publicKey) }]
      const content = { version: 1, protocol: 'pbft', token: 't', nodes, clients }
      writeFileSync(file, JSON.stringify(content))
      const status = await run(['status', '--cluster-file', file])
      for (const endpoint of cluster.endpoints) expect(status.stdout).toContain(endpoint)
      const other = await run(['get', 'k', '--cluster-file', file, '--signing-key', keyFile])
      // The name makes it another cluster, in which these replicas' signatures are invalid.
      expect(other.code).not.toBe(0)
      expect(other.stdout).toBe('')
      const stranger = await run(['put', 'k', 'w', ...flags])
      expect(stranger.code).toBe(6)
      expect(stranger.stderr).toContain("this client's key is not accepted")
      const get = await run(['get', 'k', ...flags, '--signing-key', keyFile])
      expect(get).toMatchObject({ code: 0, stdout: 'k\nv\n' })
    } finally {
      await cluster.close()
    }
  })

  it('name the required key before they send a request', async () => {
    const [listing, closed] = [at('listing'), at('closed')]
    await run(['pki', '--nodes', NODES, '--clients', 'alice,bob', '--dir', listing])
    const made = await run(['pki', '--nodes', NODES, '--dir', closed])
    expect(made.stdout).toContain('No client may send requests yet')
    const alice = join(listing, 'alice.key')
    const asks = (folder: string, ...flags: string[]) =>
      run(['get', 'k', '--cluster-file', join(folder, 'cluster.json'), ...flags])
    for (const [asked, message] of [
      [await asks(listing), 'expected the private key of alice, bob'],
      [await asks(listing, '--signing-key', join(listing, 'n1.key')), 'not among the clients in'],
      [await asks(closed), 'lists no clients'],
      [await asks(closed, '--signing-key', alice), 'not among the clients in'],
    ] as const) {
      expect(asked.code).toBe(2)
      expect(asked.stderr).toContain(message)
    }
    expect((await asks(listing, '--signing-key', alice, '--endpoints', '127.0.0.1:1')).code).toBe(3)
  })

  it('name the invalid file', async () => {
    const bad = await run(['get', 'k', '--cluster-file', at('nowhere.json')])
    expect(bad.code).toBe(2)
    expect(bad.stderr).toContain('--cluster-file: cluster file')
    const keyless = await run(['get', 'k', '--signing-key', at('nowhere.key')])
    expect(keyless.stderr).toContain('--signing-key: ')
    writeFileSync(at('raft.json'), '{"version":1,"protocol":"raft"}')
    const raft = await run(['status', '--cluster-file', at('raft.json')])
    expect(raft).toMatchObject({ code: 2, stdout: '' })
    expect(raft.stderr).toContain('belongs to a Raft cluster')
  })
})
