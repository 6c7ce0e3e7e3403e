/**
 * `.ci/long grpc`: other gRPC clients against `quorate dev`, in a project with the packed package. The
 * commands and programs are read from the pages. It needs a Node that runs TypeScript.
 * With INSTALL_FROM=git, the project installs the checkout's last commit instead.
 */
import { exec } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { LocalProcess } from '../../../src/cli/local/process.js'
import { freePorts } from '../../support/ports.js'

const ROOT = join(import.meta.dirname, '../../..')
const README = readFileSync(join(ROOT, 'README.md'), 'utf8')
const PAGE = readFileSync(join(ROOT, 'docs/reference/grpc.md'), 'utf8')
const ADDRESS = '127.0.0.1:2379'
const cwd = mkdtempSync(join(tmpdir(), 'quorate-grpc-'))
/** Debian's packages are for the Python in /usr/bin. */
const PATH = [dirname(process.execPath), join(cwd, 'tools/bin'), '/usr/bin', process.env.PATH].join(
  delimiter,
)

/** Rejects with the command's error output if it fails. */
async function sh(command: string): Promise<string> {
  return (await promisify(exec)(command, { cwd, env: { ...process.env, PATH, NO_COLOR: '1' } }))
    .stdout
}

function commandsIn(text: string, program: string): string[] {
  const lines = text.replaceAll('\\\n', '').match(new RegExp(`(?<=^ {4})${program} .*`, 'gm')) ?? []
  expect(lines, `commands of ${program}`).not.toEqual([])
  return lines
}

/** Without the address, a command would reach the default port, which is not this test's. */
function at(endpoint: string, text: string): string {
  expect(text).toContain(ADDRESS)
  return text.replaceAll(ADDRESS, endpoint)
}

function start(...words: string[]): LocalProcess {
  const child = new LocalProcess(
    [process.execPath, 'node_modules/quorate/bin/quorate.js', ...words],
    { cwd },
  )
  onTestFinished(async () => void (await child.stop('SIGTERM')))
  return child
}

async function startDev(protocol: string) {
  const dir = `.quorate-${protocol}`
  rmSync(join(cwd, dir), { recursive: true, force: true })
  const [base] = await freePorts(32)
  const dev = start('dev', '--protocol', protocol, '--data-dir', dir, '--base-port', String(base))
  const suggested = await dev.logs(/grpcurl .*SubmitCommand/)
  const endpoints = dev.log.match(/127\S+(?= {2}pid)/g)!
  const leader = /127\S+/.exec(suggested)![0]
  return { suggested, leader, first: endpoints[0], other: endpoints.find((one) => one !== leader)! }
}

beforeAll(async () => {
  await sh(
    'command -v grpcurl || micromamba create --yes --quiet --prefix ./tools --channel conda-forge grpcurl',
  )
  writeFileSync(join(cwd, 'package.json'), '{ "private": true }')
  if (process.env.INSTALL_FROM === 'git')
    await sh(`npm install --no-audit --allow-git=root 'git+${pathToFileURL(ROOT)}'`)
  else
    await sh(
      `npm pack --silent --ignore-scripts '${ROOT}' && npm install --no-audit ./quorate-*.tgz`,
    )
  for (const line of commandsIn(PAGE, '(npm|cp)')) await sh(line)
})
afterAll(() => rmSync(cwd, { recursive: true, force: true }))

describe.each(['raft', 'pbft'])('over %s', (protocol) => {
  it("runs the README's grpcurl commands", async () => {
    const { leader } = await startDev(protocol)
    const seen: unknown[] = []
    for (const line of commandsIn(README, 'grpcurl')) {
      const isFault = line.includes('FaultInjection')
      const output = await sh(at(leader, line))
      const faults = `grpcurl -plaintext -emit-defaults ${leader} quorate.v1.FaultInjection/GetFaults`
      seen.push(JSON.parse(isFault ? await sh(faults) : output))
    }
    expect(seen).toMatchObject([
      { put: { revision: '2' } },
      { get: { found: true, value: '1' } },
      { blockedNodeIds: ['n1', 'n2', 'n3'] },
      { blockedNodeIds: [] },
    ])
  })

  it('runs the grpcurl commands of the banner and of the reference', async () => {
    const { leader, other, suggested } = await startDev(protocol)
    expect(JSON.parse(await sh(suggested))).toEqual({ put: { revision: '2' } })
    const elsewhere = sh(suggested.replace(leader, other))
    if (protocol === 'raft') await expect(elsewhere).rejects.toThrow(`at ${leader}`)
    else expect(JSON.parse(await elsewhere)).toEqual({ put: { revision: '3' } })
    expect(await sh(at(leader, commandsIn(PAGE, 'grpcurl').join(' && ')))).toMatch(
      /etcdserverpb.KV.*quorate.v1.Quorate.*"value": "1".*"deleted": true/s,
    )
    expect(await sh(`grpcurl -plaintext ${other} describe`)).toContain('rpc SetPartition')
    expect(await sh(`grpcurl -plaintext ${other} etcdserverpb.Cluster/MemberList`)).toContain('n3')
  })

  it('runs the programs of the reference, which print what their comments say', async () => {
    const { first, other } = await startDev(protocol)
    const [common, session, signed, partition, ...more] = PAGE.match(/(?<=```ts\n).*?(?=```)/gs)!
    expect(more).toEqual([])
    const program = [
      at(other, common),
      protocol === 'raft' ? session : signed,
      at(first, partition!),
    ].join('')
    writeFileSync(join(cwd, 'program.mts'), program)
    const expected = program.match(/(?<=^console.log.* \/\/ ).*/gm)
    expect((await sh('node program.mts')).trim().split('\n')).toEqual(expected)
  })

  it.each(['node', 'python3'])('passes the test script for %s', async (program) => {
    const { first } = await startDev(protocol)
    const output = await sh(at(first, commandsIn(PAGE, program).join(' && ')))
    console.log(output)
    expect(output).toContain(
      protocol === 'raft' ? 'rejects a command: not leader' : 'is the primary',
    )
    expect(output).toMatch(/(n\d) is cut off.*the majority commits under (?!\1).*healed: all/s)
  })
})

it('runs the grpcurl commands of the reference at a gateway', async () => {
  await startDev('pbft')
  const endpoint = `127.0.0.1:${(await freePorts(1))[0]}`
  await sh('node_modules/.bin/quorate keygen gateway.key')
  const keys = ['--cluster-file', '.quorate-pbft/cluster.json', '--signing-key-file', 'gateway.key']
  await start('gateway', ...keys, '--listen', endpoint).logs('ready to serve')
  const output = await sh(at(endpoint, commandsIn(PAGE, 'grpcurl').join(' && ')))
  expect(output).toMatch(/quorate.v1.Quorate.*"value": "1".*"deleted": true/s)
  expect(output).not.toContain('FaultInjection')
})
