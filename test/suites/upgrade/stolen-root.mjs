// Three parties finish an earlier upgrade, and can then depose a root key that a thief is using. The application keeps
// all of its writes.
import { deepEqual, equal, match, ok, rejects } from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { encodeAdminCommands } from '../../../dist/cli/parse/admin-command.js'
import { Client, readPbftTrust } from '../../../dist/client/index.js'
import { command, pkiFile, quorate, startAll, TIMEOUT_MS } from '../../released/clusters.mjs'
import { restartAll } from './rolling.mjs'

const PAUSE_MS = 50
const NOT_PERMITTED = 6

export async function deposeStolenRoot(cluster, { before, now }) {
  const clusterFile = pkiFile(cluster, 'cluster.json')
  const keyOf = (name) => pkiFile(cluster, `${name}.key`)
  const run = (build, name, ...words) =>
    command(cluster, build, ...words, '--cluster-file', clusterFile, '--signing-key', keyOf(name))
  const ann = (await quorate(before, 'keygen', '--public', keyOf('ann'))).trim()
  const grants = [
    'role add app',
    'role grant-permission app readwrite ann/ --prefix',
    `user add ${ann}`,
    `user grant-role ${ann} app`,
  ]
  await startAll(cluster)

  const connect = async (name) => {
    const pbft = await readPbftTrust({ clusterFile, keyFile: keyOf(name) })
    return new Client({ endpoints: cluster.endpoints, commandTimeoutMs: TIMEOUT_MS, pbft })
  }
  const [app, thief] = [await connect('ann'), await connect('door')]
  const writer = repeat((i) => app.put(`ann/new/${i}`, 'once'))
  const attacker = repeat(() => passRootOn(thief))
  try {
    await restartAll(cluster, now)
    const file = join(cluster.root, 'depose.json')
    const commands = [...grants, 'user grant-role ann quorate:backup', 'alarm disarm']
    const propose = (...flags) =>
      run(now, 'ann', 'member', 'propose', file, '--replace-users', ...commands, ...flags)
    const submit = () => run(now, 'ann', 'member', 'submit', file)
    await rejects(propose(), { stderr: /upgrade finish/ })
    await propose('--number=1')
    for (const name of ['n1', 'n2', 'n3'])
      await quorate(now, 'member', 'sign', file, '--signing-key', keyOf(name))
    await rejects(submit(), { stderr: /upgrade finish/ })
    const stepsWhenSigned = attacker.results.length
    await run(now, 'ann', 'upgrade', 'finish')
    match(await submit(), /change 1 was applied/)
    ok(attacker.results.slice(stepsWhenSigned).includes(true), 'the thief was not active')

    await restartAll(cluster, now)
    await Promise.all([writer.stop(), attacker.stop()])
    equal(await passRootOn(thief), false)
    await rejects(run(now, 'door', 'get', 'ann/new/0'), { code: NOT_PERMITTED })
    await rejects(submit(), { stderr: /already applied/ })
    equal(await run(now, 'ann', 'user', 'list'), `${ann}\n`)
    const { kvs } = await app.range('ann/new/', { prefix: true })
    deepEqual(
      kvs.map(({ version }) => Number(version)),
      writer.results.map(() => 1),
    )
    console.log(
      `${kvs.length} writes, ${attacker.results.filter(Boolean).length} roots of the thief`,
    )
  } finally {
    await Promise.allSettled([writer.stop(), attacker.stop()])
    for (const client of [app, thief]) client.close()
  }
}

/** Returns whether another key got the role root. It also disables authentication for a moment. */
async function passRootOn(thief) {
  const key = randomBytes(32).toString('hex')
  const lines = ['auth disable', `user add ${key}`, `user grant-role ${key} root`, 'auth enable']
  const codes = []
  for (const bytes of encodeAdminCommands(lines.map((line) => line.split(' '))).commands)
    codes.push((await thief.submit(bytes))[0])
  return codes[2] === 0
}

/** `stop` rejects if a step has failed. */
function repeat(step) {
  const results = []
  let isStopped = false
  const loop = async () => {
    for (; !isStopped; await sleep(PAUSE_MS)) results.push(await step(results.length))
  }
  const running = loop()
  running.catch(() => {})
  const stop = () => {
    isStopped = true
    return running
  }
  return { results, stop }
}
