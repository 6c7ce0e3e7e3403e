// The sides of the comparison: their servers on loopback, and the processes that load them.
// Every side acknowledges a write only when it is on disk.
import { execFileSync, fork, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { EXEC_ARGV } from '../../dist/cli/dev/child.js'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { reservePorts } from '../../dist/cli/local/ports.js'
import { installLibraries, postgresFolder, redisProgram } from './tools.mjs'

const HOST = '127.0.0.1'
const PASSWORD = randomUUID()

/** Each returns the `setups` of the side's instances, and the `pids` of its servers. */
export const SIDES = {
  /** One embedded node. */
  alone: ({ folder, checkout }) => ({
    setups: [{ store: 'tables', checkout, node: { dataDir: folder } }],
  }),
  /** Three embedded nodes. A follower has the load, as two of three instances of a service do. */
  three({ folder, checkout, port }) {
    const peers = Object.fromEntries([0, 1, 2].map((n) => [`n${n}`, `${HOST}:${port + n}`]))
    const setups = Object.entries(peers).map(([name, listenPeer]) => ({
      ...{ store: 'tables', checkout },
      node: { name, listenPeer, peers, dataDir: join(folder, name) },
    }))
    return { setups }
  },
  /** A client of three servers. */
  async client({ checkout }) {
    const program = join(checkout, 'bin/quorate.js')
    const { endpoints, pids } = await LocalCluster.start({ program, execArgv: EXEC_ARGV })
    return { setups: [{ store: 'tables', checkout, endpoints }], pids }
  },
  /** One server, which syncs its append-only file before it answers. */
  redis,
  /** One server with its defaults, `fsync` and `synchronous_commit` among them. */
  postgres: (place) => postgres(place, 0),
  /** The same with a synchronous standby: a commit waits for both disks. */
  standby: (place) => postgres(place, 1),
}
/** The sides without a server. */
const LOCAL_SIDES = {
  holder: ({ folder, checkout }) => ({ setups: [{ store: 'directory', checkout, folder }] }),
  /** Two processes share a directory. The one that does not hold it has the load. */
  second: (place) => ({ setups: [0, 1].flatMap(() => LOCAL_SIDES.holder(place).setups) }),
  sqlite: ({ folder }) => ({ setups: [{ store: 'sqlite', folder }] }),
}
export const TABLES = ['alone', 'three', 'client']

const root = mkdtempSync(join(tmpdir(), 'quorate-rivals-'))
// Postgres may run as another user.
chmodSync(root, 0o711)
/** The processes that run, and the signal that ends each at once. */
const running = new Map()
process.on('exit', () => {
  for (const [child, signal] of running) child.kill(signal)
  rmSync(root, { recursive: true, force: true, maxRetries: 10 })
})

/** Starts a side of this `kind`, and fills its table. */
export async function openSide(name, kind, checkout) {
  const folder = join(root, name.replace(' ', '-'))
  mkdirSync(folder)
  if (kind in SIDES && !TABLES.includes(kind)) installLibraries()
  const { from: port } = await reservePorts()
  const { setups, pids = [] } = await (SIDES[kind] ?? LOCAL_SIDES[kind])({ folder, checkout, port })
  const children = setups.map(() => owned(name, fork(new URL('instance.mjs', import.meta.url))))
  const askers = children.map((child) => async (...request) => {
    child.send(request)
    return (await once(child, 'message'))[0].result
  })
  await Promise.all(askers.map((ask, at) => ask('open', setups[at])))
  const versions = await askers[0]('fill')
  let loader = 0
  return {
    ...{
      name,
      kind,
      folder,
      checkout,
      versions,
      pids: [...pids, ...children.map(({ pid }) => pid)],
    },
    /** Returns the function that commands the process of the load. */
    async loader() {
      if (askers.length > 1 && (await askers[loader]('leads')))
        loader = (loader + 1) % askers.length
      return askers[loader]
    },
    close: () => Promise.all(children.map(disconnect)),
  }
}

function owned(name, child, signal = 'SIGKILL') {
  running.set(child, signal)
  return child.on('exit', (code, by) => {
    if (running.delete(child)) throw new Error(`a process of ${name} has ended with ${by ?? code}`)
  })
}

function disconnect(child) {
  running.delete(child)
  child.disconnect()
  return once(child, 'exit')
}

/** Starts a server, and returns its pid once its log says that it is ready. */
function serve(program, args, { endSignal, ...options } = {}) {
  const child = spawn(program, args, { ...options, env: { ...process.env, LC_ALL: 'C' } })
  let log = ''
  child.on('exit', () => console.error(log))
  owned(program, child, endSignal)
  return new Promise((resolve) => {
    for (const output of [child.stdout, child.stderr])
      output.on('data', (text) => {
        log = (log + text).slice(-4_000)
        if (/ready to accept (read.only )?connections/i.test(log)) resolve(child.pid)
      })
  })
}

async function redis({ folder, port }) {
  const pid = await serve(redisProgram(), [
    ...['--bind', HOST, '--port', `${port}`, '--requirepass', PASSWORD, '--dir', folder],
    ...['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
  ])
  const connection = { host: HOST, port, password: PASSWORD }
  return { setups: [{ store: 'redis', connection }], pids: [pid] }
}

async function postgres({ folder, port }, standbys) {
  const programs = postgresFolder()
  const options = { cwd: folder }
  // Postgres refuses to run as root.
  if (process.getuid() === 0) {
    const idOf = (flag) => Number(execFileSync('id', [flag, 'nobody']))
    Object.assign(options, { uid: idOf('-u'), gid: idOf('-g') })
    chownSync(folder, options.uid, options.gid)
  }
  const run = (name, ...args) =>
    execFileSync(join(programs, name), [...args, '--username', 'bench', '--no-sync'], {
      ...options,
      env: { ...process.env, PGPASSWORD: PASSWORD },
    })
  const start = (data, at, ...settings) =>
    serve(
      join(programs, 'postgres'),
      ['-D', data, '-h', HOST, '-p', `${at}`, '-k', '', ...settings],
      {
        ...options,
        // After SIGKILL its shared memory would stay.
        endSignal: 'SIGQUIT',
      },
    )
  writeFileSync(join(folder, 'password'), PASSWORD)
  run('initdb', 'primary', '--auth=scram-sha-256', '--pwfile=password', '--locale=C', '-E', 'UTF8')
  const waits = standbys > 0 ? ['--synchronous_standby_names=*'] : []
  const pids = [await start('primary', port, ...waits)]
  if (standbys > 0) {
    const primary = ['--host', HOST, '--port', `${port}`]
    run('pg_basebackup', '-D', 'standby', '--write-recovery-conf', '--checkpoint=fast', ...primary)
    pids.push(await start('standby', port + 1))
  }
  const connection = { host: HOST, port, user: 'bench', password: PASSWORD, database: 'postgres' }
  return { setups: [{ store: 'postgres', connection, standbys }], pids }
}
