/** `serve` as a replacement for etcd: its flags, environment, files and version. */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { CliError } from '../../../../src/cli/errors.js'
import { toServeConfig } from '../../../../src/cli/serve/config.js'
import { envNameOf } from '../../../../src/cli/serve/flags.js'
import { gatherSettings } from '../../../../src/cli/serve/written.js'
import { freePorts } from '../../../support/ports.js'

const ETCD = resolve(import.meta.dirname, '../../../../bin/etcd')
const dir = mkdtempSync(join(tmpdir(), 'quorate-etcd-flags-'))
afterAll(() => rmSync(dir, { recursive: true, force: true }))

function config(
  options: Record<string, unknown>,
  environment: Record<string, string> = {},
  source = 'cli',
) {
  return toServeConfig(
    gatherSettings({ dataDir: join(dir, 'data'), ...options }, () => source, environment),
  )
}

function refusal(options: Record<string, unknown>, environment: Record<string, string> = {}) {
  try {
    config(options, environment)
  } catch (error) {
    return error instanceof CliError ? `${error.exitCode} ${error.message}` : String(error)
  }
  return 'none'
}

describe('flags of etcd without an effect in Quorate', () => {
  it.each([
    [{ maxTxnOps: '256' }, '--max-txn-ops has no effect: the limit is fixed: 128 operations'],
    [{ preVote: true }, '--pre-vote has no effect: pre-vote is always on'],
    [
      { experimentalMemoryMlock: 'true' },
      '--experimental-memory-mlock has no effect: memory is not locked',
    ],
  ])('%j: a warning', (options, warning) => {
    expect(config(options).warnings).toContain(warning)
  })

  it('flags for safety are rejected unless they are off', () => {
    expect(refusal({ discovery: 'http://d' })).toMatch(/^2 --discovery/)
    expect(config({ clientCertAuth: 'false', proxy: 'off' }).warnings).toEqual([])
  })
})

describe.each([
  ['front-door-key-file', 'frontDoorKeyFile', 'renamed to --client-signing-key-file'],
  ['key-file', 'keyFile', "it needs --cert-file; for PBFT's signing key, use --signing-key-file"],
])('%s as a signing key is rejected', (name, option, advice) => {
  const pbft = { protocol: 'pbft', signingKeyFile: 'n1.key', clientSigningKeyFile: 'c.key' }

  it('as a flag', () => {
    expect(refusal({ ...pbft, [option]: 'a.key' })).toBe(`2 --${name}: ${advice}`)
  })

  it.each(['QUORATE', 'ETCD'])('as a variable of %s', (prefix) => {
    const variable = envNameOf(name, prefix)
    expect(refusal(pbft, { [variable]: 'a.key' })).toBe(`2 ${variable}: ${advice}`)
  })

  it('in a config file', () => {
    const configFile = join(dir, 'former.yaml')
    writeFileSync(configFile, `${name}: a.key`)
    expect(refusal({ ...pbft, configFile })).toBe(`2 ${configFile}: ${name}: ${advice}`)
  })
})

describe('the progress interval of watches', () => {
  const ms = (options: Record<string, unknown>) => config(options).node.limits.watchProgressMs

  it("can be set, also by etcd's older name", () => {
    expect(ms({})).toBe(600_000)
    expect(ms({ watchProgressNotifyInterval: '0s' })).toBe(600_000)
    expect(ms({ experimentalWatchProgressNotifyInterval: '5s' })).toBe(5_000)
    const both = {
      experimentalWatchProgressNotifyInterval: '5s',
      watchProgressNotifyInterval: '7s',
    }
    expect(ms(both)).toBe(7_000)
    expect(config(both).warnings).toEqual([])
  })

  it('must be a valid time', () => {
    for (const wrong of ['5', 'often', '10ms', '25h'])
      expect(refusal({ experimentalWatchProgressNotifyInterval: wrong })).toMatch(
        /^2 --experimental-watch-progress-notify-interval: expected a duration/,
      )
  })
})

describe("etcd's environment", () => {
  it('is used if no flag and no own variable is set', () => {
    const environment = { ETCD_NAME: 'e1', ETCD_SNAPSHOT_COUNT: '77' }
    const alone = config({}, environment).node
    expect(alone).toMatchObject({ name: 'e1', limits: { snapshotEntries: 77 } })
    expect(config({ name: 'q1' }, environment).node.name).toBe('q1')
  })

  it('an invalid value is reported with its variable', () => {
    expect(refusal({}, { ETCD_ELECTION_TIMEOUT: 'soon' })).toMatch(/^2 ETCD_ELECTION_TIMEOUT: /)
    expect(refusal({}, { ETCD_TRUSTED_CA_FILE: '/ca' })).toMatch(/^2 ETCD_TRUSTED_CA_FILE: /)
  })
})

describe("etcd's file", () => {
  it("has etcd's names, including groups without values", () => {
    const file = join(dir, 'etcd.yaml')
    const lines = [
      'name: e2',
      'wal-dir:',
      'election-timeout: 900',
      'log-level: debug',
      'max-wals: 5',
      'client-transport-security:',
      '  cert-file:',
      '  auto-tls: false',
    ]
    writeFileSync(file, lines.join('\n'))
    const { node, warnings } = config({ configFile: file })
    expect(node).toMatchObject({ name: 'e2', timing: { electionTimeoutMs: 900 } })
    expect(warnings).toEqual([
      `${file}: max-wals has no effect: old segments of the log are deleted automatically`,
    ])
    const tls = [
      'listen-client-urls: https://127.0.0.1:1',
      'client-transport-security: { cert-file: /c.pem, key-file: /c.key, client-cert-auth: true }',
      'listen-peer-urls: https://127.0.0.1:2',
      'peer-transport-security:',
      '  { cert-file: /p.pem, key-file: /p.key, trusted-ca-file: /ca.pem, allowed-cn: [a, b] }',
    ]
    writeFileSync(file, tls.join('\n'))
    const secure = config({ configFile: file })
    expect(secure.warnings).toEqual([])
    expect(secure.node).toMatchObject({
      listenClients: [{ host: '127.0.0.1', port: 1, secure: true }],
      tls: { certFile: '/c.pem', keyFile: '/c.key', clientAuth: true },
      peerTls: { certFile: '/p.pem', trustedCaFile: '/ca.pem', allowedNames: ['a', 'b'] },
    })
  })
})

describe("etcd's file, as its release 3.6 reads it", () => {
  const AES = 'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256'
  const CHACHA = 'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256'
  const fromFile = (lines: readonly string[]) => {
    const file = join(dir, 'lists.yaml')
    writeFileSync(file, lines.join('\n'))
    return config({ configFile: file })
  }
  const TLS = [
    'listen-client-urls: https://127.0.0.1:1',
    'client-transport-security: { cert-file: /c.pem, key-file: /c.key }',
  ]

  it('has lists where a flag has commas', () => {
    const listed = fromFile([...TLS, `cipher-suites: [${AES}, ${CHACHA}]`])
    const text = fromFile([...TLS, `cipher-suites: '${AES},${CHACHA}'`])
    expect(listed.node.tls?.rules).toEqual(text.node.tls?.rules)
    expect(listed.node.tls?.rules).toMatchObject({
      ciphers: expect.stringMatching(/:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305$/),
    })
    expect(fromFile([...TLS, 'cipher-suites: []']).warnings).toEqual([])
    expect(() => fromFile([...TLS, 'cipher-suites: [A]'])).toThrow('cipher-suites: expected names')
    const urls = fromFile(['listen-client-urls:', '- http://127.0.0.1:1', '- http://127.0.0.1:3'])
    expect(urls.node.listenClients).toHaveLength(2)
  })

  it('has groups, which have no effect or are refused if they are not empty', () => {
    expect(fromFile(['socket-options: { reuse-port: false }', 'log-outputs: []']).warnings).toEqual(
      [],
    )
    const { warnings } = fromFile([
      'socket-options: { reuse-port: true }',
      'log-outputs: [default]',
    ])
    expect(warnings).toHaveLength(1)
    expect(() => fromFile(['discovery-config: { endpoints: [a], token: t }'])).toThrow('discovery')
  })

  it('has durations in nanoseconds', () => {
    const lines = ['corrupt-check-time: 60000000000', 'watch-progress-notify-interval: 5000000000']
    const { node } = fromFile(lines)
    expect(node).toMatchObject({ stateCheckMs: 60_000, limits: { watchProgressMs: 5_000 } })
    expect(() => fromFile(['corrupt-check-time: 5'])).toThrow('expected a duration of at least 1s')
  })
})

describe('bin/etcd', () => {
  it('prints a version that scripts can parse', () => {
    const { stdout, status } = spawnSync(process.execPath, [ETCD, '--version'], {
      encoding: 'utf8',
    })
    expect(status).toBe(0)
    expect(stdout).toMatch(
      /^etcd Version: 3\.6\.0\nGit SHA: .+\nGo Version: .+\nGo OS\/Arch: .+\n$/,
    )
  })

  it('prints the lines that test harnesses wait for, and serves', { tags: 'slow' }, async () => {
    const [client, peer] = await freePorts(2)
    const url = `http://127.0.0.1:${client}`
    const own = ['--name', 's1', '--data-dir', join(dir, 's1'), '--initial-cluster-state', 'new']
    const clients = ['--listen-client-urls', url, '--advertise-client-urls', url]
    const at = `http://127.0.0.1:${peer}`
    const peers = ['--listen-peer-urls', at, '--initial-advertise-peer-urls', at]
    const args = [...own, ...clients, ...peers, '--initial-cluster', `s1=${at}`]
    const etcd = spawn(process.execPath, [ETCD, ...args], { stdio: ['ignore', 'ignore', 'pipe'] })
    try {
      let text = ''
      for await (const chunk of etcd.stderr) {
        text += chunk
        if (text.includes('ready to serve client requests')) break
      }
      expect(text).toMatch(/published local member to cluster/)
      expect(text).toMatch(/enabled capabilities for version 3\.6/)
      const health = await fetch(`${url}/health`)
      expect(await health.json()).toMatchObject({ health: 'true' })
    } finally {
      etcd.kill('SIGKILL')
      await once(etcd, 'exit')
    }
  })

  it("accepts Go's single dash, and exits with 2 for unknown flags", { tags: 'slow' }, () => {
    const known = spawnSync(process.execPath, [ETCD, '-election-timeout=5', '-name', 'x'], {
      encoding: 'utf8',
    })
    expect(known.status).toBe(2)
    expect(known.stderr).toMatch(/--election-timeout: expected/)
    const unknown = spawnSync(process.execPath, [ETCD, '--nmae', 'x'], { encoding: 'utf8' })
    expect(unknown.status).toBe(2)
    expect(unknown.stderr).toMatch(/--nmae/)
  })

  it.each(['gateway', 'grpc-proxy'])("refers to etcd's own %s", (proxy) => {
    const { status, stderr } = spawnSync(process.execPath, [ETCD, proxy, 'start', '--cert', 'x'], {
      encoding: 'utf8',
    })
    expect([status, stderr]).toEqual([
      2,
      expect.stringMatching(`'${proxy}' is not part of Quorate`),
    ])
  })
})
