// `node steps.mjs STEP...`: uses the installed package, on the platform of the Node that runs this file.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { resolve } from 'node:path'
import { eventually, hasExited, killAll, NodeProcess } from './processes.mjs'

const wordsOf = (line) => line.match(/"[^"]*"|\S+/g).map((word) => word.replaceAll('"', ''))
const quorate = (line) => new NodeProcess(['node_modules/quorate/bin/quorate.js', ...wordsOf(line)])
const request = (line) => quorate(`${line} --command-timeout 120s --dial-timeout 60s`)
const app = (options) => new NodeProcess(['app.mjs', JSON.stringify(options)])

const STEPS = {
  raft: () => survivesCrashes('raft'),
  pbft: () => survivesCrashes('pbft'),

  /** A second process writes while the holder is killed. The folder `own` then goes to another platform. */
  async tables() {
    const store = { dataDir: resolve('own/data'), archive: resolve('own/archive') }
    const holder = app({ ...store, add: 1, stayOpen: true })
    await holder.prints(/has 1 rows/)
    const other = app({ ...store, add: 99 })
    await other.prints(/writing/)
    await holder.kill()
    await other.succeeds(/has 100 rows/)
    await app(store).succeeds(/has 100 rows/)
    await request('snapshot save own/backup --data-dir own/data').succeeds()
  },

  /** Continues from the directory, the backup and the archive that another platform wrote. */
  async foreign() {
    await quorate('snapshot detach foreign/data').succeeds()
    await app({ dataDir: 'foreign/data', add: 1 }).succeeds(/has 101 rows/)
    for (const source of ['backup', 'archive']) {
      const store = { dataDir: `foreign/from-${source}`, restoreFrom: resolve('foreign', source) }
      await app({ ...store, add: 1 }).succeeds(/has 101 rows/)
    }
  },

  async passwords() {
    const { flags } = await startCluster('--nodes 1 --data-dir passwords --base-port 0')
    await request(`user add root:secret ${flags}`).succeeds()
    await request(`auth enable ${flags}`).succeeds()
    await request(`put a b --user root:secret ${flags}`).succeeds(/OK/)
  },
}

/** Kills the leader, and then the whole cluster. */
async function survivesCrashes(protocol) {
  const settings = `--protocol ${protocol} --data-dir ${protocol}`
  const { dev, flags } = await startCluster(`${settings} --base-port 0`)
  await request(`put key1 wörld ${flags}`).succeeds(/OK/)
  const [, leader] = await dev.prints(/(n\d) (?:leads|is primary)/)
  const [, endpoint, pid] = await dev.prints(new RegExp(`${leader} +(\\S+) +pid (\\d+)`))
  for (const page of ['', 'playground/', 'metrics']) {
    const [response] = await once(get(`http://${endpoint}/${page}`, { agent: false }), 'response')
    await once(response.resume(), 'end')
    assert.equal(response.statusCode, 200, `/${page}`)
  }
  process.kill(Number(pid), 'SIGKILL')
  await dev.prints(new RegExp(`${leader} restarted`))
  await request(`put key2 again ${flags}`).succeeds(/OK/)

  await dev.kill()
  const pids = dev.output.match(/(?<=pid )\d+/g).map(Number)
  assert(await eventually(() => pids.every(hasExited)), 'a node outlived `quorate dev`')
  await startCluster(settings)
  await request(`get key --prefix ${flags}`).succeeds(/key1\nwörld\nkey2\nagain/)
}

async function startCluster(settings) {
  const dev = quorate(`dev ${settings}`)
  const [, flags] = await dev.prints(/quorate put hello world (.+)\n/)
  return { dev, flags }
}

for (const name of process.argv.slice(2)) {
  const title = `${name} on ${process.platform}-${process.arch}, Node ${process.versions.node}`
  try {
    await STEPS[name]()
    console.log(`ok     ${title}`)
  } catch (error) {
    console.log(`FAILED ${title}\n${error.stack}`)
    process.exitCode = 1
  }
  await killAll()
}
