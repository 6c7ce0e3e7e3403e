// `npm run test:embedded -- [--protocol raft|pbft]`: the life of a program's cluster, from the packed package, while a
// client writes. No acknowledged command may be lost, changed or executed twice.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { lastLines, WAIT_MS_MAX } from '../../../dist/cli/local/process.js'
import { Site } from './site.mjs'

const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5']
const PAUSE_MS = 25

const { values } = parseArgs({ options: { protocol: { type: 'string' } } })
const protocols = values.protocol === undefined ? ['raft', 'pbft'] : [values.protocol]
const project = mkdtempSync(join(tmpdir(), 'quorate-embedded-'))
let failed = 0
try {
  install()
  for (const protocol of protocols) await live(protocol)
} finally {
  rmSync(project, { recursive: true, force: true })
}
console.log(`embedded: ${protocols.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = failed === 0 ? 0 : 1

function install() {
  const quiet = { stdio: ['ignore', 'ignore', 'inherit'] }
  const silent = ['--silent', '--no-audit', '--no-fund']
  execFileSync('npm', ['pack', ...silent, '--ignore-scripts', '--pack-destination', project], quiet)
  const [packed] = readdirSync(project)
  writeFileSync(join(project, 'package.json'), '{ "private": true }')
  execFileSync('npm', ['install', ...silent, `./${packed}`], { ...quiet, cwd: project })
  copyFileSync(new URL('service.mjs', import.meta.url), join(project, 'service.mjs'))
}

async function live(protocol) {
  const site = await Site.create(project, protocol, protocol)
  const elsewhere = await Site.create(project, protocol, `${protocol}-elsewhere`)
  let buyer
  try {
    await Promise.all(site.names.map((name) => site.start(name)))
    buyer = buy(await site.client())
    await buyer.more(100)
    for (const stage of [loseDisk, growToFive, deployVersion2, sendMalformed, restore, shrink]) {
      await stage(site, buyer, elsewhere)
      await buyer.more(10)
      await verify(site, [...buyer.receipts])
      console.log(`ok     ${protocol}: ${stage.name}, ${buyer.receipts.length} commands so far`)
    }
  } catch (error) {
    failed++
    console.log(`FAILED ${protocol}:`, error)
    for (const [name, { log }] of [...site.nodes, ...elsewhere.nodes])
      console.log(`--- ${name}\n${lastLines(log, 12)}`)
  } finally {
    buyer?.client.close()
    await Promise.all([site.close(), elsewhere.close()])
  }
}

/** Buys tickets until the client is closed. Each order has to succeed. */
function buy(client, receipts = []) {
  let failure
  const order = async () => {
    for (; ; await sleep(PAUSE_MS)) {
      const answer = await client.submit(Buffer.from(JSON.stringify({ id: receipts.length })))
      receipts.push(JSON.parse(Buffer.from(answer)))
    }
  }
  order().catch((error) => {
    failure = error
  })
  const more = async (count) => {
    const wanted = receipts.length + count
    await until('more receipts', () => failure !== undefined || receipts.length >= wanted)
    assert.ifError(failure)
  }
  return { client, receipts, more }
}

async function until(what, holds) {
  for (const end = performance.now() + WAIT_MS_MAX; !(await holds()); await sleep(100))
    assert(performance.now() < end, `waited in vain for ${what}`)
}

/** Each member has these sales, in their order and with nothing between them. */
async function verify(site, receipts) {
  for (const name of site.nodes.keys())
    assert.deepEqual((await site.call(name, 'sales')).slice(0, receipts.length), receipts)
}

/** By the commands alone. */
async function loseDisk(site) {
  const lost = site.nodes.get('n3')
  await lost.stop('SIGKILL')
  rmSync(site.file('n3'), { recursive: true })
  if (site.isPbft) {
    const key = await site.run('keygen new.key')
    const line = `member replace n3 --public-key ${key} --cluster-file cluster.json`
    await site.run(line)
    for (const name of ['n1', 'n2', 'n4'])
      await site.run(`member sign n3-key-change.json --signing-key ${name}.key`)
    await site.run(`${line} --signing-key alice.key ${site.at(...site.names)}`)
    return await site.start('n3', { pbft: { ...lost.options.pbft, keyFile: 'new.key' } })
  }
  const replace = site.command(
    `member replace n3 --peer-urls https://${site.address('n3')} ${site.at('n1', 'n2')}`,
  )
  await site.start('n3', {}, { QUORATE_JOIN_TOKEN: await replace.logs(/(?<=TOKEN=").*(?=")/) })
  assert.equal(await replace.exited(), 0, replace.log)
}

/** From code. */
async function growToFive(site) {
  for (const name of FIVE.slice(site.names.length)) {
    await site.run(`pki add --dir . --nodes ${name}=127.0.0.1`)
    const [address, clientEndpoint] = [site.address(name), site.endpoint(name)]
    if (site.isPbft) {
      const publicKey = await site.run(`keygen ${name}.key`)
      await signed(site, { add: name, publicKey, address, clientEndpoint })
      await site.start(name)
    } else await site.start(name, await site.call('n3', 'add', name, address))
  }
  await until('five voters', async () => (await voters(site)) === FIVE.join())
  await site.call('n5', 'sales')
  await site.run(`endpoint health ${site.at(...FIVE)}`)
  await site.run(`endpoint status ${site.at(...FIVE)}`)
  assert.equal((await site.run(`member list ${site.at('n5')}`)).split('\n').length, 5)
}

async function voters(site) {
  const members = await site.call('n2', 'list')
  return members
    .flatMap(({ name, state }) => (state === 'voter' ? name : []))
    .sort()
    .join()
}

async function signed(site, wanted) {
  let change = await site.call('n2', 'propose', wanted)
  for (const name of [...site.nodes.keys()].slice(1)) change = await site.call(name, 'sign', change)
  writeFileSync(site.file('cluster.json'), await site.call('n2', 'commit', change))
}

async function deployVersion2(site, buyer) {
  for (const name of FIVE) {
    await buyer.more(5)
    assert(buyer.receipts.every(({ price }) => price === 10))
    assert.equal(await site.nodes.get(name).stop('SIGTERM'), 0)
    await site.start(name, { version: 2 })
    await site.call(name, 'sales')
  }
  await until('the new price', () => buyer.receipts.at(-1).price === 12)
}

async function sendMalformed(site, { client }) {
  await assert.rejects(client.submit(Buffer.from('{')), /this is no order/)
  await assert.rejects(site.call('n4', 'submit', '{'), /this is no order/)
  await assert.rejects(client.put('key', 'value'))
}

async function restore(site, buyer, elsewhere) {
  const acknowledged = [...buyer.receipts]
  const restoreFrom = site.file('backup')
  await site.call('n5', 'backup', restoreFrom)
  await site.run(`snapshot save saved ${site.at('n3')}`)
  assert.match(await site.run('snapshot status saved'), /^machine tickets, version 2,/)
  await assert.rejects(elsewhere.start('n2', { restoreFrom }), /version 2 or later/)
  // One member is restored by the command, and the others by the option.
  const members = elsewhere.names.map((name) => `${name}=https://${elsewhere.address(name)}`)
  const keys = site.isPbft ? ' --protocol pbft --cluster-file cluster.json' : ''
  await elsewhere.run(
    `snapshot restore ../${site.protocol}/backup --name n1 --data-dir n1 --initial-cluster ${members}${keys}`,
  )
  for (const name of elsewhere.names)
    await elsewhere.start(name, { version: 2, ...(name === 'n1' ? {} : { restoreFrom }) })
  await verify(elsewhere, acknowledged)
  const sales = await elsewhere.call('n1', 'sales')
  const next = buy(await elsewhere.client(), [...sales])
  await next.more(40).finally(() => next.client.close())
  assert(next.receipts.slice(sales.length).every(({ price }) => price === 12))
  await verify(elsewhere, next.receipts)
}

async function shrink(site) {
  if (site.isPbft) await signed(site, { remove: 'n1' })
  else await site.run(`member remove n1 ${site.at('n2')}`)
  assert.equal(await site.nodes.get('n1').exited(), 0)
  site.nodes.delete('n1')
  await until('four voters', async () => (await voters(site)) === FIVE.slice(1).join())
}
