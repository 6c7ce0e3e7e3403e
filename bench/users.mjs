// `npm run build && node bench/users.mjs [TURNS] [SECONDS]`: CPU of three nodes for a Put of 100 clients, with users off
// and on in turns. Linux.
import { setTimeout as sleep } from 'node:timers/promises'
import { LocalCluster } from '../dist/cli/local/cluster.js'
import { EtcdClient } from '../dist/client/index.js'
import { cpuOf } from './support/cpu.mjs'
import { report } from './support/report.mjs'

const CLIENTS = 100
const READWRITE = 2
const [turns, seconds] = [Number(process.argv[2] ?? 21), Number(process.argv[3] ?? 2)]
const cluster = await LocalCluster.start()
const clientOf = (name) =>
  new EtcdClient({ endpoints: cluster.endpoints, user: { name, password: 'secret' } })
const [root, app] = [clientOf('root'), clientOf('app')]
const costs = { off: [], on: [] }
try {
  await root.put('ready', '1', { timeoutMs: 30_000 })
  for (const name of ['root', 'app']) await root.userAdd(name, 'secret')
  for (const name of ['root', 'app']) await root.roleAdd(name)
  const [key, rangeEnd] = [Buffer.from('app/'), Buffer.from('app0')]
  await root.roleGrantPermission('app', { permType: READWRITE, key, rangeEnd })
  for (const name of ['root', 'app']) await root.userGrantRole(name, name)
  await put(2)
  for (let turn = 0; turn < turns; turn++) {
    costs.off.push(await put(seconds))
    await root.authEnable()
    costs.on.push(await put(seconds))
    await root.authDisable()
  }
} finally {
  for (const client of [root, app]) client.close()
  await cluster.close()
}
// Of neighbouring turns, since other work on the machine changes the cost of all.
const ratios = costs.on.map((on, turn) => on / costs.off[turn])
const quantile = (all, part) => all.toSorted((a, b) => a - b)[Math.floor(part * all.length)]
const [off, on] = [costs.off, costs.on].map((all) => quantile(all, 0.5).toFixed(0))
const [low, middle, high] = [0.25, 0.5, 0.75].map((part) => quantile(ratios, part).toFixed(2))
report({ ratio: quantile(ratios, 0.5) })
console.log(
  `users off: ${off} µs a Put, on: ${on} µs; ratio ${middle}, quartiles ${low} to ${high}`,
)

/** µs of CPU of all nodes for each Put. */
async function put(duration) {
  const value = 'x'.repeat(256)
  // Logs in where it has to.
  await app.put('app/first', value)
  await sleep(100)
  const [before, end] = [cpuOf(cluster.pids), performance.now() + duration * 1_000]
  let count = 0
  const one = async (n) => {
    while (performance.now() < end) {
      await app.put(`app/${n}`, value)
      count++
    }
  }
  await Promise.all(Array.from({ length: CLIENTS }, (_, n) => one(n)))
  return (cpuOf(cluster.pids) - before) / count
}
