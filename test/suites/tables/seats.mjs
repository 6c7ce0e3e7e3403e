// `node test/suites/tables/seats.mjs`, after a build: examples/seats in a fresh strict project with the packed package.
// Buyers compete for each seat while its three instances are killed in turn.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomInt, randomUUID } from 'node:crypto'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { reservePorts } from '../../../dist/cli/local/ports.js'
import { LocalProcess } from '../../../dist/cli/local/process.js'
import { EtcdClient } from '../../../dist/client/index.js'

const KILLS = 6
const SALES_BETWEEN_KILLS = 25
const BUYERS = 9
const WAIT_MS_MAX = 180_000

const checkout = resolve(import.meta.dirname, '../../..')
const cwd = mkdtempSync(join(tmpdir(), 'quorate-seats-'))
const ports = await reservePorts()
const address = (kind, n) => `127.0.0.1:${ports.from + 3 * kind + n}`
const [PEER, CLIENT, HTTP] = [0, 1, 2]
const instances = []
/** What each process has printed. */
const outputs = []
const sales = []
let isOver = false
let repeated = 0
process.on('exit', () => {
  for (const { child } of instances) child.kill('SIGKILL')
  rmSync(cwd, { recursive: true, force: true, maxRetries: 5 })
})

install()
await Promise.all([0, 1, 2].map(start))
const buyers = Array.from({ length: BUYERS }, (_, n) => compete(`buyer${n}@example.org`))
for (let kill = 0; kill < KILLS; kill++) {
  await moreSales()
  await instances[kill % 3].stop('SIGKILL')
  await moreSales()
  await start(kill % 3)
}
isOver = true
await Promise.all(buyers)

assert.equal(new Set(sales.map(({ seat }) => seat)).size, sales.length, 'a seat was sold twice')
const expected = sales.map(({ email, text }) => `${email}: ${text}`).sort()
const client = new EtcdClient({ endpoints: [0, 1, 2].map((n) => address(CLIENT, n)) })
const { kvs } = await client.range('/tables/seats/', { prefix: true, timeoutMs: WAIT_MS_MAX })
const stored = kvs.map(({ key, value }) => {
  const { email, ticket } = JSON.parse(String(value)).row
  return `${email}: ${String(key).split('/').at(-1)} is sold with ticket ${ticket}`
})
assert.deepEqual(stored.sort(), expected, 'the store differs from what the buyers were told')
const mails = () => [...outputs.join('\n').matchAll(/^mail (\S+) to (.+)$/gm)]
const mailsById = () => new Map(mails().map(([, id, mail]) => [id, mail]))
await until('all mails', () => mailsById().size >= sales.length)
assert.deepEqual([...mailsById().values()].sort(), expected, 'the mails differ from the sales')
for (const one of instances) assert.equal(await one.stop('SIGTERM'), 0, one.log)
console.log(
  `${KILLS} kills, ${sales.length} sales, ${mails().length} mails, ${repeated} requests repeated`,
)
console.log('seats: 1 passed, 0 failed')
process.exit()

function install() {
  const run = (program, words, ...more) =>
    execFileSync(program, [...words.split(' '), ...more], { cwd, encoding: 'utf8' }).trim()
  cpSync(join(checkout, 'examples/seats'), cwd, { recursive: true })
  writeFileSync(join(cwd, 'package.json'), '{ "private": true, "type": "module" }')
  const packed = run('npm', 'pack --silent --ignore-scripts', checkout).split('\n').at(-1)
  run('npm', `install --silent --no-audit --no-fund ./${packed} typescript@5.9 @types/node@20`)
  run(
    'npx',
    'tsc --strict --target es2022 --module nodenext --rewriteRelativeImportExtensions server.ts',
  )
}

function start(n) {
  const peers = Object.fromEntries([0, 1, 2].map((one) => [`n${one}`, address(PEER, one)]))
  const listen = { listenPeer: address(PEER, n), listenClient: address(CLIENT, n) }
  const SEATS_NODE = JSON.stringify({ name: `n${n}`, dataDir: `n${n}`, peers, ...listen })
  const env = { SEATS_NODE, PORT: address(HTTP, n).split(':')[1] }
  const at = outputs.push('') - 1
  const onOutput = (text) => {
    outputs[at] += text
  }
  instances[n] = new LocalProcess([process.execPath, 'server.js'], { cwd, env, onOutput })
  return instances[n].logs('http://')
}

/** All buyers want the same seats, and each tries to buy twice at once. */
async function compete(email) {
  for (let n = 0; !isOver; n = Math.max(n + 1, sales.length)) {
    const seat = `S${n}`
    if ((await post(`hold/${seat}/${email}`)) === null) continue
    for (const text of await Promise.all([1, 2].map(() => post(`buy/${seat}/${email}`))))
      if (text !== null) sales.push({ seat, email, text })
  }
}

/** Asks any instances until one answers. Returns null if it declines. */
async function post(path) {
  const request = { method: 'POST', headers: { 'idempotency-key': randomUUID() } }
  let answer
  await until(path, async () => {
    answer = await fetch(`http://${address(HTTP, randomInt(3))}/${path}`, request)
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch(() => ({ status: 503 }))
    if (answer.status === 503) repeated++
    return answer.status !== 503
  })
  return answer.status === 200 ? answer.text : null
}

function moreSales() {
  const enough = sales.length + SALES_BETWEEN_KILLS
  return until('more sales', () => sales.length >= enough)
}

async function until(what, isDone) {
  for (const end = performance.now() + WAIT_MS_MAX; !(await isDone()); await sleep(20)) {
    assert(performance.now() < end, `${what}: not within ${WAIT_MS_MAX} ms`)
    for (const { failure } of instances) assert.equal(failure, null)
  }
}
