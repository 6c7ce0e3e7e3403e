import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { toServeConfig } from '../../../../src/cli/serve/config.js'
import { gatherSettings } from '../../../../src/cli/serve/written.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-config-'))
afterAll(() => rmSync(dir, { recursive: true }))

const fromFlags = (options: Record<string, unknown>) =>
  toServeConfig(gatherSettings(options, () => 'cli'))

function fromFile(yaml: string, options: Record<string, unknown> = {}) {
  const file = join(dir, 'q.yaml')
  writeFileSync(file, yaml)
  return toServeConfig(gatherSettings({ ...options, configFile: file }, () => 'cli'))
}

const THREE = 'n1=http://127.0.0.1:1,n2=http://127.0.0.1:2,n3=http://127.0.0.1:3'

describe('the configuration of a node', () => {
  it("has etcd's defaults", () => {
    const { node, warnings } = fromFlags({})
    expect(node).toMatchObject({
      name: 'default',
      protocol: 'raft',
      dataDir: join(process.cwd(), 'default.quorate'),
      listenClients: [{ host: '127.0.0.1', port: 2379 }],
      listenPeers: [{ host: '127.0.0.1', port: 2380 }],
      listenMetrics: [],
      advertiseClients: [],
      initialCluster: [{ name: 'default', address: { host: '127.0.0.1', port: 2380 } }],
      enableFaultInjection: false,
      http: { hosts: [], origins: [] },
      timing: { electionTimeoutMs: 1_000, heartbeatMs: 100, tickMs: 20 },
    })
    expect(warnings).toEqual([])
  })

  it.each([
    [{ initialCluster: 'default=http://127.0.0.1:2390' }, /:2380, .*:2390: set --listen-peer-urls/],
    [{ initialAdvertisePeerUrls: 'http://10.0.0.1:2380' }, /10\.0\.0\.1:2380: set --listen-peer/],
    [{ advertiseClientUrls: 'http://127.0.0.1:2389' }, /:2379, .*:2389: set --listen-client-urls/],
    [{ initialCluster: 'default=http://localhost:2380' }, /^$/],
    [{ initialCluster: 'default=http://proxy:1', listenPeerUrls: 'http://127.0.0.1:2380' }, /^$/],
  ])('warns if it listens on a default address, and advertises another: %j', (flags, warning) => {
    expect(fromFlags(flags).warnings.join()).toMatch(warning)
  })

  it('reports the opened port if the client port is 0', () => {
    const urls = 'http://0.0.0.0:0'
    const { node } = fromFlags({
      insecure: true,
      listenClientUrls: urls,
      advertiseClientUrls: urls,
    })
    expect(node.advertiseClients).toEqual([])
  })

  it('is read from flags, and from a file with numbers and booleans', () => {
    const { node } = fromFile(
      `name: n2\ninitial-cluster: ${THREE}\nelection-timeout: 400\nheartbeat-interval: "40"\nenable-fault-injection: true\nlisten-client-urls: http://127.0.0.1:0\nsnapshot-count: 100\n`,
    )
    expect(node.name).toBe('n2')
    expect(node.initialCluster.map((one) => one.name)).toEqual(['n1', 'n2', 'n3'])
    expect(node.timing).toMatchObject({ electionTimeoutMs: 400, heartbeatMs: 40 })
    expect(node.enableFaultInjection).toBe(true)
    expect(node.listenClients).toEqual([{ host: '127.0.0.1', port: 0 }])
    expect(node.limits.snapshotEntries).toBe(100)
    expect(node.limits.keepEntries).toBeLessThanOrEqual(100)
  })

  it.each([
    [{}, 0, null],
    [{ quotaBackendBytes: '0', autoCompactionRetention: '0' }, 0, null],
    [{ quotaBackendBytes: '-1' }, null, null],
    [{ quotaBackendBytes: '8000' }, 8_000, null],
    [{ autoCompactionRetention: '30m' }, 0, { mode: 'periodic', ms: 1_800_000 }],
    [{ autoCompactionRetention: '72' }, 0, { mode: 'periodic', ms: 259_200_000 }],
    [
      { autoCompactionMode: 'revision', autoCompactionRetention: '1000' },
      0,
      { mode: 'revision', revisions: 1_000 },
    ],
  ])(
    'accepts limits for the size and the history of the store: %j',
    (options, quota, retention) => {
      const { limits } = fromFlags(options).node
      expect([limits.quotaBytes, limits.autoCompaction]).toEqual([quota, retention])
    },
  )

  it.each([
    [{ quotaBackendBytes: '2G' }, '--quota-backend-bytes: expected a number of bytes, got "2G"'],
    [{ autoCompactionMode: 'hourly' }, '--auto-compaction-mode: expected periodic or revision'],
    [{ autoCompactionRetention: 'long' }, '--auto-compaction-retention: expected a time'],
    [
      { autoCompactionMode: 'revision', autoCompactionRetention: '5m' },
      '--auto-compaction-retention: expected a number of revisions, got "5m"',
    ],
  ])('rejects invalid limits of the store: %j', (options, message) => {
    expect(() => fromFlags(options)).toThrow(message)
  })

  it('accepts a quota for a PBFT replica without a client key', () => {
    const options = {
      name: 'n1',
      protocol: 'pbft',
      initialCluster: `${THREE},n4=http://127.0.0.1:4`,
      listenPeerUrls: 'http://127.0.0.1:1',
      clusterFile: 'cluster.json',
      signingKeyFile: 'n1.key',
      quotaBackendBytes: '1000000',
    }
    const keys = () => ({ keys: {} as never, token: 't' })
    const warningsOf = (more: object) =>
      toServeConfig(
        gatherSettings({ ...options, ...more }, () => 'cli'),
        keys,
      ).warnings
    expect(warningsOf({})).toEqual([])
    expect(warningsOf({ clientSigningKeyFile: 'n1-client.key' })).toEqual([])
  })

  it('accepts several URLs, and Unix sockets', () => {
    const { node, warnings } = fromFlags({
      name: 'a host.example',
      listenClientUrls: 'http://127.0.0.1:1,unix://s1 , http://[::1]:1',
      listenClientHttpUrls: 'http://127.0.0.1:7',
      listenPeerUrls: 'http://127.0.0.1:2,http://127.0.0.1:3',
      listenMetricsUrls: 'http://127.0.0.1:4',
      advertiseClientUrls: 'https://db.example:443,http://127.0.0.1:1',
      initialCluster: 'a host.example=http://127.0.0.1:2,a host.example=http://127.0.0.1:3',
    })
    expect(node).toMatchObject({
      name: 'a host.example',
      listenClients: [
        { host: '127.0.0.1', port: 1 },
        { path: 's1' },
        { host: '::1', port: 1 },
        { host: '127.0.0.1', port: 7 },
      ],
      listenPeers: [{ port: 2 }, { port: 3 }],
      listenMetrics: [{ port: 4 }],
      advertiseClients: ['https://db.example:443', '127.0.0.1:1'],
      initialCluster: [{ name: 'a host.example', address: { port: 2 }, others: [{ port: 3 }] }],
    })
    expect(warnings).toEqual([])
  })

  it('treats an empty value as not set, and accepts booleans as written in Go and YAML', () => {
    const { node } = fromFile(
      `\uFEFFname:\ndata-dir:\ncors: ''\ninitial-cluster:\ndiscovery:\ndiscovery-fallback: 'proxy'\nforce-new-cluster: no\nenable-fault-injection: yes\n`,
      { name: '', electionTimeout: ' ' },
    )
    expect(node).toMatchObject({ name: 'default', enableFaultInjection: true })
    expect(node.timing.electionTimeoutMs).toBe(1_000)
  })

  it('warns who can reach an open port', () => {
    const open = { listenClientUrls: 'http://0.0.0.0:1', advertiseClientUrls: 'http://db:1' }
    expect(fromFlags({ ...open, insecure: true }).warnings.join()).toContain('connect to 0.0.0.0:1')
  })

  it('prefers flags to the file', () => {
    expect(fromFile('name: from-file\n', { name: 'from-flag' }).node.name).toBe('from-flag')
  })

  it('warns about an even number of members and a short election timeout', () => {
    const cluster = 'default=http://127.0.0.1:2380,b=http://127.0.0.1:2'
    expect(fromFlags({ initialCluster: cluster }).warnings.join()).toContain('odd')
    expect(fromFlags({ electionTimeout: '200' }).warnings.join()).toContain('needless elections')
  })

  it.each([
    [{ name: 'n=1' }, '--name: expected 1 to 253 letters', 'got "n=1"'],
    [{ electionTimeout: '100' }, '--election-timeout: expected more than the heartbeat', 'got 100'],
    [{ electionTimeout: 'abc' }, '--election-timeout: expected a whole number of ms', '"abc"'],
    [{ heartbeatInterval: '0' }, '--heartbeat-interval: expected a whole number', 'got "0"'],
    [
      { listenClientUrls: 'http://0.0.0.0:1' },
      '--listen-client-urls: everybody who can connect to 0.0.0.0',
      '--insecure',
    ],
    [
      { listenPeerUrls: 'http://10.0.0.1:1' },
      '--listen-peer-urls: everybody who can connect to 10.0.0.1',
      '--insecure',
    ],
    [
      { listenClientUrls: 'http://0.0.0.0:1', insecure: true },
      'clients cannot connect to 0.0.0.0',
      '--advertise-client-urls http://host:1',
    ],
    [{ listenPeerUrls: 'http://127.0.0.1:2379' }, 'expected a port of its own', '2379'],
    [{ initialCluster: THREE }, "expected this node's name default among n1, n2, n3", '--name'],
    [
      { name: 'n1', initialCluster: THREE, initialAdvertisePeerUrls: 'http://127.0.0.1:9' },
      'expected 127.0.0.1:1 as in --initial-cluster',
      'got 127.0.0.1:9',
    ],
    [{ protocol: 'pbft' }, '--initial-cluster: expected at least 4 nodes', 'got 1'],
    [{ protocol: 'rft' }, 'got "rft"', 'did you mean raft?'],
    [{ initialClusterState: 'existing' }, 'there is no data in', 'has no other member'],
    [{ dataDir: import.meta.filename }, '--data-dir: expected a folder', 'got the file'],
    [{ recorderBytes: '16' }, '--recorder-bytes: expected 0, or a number of bytes from', 'got 16'],
    [{ snapshotCount: '1.5' }, '--snapshot-count: expected a whole number of entries', '"1.5"'],
  ])('rejects %j, with the place, the expected and the actual value', (options, ...words) => {
    for (const word of words) expect(() => fromFlags(options)).toThrow(word)
    expect(() => fromFlags(options)).toThrow(expect.objectContaining({ exitCode: 2 }))
  })

  it.each([
    ['election-timout: 5\n', 'election-timout', 'did you mean election-timeout?'],
    ['name: [1]\n', 'q.yaml: name', 'got [1]'],
    ['snapshot-count: [5]\n', 'snapshot-count: expected a whole number', 'got [5]'],
    ['quota-backend-bytes: [5]\n', 'quota-backend-bytes: expected a number', 'got [5]'],
    ['corrupt-check-time: [5m]\n', 'corrupt-check-time: expected a duration'],
    [
      'watch-progress-notify-interval: [0]\n',
      'watch-progress-notify-interval: expected a duration',
    ],
    ['enable-fault-injection: 3\n', 'enable-fault-injection: expected true or false', 'got 3'],
    ['- a\n', 'expected lines of "name: value"', 'q.yaml'],
    ['name: "x\n', 'q.yaml cannot be read', '--config-file'],
    ['protocol: rft\n', 'q.yaml: protocol', 'did you mean raft?'],
  ])('rejects the file %j', (yaml, ...words) => {
    for (const word of words) expect(() => fromFile(yaml)).toThrow(word)
  })

  it('takes a second URL with its own name for that of the member that it replaces', () => {
    const initialCluster = 'n1=http://127.0.0.1:3,n1=http://127.0.0.1:1'
    const config = fromFlags({ name: 'n1', initialCluster, initialClusterState: 'existing' })
    expect(config).toMatchObject({ node: { joins: true } })
  })

  it('rejects a missing file', () => {
    expect(() => gatherSettings({ configFile: join(dir, 'nope') }, () => 'cli')).toThrow(
      'there is no file',
    )
  })

  it('names an invalid environment variable', () => {
    expect(() => toServeConfig(gatherSettings({ name: 'a/b' }, () => 'env'))).toThrow(
      'QUORATE_NAME',
    )
  })
})

describe('a port that other machines can reach', () => {
  const CLIENT = { certFile: 'c', keyFile: 'k', trustedCaFile: 'ca' }
  const PEER = { peerCertFile: 'c', peerKeyFile: 'k', peerTrustedCaFile: 'ca' }
  const open = {
    listenClientUrls: 'https://10.0.0.1:2379',
    listenPeerUrls: 'https://10.0.0.1:2380',
  }

  it('is opened if clients have to authenticate themselves', () => {
    const { warnings } = fromFlags({ ...open, ...CLIENT, ...PEER })
    expect(warnings).toEqual([])
  })

  it.each([
    [{ ...CLIENT, ...PEER, listenClientUrls: 'http://10.0.0.1:1' }, '; add https://'],
    [
      { ...PEER, certFile: 'c', keyFile: 'k' },
      '; add --trusted-ca-file or --initial-root-password-file, or',
    ],
    [
      { ...CLIENT, peerCertFile: 'c', peerKeyFile: 'k' },
      'add --peer-trusted-ca-file, or add --cluster-secret-file',
    ],
    [{ ...CLIENT, certFile: undefined, keyFile: undefined }, 'without --cert-file'],
    [{ ...CLIENT, ...PEER, keyFile: undefined }, '--key-file is missing'],
  ])('is rejected with %j, and the error names what is missing', (flags, message) => {
    expect(() => fromFlags({ ...open, ...flags })).toThrow(message)
  })

  it('is open to everyone with --insecure, and a warning is logged', () => {
    const { warnings } = fromFlags({
      listenClientUrls: 'http://10.0.0.1:2379',
      listenPeerUrls: 'http://10.0.0.1:2380',
      insecure: true,
    })
    expect(warnings).toEqual([
      '--listen-client-urls: everybody who can connect to 10.0.0.1:2379 reads and writes everything',
      '--listen-peer-urls: everybody who can connect to 10.0.0.1:2380 can impersonate a member',
    ])
  })
})

describe('TLS', () => {
  const PAIR = { listenClientUrls: 'https://127.0.0.1:1', certFile: 'c', keyFile: 'k' }

  it("accepts Go's names for cipher suites and versions", () => {
    const cipherSuites = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'
    const { node } = fromFlags({ ...PAIR, cipherSuites, tlsMinVersion: 'TLS1.2' })
    expect(node.tls?.rules).toMatchObject({
      minVersion: 'TLSv1.2',
      ciphers: expect.stringMatching(/^TLS_AES.*:ECDHE-RSA-AES128-GCM-SHA256$/),
    })
    expect(() => fromFlags({ ...PAIR, cipherSuites, tlsMinVersion: 'TLS1.3' })).toThrow('1.3')
    expect(() => fromFlags({ ...PAIR, cipherSuites: 'RC4' })).toThrow('expected names among')
    expect(() => fromFlags({ ...PAIR, tlsMinVersion: 'TLS1.1' })).toThrow('expected TLS1.2')
  })

  it('can share a port with plaintext', () => {
    const listenClientUrls = 'http://127.0.0.1:1,https://127.0.0.1:1'
    expect(fromFlags({ ...PAIR, listenClientUrls }).node.listenClients).toHaveLength(2)
    expect(() =>
      fromFlags({ ...PAIR, listenClientUrls: `${listenClientUrls},http://127.0.0.1:1` }),
    ).toThrow('a port of its own')
  })
})
