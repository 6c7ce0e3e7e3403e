// `node test/suites/projects/stacks.mjs [--only PATTERN] [--in FOLDER]`, after a build: the files and commands of
// docs/tables/stacks.md, with the packed package and the real tools. `--in` keeps the installed tools in that folder
// for the next run.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { reservePorts } from '../../../dist/cli/local/ports.js'
import { LocalProcess, POLL_MS, WAIT_MS_MAX } from '../../../dist/cli/local/process.js'
import { readHolder } from '../../../dist/client/holder.js'
import { stepsOf } from '../tutorial/page.mjs'

const TOOLS = `next@16 react@19 react-dom@19 vite@8 fastify@5 express@5 nodemon@3 pm2@7 esbuild@0.28 vitest@4 jest@30`
/** No tool may report its use, or look for updates. */
const QUIET = {
  NEXT_TELEMETRY_DISABLED: '1',
  NO_UPDATE_NOTIFIER: '1',
  npm_config_update_notifier: 'false',
  PM2_DISCRETE_MODE: 'true',
  PM2_DISABLE_VERSION_CHECK: 'true',
  NO_COLOR: '1',
}
const BUILD_MS_MAX = 600_000
const CHECKOUT = resolve(import.meta.dirname, '../../..')
const read = (page) => fs.readFileSync(join(CHECKOUT, page), 'utf8')
const PAGE = read('docs/tables/stacks.md')
/** These have further commands for the same project. */
const PAGES = [
  PAGE,

  read('docs/tables/production.md'),
].join('')
const FILES = new Map(stepsOf(PAGE).map(({ file, text }) => [file, text]))

const NEXT = ['app/visit/route.js', 'instrumentation.js']
const VITE_SERVER = `
import { createServer as createHttp } from 'node:http'
import { createServer } from 'vite'
const vite = await createServer({ server: { middlewareMode: true, ws: false }, appType: 'custom' })
createHttp((request, response) => vite.middlewares(request, response, async () => {
  const { render } = await vite.ssrLoadModule('/entry-server.js')
  response.end(/\\d+/.exec(await render())[0])
})).listen(process.env.PORT)
`
const JEST_TEST = `
const { queue, table, testTables } = require('quorate/tables')
test('a job under fake timers', async () => {
  const db = testTables({ sent: table(), mail: queue() })
  db.work('mail', (to, job) => job.finish(({ sent }) => sent.set(to, true)))
  await db.write(({ mail }) => mail.add('ada', { at: new Date(db.now() + 60_000) }))
  await db.advance(60_000)
  expect(await db.read(({ sent }) => sent.list())).toEqual([['ada', true]])
  await db.close()
})
`

const STACKS = {
  async 'next dev runs an edited handler, beside a script'(project) {
    project.save(...NEXT, 'report.js')
    const server = project.start('npx next dev', '--hostname 127.0.0.1')
    await project.runsEditedHandlers(server)
    assert.equal(await project.run('node report.js'), `${project.visits} visits\n`)
  },

  async 'next build touches no data, and its standalone server runs elsewhere'(project) {
    project.save(...NEXT, 'next.config.js')
    assert.doesNotMatch(await project.run('npx next build'), /warning/i)
    assert.ok(!fs.existsSync(project.path('.data')))
    const shipped = project.ship('.next/standalone')
    const server = shipped.start('DATA_DIR=$PWD/.data node .next/standalone/server.js')
    await shipped.visit(server)
    await server.logs('sent: visit 1')
    assert.ok(fs.existsSync(shipped.path('.data/node.json')))
  },

  async "Vite's SSR runs an edited handler, and keeps the data to itself"(project) {
    project.save('entry-server.js', 'vite.config.js')
    project.write('vite-server.js', VITE_SERVER)
    await project.runsEditedHandlers(project.spawn('node vite-server.js'))
    const statusOf = async (path) =>
      (await fetch(`http://localhost:${project.port}/${path}`)).status
    assert.deepEqual([await statusOf('package.json'), await statusOf('.data/lock')], [200, 403])
  },

  'nodemon restarts Fastify once for each edit': (project) => underNodemon(project, 'server.js'),
  'nodemon restarts Express once for each edit': (project) => underNodemon(project, 'express.js'),

  async 'four workers of PM2 are reloaded under load, and no request fails'(project) {
    project.save('server.js', 'ecosystem.config.cjs', 'report.js')
    const workers = async () =>
      JSON.parse(await project.finish('npx pm2 jlist')).map(({ pid }) => pid)
    project.atEnd = () => project.finish('npx pm2 kill')
    await project.run('npx pm2 start ecosystem.config.cjs')
    await project.visit()
    const counts = [1]
    let isOver = false
    const load = Promise.all(
      [1, 2, 3, 4].map(async () => {
        for (; !isOver; await sleep(20)) counts.push(await project.post())
      }),
    )
    try {
      for (const _ of [1, 2]) {
        const before = await workers()
        await Promise.race([load, project.run('npx pm2 reload app')])
        const after = await workers()
        assert.equal(after.filter((pid) => pid > 0 && !before.includes(pid)).length, 4)
        assert.match(await project.run('node report.js'), /^\d+ visits\n$/)
      }
    } finally {
      isOver = true
    }
    await load
    assert.deepEqual(
      counts.sort((a, b) => a - b),
      counts.map((_, at) => at + 1),
    )
    return `${counts.length} requests`
  },

  async 'a single file by esbuild runs without packages, beside a script that has them'(project) {
    project.save('server.js', 'report.js')
    await project.run(/npx esbuild .*/.exec(PAGE)[0])
    project.write(
      'script.js',
      `import('./db.js').then(({ db, visit }) => db.write(visit)).then(console.log)`,
    )
    await project.finish('npx esbuild script.js --bundle --platform=node --outfile=out/script.cjs')
    const shipped = project.ship('out')
    await shipped.visit(shipped.spawn('node out/server.mjs'))
    assert.equal(await shipped.finish('node out/script.cjs'), '2\n')
    const dataDir = shipped.path('.data')
    assert.equal(await project.finish(`DATA_DIR=${dataDir} node report.js`), '2 visits\n')
    await shipped.stop()
    assert.equal(await shipped.finish('node out/script.cjs'), '3\n')
  },

  async 'tests run under the fake timers of Vitest and Jest'(project) {
    project.save('visit.test.js')
    assert.match(await project.run('npx vitest run'), /1 passed/)
    project.write('job.test.cjs', JEST_TEST)
    project.write('jest.config.cjs', 'module.exports = { fakeTimers: { enableGlobally: true } }')
    assert.match(await project.finish('npx jest job.test'), /1 passed/)
    assert.ok(!fs.existsSync(project.path('.data')))
  },

  async 'a backup of a running program is restored'(project) {
    project.save('server.js', 'report.js')
    await project.visit(project.spawn('node server.js'))
    await project.run('npx quorate snapshot save app.backup --data-dir .data')
    await project.stop()
    project.edit('db.js', '{ dataDir', `{ restoreFrom: 'app.backup', dataDir`)
    assert.equal(await project.finish('DATA_DIR=.restored node report.js'), '1 visits\n')
  },

  async 'quorate serve goes on with the directory'(project) {
    project.save('report.js')
    project.write('visit.js', `import { db, visit } from './db.js'\nawait db.write(visit)`)
    await project.finish('node visit.js')
    const [client, peer] = [1, 2].map((at) => `127.0.0.1:${project.port + at}`)
    const ports = `--listen-client-urls http://${client} --listen-peer-urls http://${peer}`
    const server = project.start('npx quorate serve --name n1 --data-dir .data', ports)
    project.edit('db.js', /\{ dataDir.*?\}/, `{ endpoints: ['${client}'] }`)
    await server.logs('ready to serve')
    assert.equal(await project.run('node report.js'), '1 visits\n')
  },
}

async function underNodemon(project, file) {
  project.write('server.js', FILES.get(file))
  project.save('report.js')
  const server = project.start('npx nodemon --signal SIGTERM server.js')
  await project.visit(server)
  const holder = () => readHolder(project.path('.data'))
  const before = holder().name
  project.edit('jobs.js', 'sent', 'posted')
  await until('the restart', () => (holder()?.name ?? before) !== before)
  await project.visit(server)
  await server.logs('posted: visit 2')
  assert.equal(await project.run('node report.js'), '2 visits\n')
  assert.equal(server.log.match(/restarting due to changes/g).length, 1)
}

async function until(what, isSo) {
  for (const end = performance.now() + WAIT_MS_MAX; !(await isSo()); await sleep(10 * POLL_MS))
    assert.ok(performance.now() < end, `waited in vain for ${what}`)
}

class Project {
  visits = 0
  atEnd = () => {}
  #processes = []
  #shipped = null

  constructor(folder, port) {
    this.folder = folder
    this.port = port
  }

  path = (name) => join(this.folder, name)

  write(name, text) {
    fs.mkdirSync(dirname(this.path(name)), { recursive: true })
    fs.writeFileSync(this.path(name), text)
  }

  save(...names) {
    for (const name of names) this.write(name, FILES.get(name))
  }

  edit(name, old, text) {
    this.write(name, fs.readFileSync(this.path(name), 'utf8').replace(old, text))
  }

  /** Returns a project that has only this folder, and no packages above it. */
  ship(name) {
    this.#shipped = new Project(fs.mkdtempSync(join(tmpdir(), 'quorate-shipped-')), this.port)
    fs.cpSync(this.path(name), this.#shipped.path(name), {
      recursive: true,
      verbatimSymlinks: true,
    })
    return this.#shipped
  }

  /** It has a process group of its own, so that its children end with it. */
  spawn(line) {
    const env = { ...QUIET, PORT: this.port, HOSTNAME: '127.0.0.1', PM2_HOME: this.path('.pm2') }
    const process = new LocalProcess(['setsid', 'sh', '-c', line], { cwd: this.folder, env })
    this.#processes.push(process)
    return process
  }

  /** Starts a command of the page. */
  start(line, more = '') {
    assert.ok(PAGES.includes(`\n    ${line}\n`), `no page has the command ${line}`)
    return this.spawn(`${line} ${more}`)
  }

  run = (line) => this.#outputOf(this.start(line))
  finish = (line) => this.#outputOf(this.spawn(line))

  async #outputOf(process) {
    assert.equal(await process.exited(BUILD_MS_MAX), 0, process.log)
    return process.log
  }

  /** Each on a new connection: a server that stops may close an idle one just as it is used again. */
  post() {
    return new Promise((resolve, reject) => {
      const url = `http://localhost:${this.port}/visit`
      request(url, { method: 'POST', agent: false }, async (response) => {
        const text = (await response.toArray()).join('')
        if (response.statusCode === 200) resolve(Number(text))
        else reject(new Error(`${response.statusCode} ${text.slice(0, 2_000)}`))
      })
        .on('error', reject)
        .end()
    })
  }

  /** Waits until the server listens. */
  async visit(server) {
    let count
    await until('the server', async () => {
      assert.notEqual(server?.alive, false, 'the server has ended')
      count = await this.post().catch((error) => assert.equal(error.code, 'ECONNREFUSED', error))
      return count !== undefined
    })
    assert.equal(count, ++this.visits)
  }

  /** Edits the handler, then the module that opens the tables, and then the handler again. */
  async runsEditedHandlers(server) {
    const isRun = async (text) => {
      await this.visit(server)
      const line = await server.logs(new RegExp(`\\w+: \\w+ ${this.visits}\\n`))
      return line.startsWith(text)
    }
    assert.ok(await isRun('sent: visit'))
    for (const [file, old, text, line] of [
      ['jobs.js', 'sent', 'posted', 'posted: visit'],
      ['db.js', '`visit ', '`call ', 'posted: call'],
      ['jobs.js', 'posted', 'mailed', 'mailed: call'],
    ]) {
      this.edit(file, old, text)
      await until(line, () => isRun(line))
      for (let more = 0; more < 5; more++) assert.ok(await isRun(line), 'an old handler has run')
    }
  }

  async stop() {
    for (const { child, alive } of this.#processes) if (alive) process.kill(-child.pid, 'SIGKILL')
    await Promise.all(this.#processes.map((one) => one.exited()))
  }

  /** Returns the output of all its processes. */
  async remove() {
    await this.atEnd()
    await this.stop()
    const logs = this.#processes.map(({ log }) => log.slice(-4_000)).join('')
    fs.rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 })
    return logs + ((await this.#shipped?.remove()) ?? '')
  }
}

function install(root) {
  const npm = (cwd, ...args) =>
    execFileSync('npm', [...args, '--silent'], {
      cwd,
      encoding: 'utf8',
      env: { ...process.env, ...QUIET },
    })
  const packed = npm(CHECKOUT, 'pack', '--ignore-scripts', '--pack-destination', root)
  fs.rmSync(join(root, 'node_modules/quorate'), { recursive: true, force: true })
  fs.writeFileSync(join(root, 'package.json'), '{ "private": true }')
  const name = `./${packed.trim().split('\n').at(-1)}`
  npm(root, 'install', '--no-audit', '--no-fund', '--prefer-offline', name, ...TOOLS.split(' '))
}

const { values } = parseArgs({ options: { only: { type: 'string' }, in: { type: 'string' } } })
const stacks = Object.entries(STACKS).filter(([name]) => new RegExp(values.only ?? '').test(name))
assert.ok(stacks.length > 0, `--only matches none of: ${Object.keys(STACKS).join('; ')}`)
const root = resolve(values.in ?? fs.mkdtempSync(join(tmpdir(), 'quorate-stacks-')))
const ports = await reservePorts()
let failed = 0
try {
  fs.mkdirSync(join(root, 'tools'), { recursive: true })
  install(join(root, 'tools'))
  for (const [name, check] of stacks) {
    const project = new Project(fs.mkdtempSync(join(root, 'project-')), ports.from)
    // Hard links, since Next.js follows no symbolic link out of a project.
    execFileSync('cp', ['-al', join(root, 'tools/node_modules'), project.folder])
    project.write('package.json', '{ "private": true, "type": "module" }')
    project.save('db.js', 'jobs.js')
    const result = await check(project).catch((error) => error)
    const logs = await project.remove()
    if (result instanceof Error) failed++
    if (result instanceof Error) console.log(`FAILED ${name}\n${result.stack}\n${logs}`)
    else console.log(`ok     ${name}${result === undefined ? '' : `: ${result}`}`)
  }
} finally {
  if (values.in === undefined) fs.rmSync(root, { recursive: true, force: true })
}
console.log(`stacks: ${stacks.length - failed} passed, ${failed} failed, 0 skipped`)
process.exit(failed === 0 ? 0 : 1)
