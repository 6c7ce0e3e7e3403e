import { expect, test, vi } from 'vitest'
import { writeOut } from '../../../src/cli/format/etcd/write-out.js'
import { buildProgram } from '../../../src/cli/program/program.js'
import { takeEtcdctlVariables } from '../../../src/cli/variables.js'

/** etcdctl 3.6 has these flags for all commands. */
const GLOBAL = [
  ...['cacert', 'cert', 'key', 'insecure-skip-tls-verify', 'insecure-transport'],
  ...['endpoints', 'dial-timeout', 'command-timeout', 'user', 'password', 'write-out', 'hex'],
]

test("etcdctl's variable of each flag sets the flag of `get`", () => {
  const environment = Object.fromEntries(
    GLOBAL.map((flag) => [`ETCDCTL_${flag.toUpperCase().replaceAll('-', '_')}`, '1']),
  )
  expect(takeEtcdctlVariables(environment)).toEqual([])
  const get = buildProgram(() => {}).commands.find((one) => one.name() === 'get')
  const read = GLOBAL.map((flag) => get?.options.find(({ long }) => long === `--${flag}`)?.envVar)
  expect(read.map((name) => environment[name ?? ''])).toEqual(GLOBAL.map(() => '1'))
})

test('a command without the format of the variable prints as without it', () => {
  const printers = { simple: vi.fn(), json: () => null }
  expect(() => writeOut({ writeOut: 'table' }, printers)).toThrow('-w table: not supported')
  vi.stubEnv('QUORATE_WRITE_OUT', 'table')
  writeOut({ writeOut: 'table' }, printers)
  vi.unstubAllEnvs()
  expect(printers.simple).toHaveBeenCalledOnce()
})

test("Quorate's variables take precedence, and a user has its own password", () => {
  const environment = { QUORATE_USER: 'ann:a', ETCDCTL_USER: 'root', ETCDCTL_PASSWORD: 'r' }
  takeEtcdctlVariables(environment)
  expect(environment).toEqual({ ...environment, QUORATE_USER: 'ann:a' })
  expect(environment).not.toHaveProperty('QUORATE_PASSWORD')
})

test('names what to use instead of a variable that would select other nodes or another user', () => {
  const harmless = { ETCDCTL_API: '3', ETCDCTL_KEEPALIVE_TIME: '2s', ETCDCTL_DEBUG: 'true' }
  expect(takeEtcdctlVariables(harmless)).toEqual([])
  expect(
    takeEtcdctlVariables({ ETCDCTL_DISCOVERY_SRV: 'a.b', ETCDCTL_AUTH_JWT_TOKEN: 't' }),
  ).toEqual([
    'ETCDCTL_DISCOVERY_SRV has no effect: list the nodes in --endpoints',
    'ETCDCTL_AUTH_JWT_TOKEN has no effect: log in with --user',
  ])
})
