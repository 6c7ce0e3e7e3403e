// `node test/suites/interop/etcd-suite.mjs [PATTERN]`: runs etcd's own end-to-end tests (3.4) against Quorate,
// except those of the v2 API. They take a quarter of an hour, and minutes to build: `npm run test:interop --
// --etcd-suite`.  The suite starts `etcd` and `etcdctl` from a folder. Here the first is Quorate and the
// second the real one, except that `quorate` restores a data directory: etcdctl would write etcd's own
// format.
import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'

/** Tests that do not run, and why Quorate behaves differently. */
const LEFT_OUT = {
  TestCtlV3Alarm: 'the text of /health is that of etcd 3.6',
  TestCtlV3GetFormat: "ids of clusters and members are not etcd's",
  TestCtlV3Migrate: "migrates etcd's own files",
  TestEtcdExampleConfig: 'its file is missing in the package',
  TestEtcdCorruptHash: "damages etcd's own files",
  TestGateway: "is about etcd's own proxies",
  TestGrpcproxyAndCommonName: "is about etcd's own proxies",
  TestGrpcproxyAndListenCipherSuite: "is about etcd's own proxies",
  TestV3MetricsSecure: 'expects version 3.4',
  TestV3MetricsInsecure: 'expects version 3.4',
  TestV3CurlCipherSuitesValid: 'expects version 3.4',
  TestV3Curl_MaxStreams_ReachLimit_NoTLS_Small: 'the limit is that of each connection',
  TestV3Curl_MaxStreams_ReachLimit_NoTLS_Medium: 'the limit is that of each connection',
  TestV3Curl_MaxStreams_ReachLimit_TLS_Small: 'the limit is that of each connection',
  TestV3Curl_MaxStreams_ReachLimit_TLS_Medium: 'the limit is that of each connection',
}
const SOURCES = '/usr/share/gocode/src/go.etcd.io/etcd'
const SUITE = join(SOURCES, 'tests/e2e')
const PACKAGES = ['golang-go', 'golang-etcd-server-dev', 'etcd-client']
const BIN = resolve(import.meta.dirname, '../../../bin')
const MODE = 0o755
const OUTPUT_BYTES_MAX = 256 * 1024 * 1024

if (!existsSync(SUITE)) {
  run('apt-get', ['update', '-q'])
  run('apt-get', ['install', '-qy', '--no-install-recommends', ...PACKAGES])
}
const dir = mkdtempSync(join(tmpdir(), 'quorate-etcd-suite-'))
process.on('exit', () => rmSync(dir, { recursive: true, force: true }))
// The suite expects its certificates at their place in etcd's sources.
const [programs, work] = [join(dir, 'bin'), join(dir, 'tests/e2e')]
for (const folder of [programs, work]) mkdirSync(folder, { recursive: true })
symlinkSync(join(SOURCES, 'integration'), join(dir, 'integration'))
const node = JSON.stringify(process.execPath)
const quorate = JSON.stringify(join(BIN, 'quorate.js'))
const script = (name, ...lines) =>
  writeFileSync(join(programs, name), ['#!/bin/sh', ...lines, ''].join('\n'), { mode: MODE })
/** The process ids of the members. */
const started = join(dir, 'started')
writeFileSync(started, '')
script(
  'etcd',
  `echo $$ >> ${JSON.stringify(started)}`,
  `exec ${node} ${JSON.stringify(join(BIN, 'etcd'))} "$@"`,
)
script(
  'etcdctl',
  `if [ "$1 $2" = "snapshot restore" ]; then exec ${node} ${quorate} "$@"; fi`,
  'exec /usr/bin/etcdctl "$@"',
)
const program = join(dir, 'e2e.test')
run('go', ['test', '-c', '-o', program], {
  cwd: SUITE,
  env: { ...process.env, GO111MODULE: 'off', GOPATH: '/usr/share/gocode' },
})
const listed = run(program, ['-test.list', process.argv[2] ?? '.'], { stdio: 'pipe' })
const tests = listed.split('\n').filter((name) => /^Test(?!CtlV2|V2)/.test(name))
const chosen = tests.filter((name) => !(name in LEFT_OUT))
const flags = ['-bin-dir', programs, '-test.v', '-test.timeout', '60m']
const { stdout } = spawnSync(program, [...flags, '-test.run', `^(${chosen.join('|')})$`], {
  cwd: work,
  encoding: 'utf8',
  maxBuffer: OUTPUT_BYTES_MAX,
  stdio: ['ignore', 'pipe', 'inherit'],
})
endMembers()
const named = (result) =>
  [...stdout.matchAll(new RegExp(`^--- ${result}: (\\w+)`, 'gm'))].map(([, name]) => name)
const [passed, skipped] = [named('PASS'), named('SKIP')]
const failed = chosen.filter((name) => !passed.includes(name) && !skipped.includes(name))
if (failed.length > 0) console.log(stdout)
for (const name of failed) console.log(`failed: ${name}`)
console.log(
  `etcd-suite: ${passed.length} passed, ${failed.length} failed, ${skipped.length} skipped by the suite, ${tests.length - chosen.length} left out`,
)
process.exitCode = failed.length > 0 || passed.length === 0 ? 1 : 0

/** Returns the output. Ends with the program's exit code when it fails. */
function run(command, args, options = {}) {
  const ran = spawnSync(command, args, { stdio: 'inherit', encoding: 'utf8', ...options })
  if (ran.error !== undefined) console.error(`etcd-suite: ${command}: ${ran.error.message}`)
  if (ran.status !== 0) process.exit(ran.status ?? 1)
  return ran.stdout
}

/** A test that fails leaves its members running in sessions of their own. */
function endMembers() {
  for (const pid of readFileSync(started, 'utf8').split('\n').filter(Boolean)) {
    const commandLine = `/proc/${pid}/cmdline`
    if (existsSync(commandLine) && readFileSync(commandLine, 'utf8').includes(join(BIN, 'etcd')))
      process.kill(Number(pid), 'SIGKILL')
  }
}
