/** Keys and other files in the encodings in which editors and shells on Windows save them. */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { readAuthToken } from '../../../src/cli/serve/auth-token.js'
import { toServeConfig } from '../../../src/cli/serve/config.js'
import { gatherSettings } from '../../../src/cli/serve/written.js'
import { readClusterFile } from '../../../src/crypto/cluster-file.js'
import { readKeyFile } from '../../../src/crypto/key-file.js'
import { ROOT_PASSWORD_FILE, takeRootPassword } from '../../../src/node/directory/root-password.js'
import { readKeys } from '../../../src/node/protocols/key-files.js'
import { readCertificates, readPrivateKey } from '../../../src/rpc/tls/pem.js'
import { runHere as run } from './run.js'

const root = mkdtempSync(join(tmpdir(), 'quorate-saved-'))
const plain = (name: string) => join(root, 'plain', name)
const NODES = ['n1', 'n2', 'n3', 'n4']
const SECRET = `${'0123456789abcdef'.repeat(2)}\r\n`
const wide = (text: string) => Buffer.from(`\uFEFF${text}`, 'utf16le')
const marked = (text: string) => Buffer.from(`\uFEFF${text}`)

beforeAll(async () => {
  expect(await run(['pki', '--nodes', NODES.join(), '--dir', plain('')])).toMatchObject({ code: 0 })
})
afterAll(() => rmSync(root, { recursive: true }))

describe.each([
  ['UTF-8 with a mark', marked],
  ['UTF-16', wide],
  ['big-endian UTF-16', (text: string) => wide(text).swap16()],
])('in %s', (folder, encode) => {
  const saved = (name: string) => join(root, folder, name)
  beforeAll(() => {
    cpSync(plain(''), saved(''), { recursive: true })
    for (const name of readdirSync(saved('')))
      writeFileSync(saved(name), encode(readFileSync(plain(name), 'utf8')))
  })

  it.each<[string, (file: string) => unknown]>([
    ['cluster.json', readClusterFile],
    ['n1.key', (file) => readKeyFile(file).publicKey],
    ['n1.crt', (file) => readCertificates({ file }).map(String)],
    ['n1.tls.key', (file) => readPrivateKey({ file })],
  ])('%s has the same content', (name, read) => {
    expect(read(saved(name))).toEqual(read(plain(name)))
  })

  it('a replica passes the text of its cluster file on', () => {
    const { keys } = readKeys(
      { clusterFile: saved('cluster.json'), keyFile: saved('n1.key') },
      NODES,
    )
    expect(keys.clusterFileText).toBe(readFileSync(plain('cluster.json'), 'utf8'))
  })

  it('the key of tokens is the same', () => {
    const keyIn = (file: string) =>
      readAuthToken(`jwt,sign-method=EdDSA,priv-key=${file}`, '', [])?.signingKey?.export({
        format: 'jwk',
      })
    expect(keyIn(saved('n1.key'))).toEqual(keyIn(plain('n1.key')))
  })

  it("root's password is accepted", async () => {
    writeFileSync(saved(ROOT_PASSWORD_FILE), encode('größe\r\n'))
    expect(await takeRootPassword(saved(''), 'größe', SILENT)).toBe(true)
  })

  it('`pki` renews and adds certificates', async () => {
    for (const words of [['renew'], ['add', '--clients', 'bob']])
      expect(await run(['pki', ...words, '--dir', saved('')])).toMatchObject({ code: 0 })
  })
})

it.each([
  ['gzip', (bytes: Buffer) => bytes, 0],
  ['truncated gzip', (bytes: Buffer) => bytes.subarray(0, 20), 2],
])('`check` reads a history in UTF-16 and %s', async (_, change, code) => {
  const file = join(root, 'history.gz')
  writeFileSync(file, change(gzipSync(wide('{"type":"invoke","f":"read"}'))))
  expect(await run(['check', file])).toMatchObject({ code })
})

it.each([
  ['UTF-8', Buffer.from(SECRET), 0],
  ['UTF-8 with a mark', marked(SECRET), 0],
  ['bytes that could be UTF-16', Buffer.from(`4100${'9c41'.repeat(20)}`, 'hex'), 0],
  ['UTF-16', wide(SECRET), 2],
  ['UTF-16 without a mark', Buffer.from(SECRET, 'utf16le'), 2],
])(
  'secrets in %s stay what they were in 0.4.0, with a warning if that is not their text',
  (_, bytes, count) => {
    const file = join(root, 'secret')
    writeFileSync(file, bytes, { mode: 0o600 })
    const flags = { clusterSecretFile: file, authToken: `jwt,sign-method=HS256,priv-key=${file}` }
    const { node, warnings } = toServeConfig(gatherSettings(flags, () => 'cli'))
    expect(node.peerAuth.secret).toEqual(Buffer.from(bytes.toString().trim()))
    expect(node.users?.jwt?.signingKey?.export()).toEqual(bytes)
    expect(warnings.filter((one) => one.startsWith(`${file} is saved as UTF-16`))).toHaveLength(
      count,
    )
  },
)
