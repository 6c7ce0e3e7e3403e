/** SIGTERM ends a command that still waits for something, also if it is PID 1. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { LocalProcess } from '../../src/cli/local/process.js'
import { generateSecret } from '../../src/crypto/cluster-secret.js'
import { MAIN } from './support/cluster.js'

const AS_PID_1 = ['unshare', '--map-root-user', '--pid', '--fork', '--kill-child']
const hasNamespaces = spawnSync('unshare', [...AS_PID_1.slice(1), 'true']).status === 0
const ANY_PORT = 'http://127.0.0.1:0'
const OWN = 'http://127.0.0.1:1'
const SERVE = `serve --name n2 --data-dir n2 --listen-client-urls ${ANY_PORT}`

/** PEER accepts connections, and never responds. */
it.concurrent.for([
  [
    'a join',
    `${SERVE} --listen-peer-urls ${OWN} --initial-cluster n1=PEER,n2=${OWN} --initial-cluster-state existing`,
    0,
  ],
  [
    'a restore',
    `${SERVE} --listen-peer-urls ${ANY_PORT} --restore-from s3://bucket/archive?endpoint=PEER`,
    0,
  ],
  [
    'discovery',
    `${SERVE} --initial-advertise-peer-urls ${OWN} --discovery-token t --discovery-endpoints PEER`,
    0,
  ],
  ['init', 'init PEER --cluster-secret-file secret', 143],
  ['watch', 'watch key --endpoints PEER', 143],
] as const)('SIGTERM ends %s', async ([, words, code], { onTestFinished, skip }) => {
  if (code !== 0 && !hasNamespaces) skip()
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-stop-'))
  writeFileSync(join(cwd, 'secret'), generateSecret(), { mode: 0o600 })
  const peer = createServer((socket) => socket.on('error', () => {}).resume()).listen(
    0,
    '127.0.0.1',
  )
  await once(peer, 'listening')
  const args = words.replace('PEER', `http://127.0.0.1:${(peer.address() as AddressInfo).port}`)
  const env = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' }
  const command = [...(hasNamespaces ? AS_PID_1 : []), process.execPath, MAIN, ...args.split(' ')]
  const running = new LocalProcess(command, { cwd, env })
  onTestFinished(() => {
    running.child.kill('SIGKILL')
    peer.close()
    rmSync(cwd, { recursive: true })
  })
  await Promise.race([once(peer, 'connection'), running.ended])
  expect(running.failure).toBeNull()
  const { pid } = running.child
  const target = hasNamespaces ? readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8') : pid
  process.kill(Number.parseInt(String(target), 10), 'SIGTERM')
  expect(await running.exited(), running.log).toBe(code)
})
