/** Settings that `bin/etcd` accepts because etcd does. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { parseDuration } from '../../../../src/cli/parse/duration.js'
import { toServeConfig } from '../../../../src/cli/serve/config.js'
import { resolveSettings } from '../../../../src/cli/serve/directory.js'
import { sourcesOf } from '../../../../src/cli/serve/written.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-etcd-values-'))
afterAll(() => rmSync(dir, { recursive: true }))

function read(lines: string, etcdDefaults = true) {
  const configFile = join(dir, 'etcd.yml')
  writeFileSync(configFile, `data-dir: ${join(dir, 'data')}\n${lines}`)
  const options = { configFile, etcdDefaults, insecure: true }
  const { written, warnings } = resolveSettings(sourcesOf(options, () => 'cli'))
  return { node: toServeConfig(written).node, warnings }
}

const URL = 'http://127.0.0.1:1'
const TWO = `initial-cluster: default=${URL},other=${URL}1`

it.each<[string, object]>([
  ['snapshot-count: 0', { limits: { snapshotEntries: 10_000 } }],
  ['snapshot-count: 20_000', { limits: { snapshotEntries: 20_000 } }],
  ['snapshot-count: 18446744073709551615', { limits: { snapshotEntries: 1e8 } }],
  ['quota-backend-bytes: 9223372036854775807', { limits: { quotaBytes: 2 ** 53 - 1 } }],
  ['bcrypt-cost: 99', { users: { bcryptCost: 10 } }],
  ['auth-token-ttl: 0', { users: { tokenTtlMs: 300_000 } }],
  ['auth-token-ttl: 999999999', { users: { tokenTtlMs: 1e10 } }],
  ['auth-token: simple,a=b', {}],
  ['self-signed-cert-validity: 200', {}],
  ['experimental-corrupt-check-time: 48h0m0s', { stateCheckMs: 86_400_000 }],
  ['watch-progress-notify-interval: 1000', { limits: { watchProgressMs: 100 } }],
  ['watch-progress-notify-interval: -1', { limits: { watchProgressMs: 600_000 } }],
  ['auto-compaction-retention: "87600"', { limits: { autoCompaction: null } }],
  [
    'auto-compaction-mode: revision\nauto-compaction-retention: 1s',
    { limits: { autoCompaction: { revisions: 1e9 } } },
  ],
  [`listen-client-urls: ${URL},${URL}`, { listenClients: [{ port: 1 }] }],
  ['listen-client-urls: http://0.0.0.0:7', { advertiseClients: ['localhost:7'] }],
  ['cipher-suites: [TLS_RSA_WITH_3DES_EDE_CBC_SHA, TLS_RSA_WITH_AES_128_CBC_SHA]', {}],
  ['client-transport-security: { key-file: unused }', {}],
  ['client-transport-security: { ca-file: "" }', {}],
  ['peer-transport-security: { peer-client-cert-auth: false }', {}],
  ['discovery-config: { token: "", client: { dial-timeout: 2000000000 } }', {}],
  [`initial-cluster: default=http://host:1\ninitial-advertise-peer-urls: ${URL}`, {}],
  ['log-rotation-config-json: unused', {}],
  ['shared: &shared { name: merged }\n<<: *shared', { name: 'merged' }],
])('bin/etcd warns of %j, which quorate serve refuses', (lines, node) => {
  expect(read(lines)).toMatchObject({ node, warnings: [expect.any(String)] })
  expect(() => read(lines, false)).toThrow()
})

it.each<[string, object]>([
  ['auto-compaction-retention: 1h0m0s', { limits: { autoCompaction: { ms: 3_600_000 } } }],
  ['auto-compaction-retention: 0s', { limits: { autoCompaction: null } }],
  ['auto-compaction-retention: "00"', { limits: { autoCompaction: null } }],
  ['corrupt-check-time: 0h0m0s', { stateCheckMs: 0 }],
  ['Name: upper', { name: 'upper' }],
  ['name: a\nname: b\n---\nname: c', { name: 'b' }],
  ['listen-peer-urls: http://localhost:0', { listenPeers: [{ port: 0 }] }],
  [`log-rotation-config-json: '{"maxage":-1,"maxsize":null}'`, {}],
])('bin/etcd reads %j', (lines, node) => {
  expect(read(lines)).toMatchObject({ node, warnings: [] })
})

it.each([
  'snapshot-count: many',
  'snapshot-count: -1',
  'cipher-suites: [TLS_RSA_WITH_RC4_128_SHA]',
  'listen-client-urls: https://127.0.0.1:1\ncert-file: without-key',
  'discovery-config: { token: t }',
  `listen-peer-urls: http://localhost:0\n${TWO}`,
  `${TWO}\ninitial-advertise-peer-urls: http://127.0.0.2:1`,
  'name: [',
])('bin/etcd refuses %j', (lines) => {
  expect(() => read(lines)).toThrow(expect.objectContaining({ exitCode: 2 }))
})

it('a member of an existing cluster does not count towards the majority of a new one', () => {
  expect(read(TWO).node.firstStart).toBe('majority')
  expect(read(`${TWO}\ninitial-cluster-state: existing`).node.firstStart).toBeUndefined()
})

it("all commands read Go's durations", () => {
  expect(['1m30s', '+.5s', '2000us'].map((one) => parseDuration(one))).toEqual([90_000, 500, 2])
})
