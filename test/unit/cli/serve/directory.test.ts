/** Which directory a node uses, and when it refuses to begin an empty store. */
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { toServeConfig } from '../../../../src/cli/serve/config.js'
import { resolveSettings } from '../../../../src/cli/serve/directory.js'
import { sourcesOf } from '../../../../src/cli/serve/written.js'
import { clusterIdOf } from '../../../../src/crypto/cluster-id.js'
import { interceptFiles } from '../../../support/file-calls.js'

const HOME = process.cwd()
let root = ''
beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-directory-')))
  process.chdir(root)
  write('etcd.yml', 'name: filed\ndata-dir: of-file')
})
afterEach(() => {
  process.chdir(HOME)
  rmSync(root, { recursive: true })
})

function write(file: string, text = ''): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, text)
}

function store(dir: string, nodeId = 'default', more = {}): void {
  const clusterId = clusterIdOf('quorate-cluster', [nodeId])
  const identity = { nodeId, clusterId, uid: dir, formed: true, starts: 1, ...more }
  write(`${dir}/node.json`, JSON.stringify(identity))
}

function chosen(options: Record<string, unknown>, environment: Record<string, string> = {}) {
  const { written, warnings } = resolveSettings(sourcesOf(options, () => 'cli', environment))
  const { node } = toServeConfig(written)
  return { ...node, as: `${node.name} in ${relative(root, node.dataDir)}`, said: warnings.join() }
}

const FILE = { configFile: 'etcd.yml' }
const ETCD = { ...FILE, etcdDefaults: true }
const UNIT = { ETCD_NAME: 'host', ETCD_DATA_DIR: 'of-unit' }

describe("a file beside etcd's variables", () => {
  it('counts in bin/etcd only', () => {
    expect(chosen(ETCD, UNIT).as).toBe('filed in of-file')
    expect(chosen(FILE, UNIT).as).toBe('host in of-unit')
  })

  it('gives warnings if they disagree, without secrets', () => {
    expect(chosen(ETCD, UNIT).said).toMatch(/ETCD_DATA_DIR \(of-unit\).*of-file/)
    expect(chosen(ETCD, { ETCD_NAME: 'filed' }).said).toBe('')
    expect(chosen(ETCD, { ETCD_CORS: '*' }).said).toContain('ETCD_CORS')
    const { said } = chosen({ discoveryPassword: 'x1' }, { QUORATE_DISCOVERY_PASSWORD: 'x2' })
    expect(said).toMatch(/^QUORATE_DISCOVERY_PASSWORD\D+$/)
  })

  it.each(['of-unit', 'of-file'])('leaves a node of 0.3.0 its name and directory %s', (dir) => {
    store(dir, 'host')
    const { as, said } = chosen(ETCD, { ...UNIT, ETCD_DATA_DIR: dir })
    expect([as, said]).toEqual([`host in ${dir}`, expect.stringContaining('etcd.yml: name')])
  })

  it('leaves it its cluster, but not other settings', () => {
    write('etcd.yml', 'initial-cluster-token: a\nelection-timeout: 700')
    store('default.quorate', 'default', { clusterId: clusterIdOf('b', ['default']) })
    const node = chosen(ETCD, { ETCD_INITIAL_CLUSTER_TOKEN: 'b', ETCD_ELECTION_TIMEOUT: '900' })
    expect([node.clusterToken, node.timing.electionTimeoutMs]).toEqual(['b', 700])
  })

  it("finds etcd's defaults for what the file leaves out", () => {
    write('etcd.yml', 'log-level: info')
    write('default.etcd/member/snap/db')
    expect(() => chosen(ETCD, UNIT)).toThrow('default.etcd')
    store('default.etcd')
    expect(chosen(ETCD, UNIT).as).toBe('default in default.etcd')
  })

  it('takes the one of two stores that is in use, and does not guess', () => {
    store('of-unit', 'host', { starts: 2 })
    store('of-file', 'filed', { restoredFrom: 'digest' })
    expect(chosen(ETCD, UNIT).as).toBe('host in of-unit')
    store('of-file', 'host', { uid: 'of-unit' })
    expect(chosen(ETCD, UNIT).as).toBe('host in of-unit')
    store('of-file', 'filed')
    expect(() => chosen(ETCD, UNIT)).toThrow('both')
  })
})

describe.each(['Dockerfile', 'quorate.service'])('the directory of deploy/%s', (file) => {
  const [, name = ''] = /(\w+_DIR)=/.exec(readFileSync(join(HOME, 'deploy', file), 'utf8')) ?? []
  const packaged = { [name]: 'packaged' }

  it('counts only if the user names none', () => {
    expect(chosen({}, packaged)).toMatchObject({ as: 'default in packaged', said: '' })
    expect(chosen({}, { ...packaged, ...UNIT })).toMatchObject({ as: 'host in of-unit', said: '' })
    expect(chosen(FILE, packaged).as).toBe('filed in of-file')
  })

  it('is kept with a warning while it alone has data', () => {
    const said = expect.stringContaining('packaged')
    store('packaged', 'host')
    expect(chosen({}, { ...packaged, ...UNIT })).toMatchObject({ as: 'host in packaged', said })
    store('of-unit', 'host')
    expect(chosen({}, { ...packaged, ...UNIT })).toMatchObject({ as: 'host in of-unit', said })
  })
})

describe('an empty store', () => {
  const NEW = { dataDir: 'new' }
  const initialCluster = 'a=http://127.0.0.1:1,b=http://127.0.0.1:2'

  it.each<[string, Record<string, unknown>, Record<string, string>]>([
    ['of-file', FILE, UNIT],
    ['of-file', { ...ETCD, ...NEW }, {}],
    ['of-unit', {}, { ...UNIT, QUORATE_DATA_DIR: 'new' }],
    ['hidden', NEW, { QUORATE_DATA_DIR: 'hidden' }],
    ['packaged', NEW, { QUORATE_DEFAULT_DATA_DIR: 'packaged' }],
    ['default.quorate', { name: 'renamed' }, {}],
    ['default.etcd', {}, {}],
    ['default.etcd', { etcdDefaults: true }, { QUORATE_DEFAULT_DATA_DIR: 'new' }],
    ['new/default', NEW, {}],
    ['volume', { dataDir: 'volume/new' }, {}],
  ])('is refused beside data in %s: %j, %j', (dir, options, environment) => {
    const start = () => chosen(options, environment)
    mkdirSync(dir, { recursive: true })
    expect(start).not.toThrow()
    write(`${dir}/member/snap/db`)
    expect(start).toThrow(`but ${join(root, dir)} `)
    rmSync(dir, { recursive: true })
    store(dir)
    expect(start).toThrow(expect.objectContaining({ exitCode: 7 }))
  })

  it("is refused beside etcd's log, until that is taken over", () => {
    write('log/0000000000000000-0000000000000000.wal')
    expect(() => chosen({ ...NEW, walDir: 'log' })).toThrow('--wal-dir')
    store('new')
    expect(chosen({ ...NEW, walDir: 'log' }).said).toBe('')
  })

  it('is refused after an interrupted restore', () => {
    write('new/restoring/snap/part')
    expect(() => chosen(NEW)).toThrow('run it again')
  })

  it('does not follow from a first start that never formed a cluster', () => {
    store('default.quorate', 'default', { formed: false })
    store('default.etcd')
    expect(() => chosen({})).toThrow('default.etcd')
    expect(chosen({ etcdDefaults: true }).as).toBe('default in default.etcd')
  })

  it('may begin beside another member, in a named directory, and to join', () => {
    store('a.quorate', 'a')
    expect(chosen({ name: 'b', initialCluster }).said).toBe('')
    expect(chosen({ name: 'c', dataDir: 'c.quorate' }).said).toBe('')
    store('old.quorate', 'b')
    expect(chosen({ name: 'b', initialCluster, initialClusterState: 'existing' }).joins).toBe(true)
  })
})

it('a variable with false leaves its switch off', () => {
  const environment = { QUORATE_FORCE_NEW_CLUSTER: 'false' }
  const { written } = resolveSettings(
    sourcesOf({ forceNewCluster: true }, () => 'env', environment),
  )
  expect(toServeConfig(written).node.forcesNewCluster).toBeUndefined()
})

it('bin/etcd with --data-dir needs no access to its working directory', async () => {
  mkdirSync('home')
  process.chdir('home')
  const deny = () => {
    throw Object.assign(new Error('EACCES'), { code: 'EACCES' })
  }
  const options = { etcdDefaults: true, dataDir: join(root, 'data') }
  const { as } = await interceptFiles(join(root, 'home'), deny, () => chosen(options))
  expect(as).toBe('default in data')
})
