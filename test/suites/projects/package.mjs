// `npm run test:package -- [tarball] [git] [Dockerfile]`: installs Quorate outside the checkout, by default in all three
// ways, and uses each part that needs further files or packages.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { LocalCluster } from '../../../dist/cli/local/cluster.js'
import { LocalProcess, WAIT_MS_MAX } from '../../../dist/cli/local/process.js'
import { ENTRY_POINTS, LIBRARY } from '../../../scripts/entry-points.mjs'
import { INSTALLS } from './installs.mjs'

const PAGE_URL = /http:\/\/127\.0\.0\.1:\d+\//

const CHECKS = {
  async 'each entry point has the exports of its source, by import and require'({ home }) {
    for (const { name, specifier } of ENTRY_POINTS) {
      const expected = Object.keys(await import(pathToFileURL(LIBRARY[name])))
      for (const load of ['import', 'require']) {
        const code = `Promise.resolve(${load}('${specifier}')).then((all) => console.log(Object.keys(all).sort().join()))`
        assert.equal(await output(home, process.execPath, '-e', code), `${expected}\n`)
      }
    }
  },

  async 'dev serves keys, the dashboard, the playground and incidents'(site) {
    const dev = site.start('dev --base-port 0 --data-dir raft')
    const endpoints = await dev.logs(/--endpoints \S+(?=\s)/)
    await putAndGet(site, endpoints)
    const url = await dev.logs(PAGE_URL)
    await servesPage(url)
    await servesPage(`${url}playground/`)
    await site.run(`incident save --dir incident ${endpoints} --command-timeout 60s`)
    const opened = site.start('incident open incident')
    await servesPage(await opened.logs(PAGE_URL))
    assert.doesNotMatch(opened.log, /another build|not replayed/)
  },

  async 'dev runs PBFT'(site) {
    const dev = site.start('dev --protocol pbft --base-port 0 --data-dir pbft')
    await putAndGet(site, await dev.logs(/(?<=quorate put hello world ).+(?=\n)/))
  },

  async 'bin/etcd serves JSON, hashes passwords and saves a backup'(site) {
    const cluster = await LocalCluster.start({ nodes: 1, program: join(site.home, 'bin/etcd') })
    try {
      const flags = `--endpoints ${cluster.endpoints} --command-timeout 60s`
      const request = { method: 'POST', body: '{ "key": "YQ==", "value": "Yg==" }' }
      await fetch(`${cluster.node('n1').clientUrl}/v3/kv/put`, request)
      assert.equal(await site.run(`get a ${flags}`), 'a\nb\n')
      await site.run(`user add root:secret ${flags}`)
      await site.run(`snapshot save backup.db ${flags}`)
      await site.run('snapshot restore backup.db --data-dir restored')
    } finally {
      await cluster.close()
    }
  },

  async 'pki creates certificates, and serve reads YAML'({ run, folder }) {
    await run('pki --nodes n1,n2,n3 --dir pki')
    assert.match(readFileSync(join(folder, 'pki/n1.crt'), 'utf8'), /BEGIN CERTIFICATE/)
    writeFileSync(join(folder, 'node.yaml'), 'name: from-yaml\n')
    assert.match(await run('serve --config-file node.yaml --check-config'), /from-yaml/)
  },

  async 'sim runs in workers, and check reads its history'({ run }) {
    assert.match(await run('sim --seeds 1..2 --for 2s --jobs 2'), /2 passed, 0 failed/)
    assert.match(
      await run('sim --whole-nodes --seeds 1..2 --for 2s --jobs 2'),
      /2 passed, 0 failed/,
    )
    await run('sim --seed 1 --for 1s --faults none --history history.jsonl')
    assert.match(await run('check history.jsonl'), /linearizable/)
  },

  async 'explore searches a world'({ run }) {
    assert.match(await run('explore --world smallest'), /the whole space/)
  },

  'dist has only bundles, types and pages'({ home }) {
    const dist = join(home, 'dist')
    assert.deepEqual(readdirSync(dist).sort(), ['modules', 'program', 'types', 'web'])
    const current = JSON.parse(readFileSync(join(dist, 'program/files.json'), 'utf8'))
    const isOld = (file) => file.endsWith('.cjs') && !current.includes(file)
    assert.deepEqual(readdirSync(join(dist, 'program')).filter(isOld), [])
  },
}

async function output(cwd, program, ...args) {
  return (await promisify(execFile)(program, args, { cwd, timeout: WAIT_MS_MAX })).stdout
}

async function putAndGet({ run }, flags) {
  await run(`put hello world ${flags} --command-timeout 60s`)
  assert.equal(await run(`get hello ${flags} --command-timeout 60s`), 'hello\nworld\n')
}

/** Fetches the page, the scripts and styles that it names, and those that they name. */
async function servesPage(url) {
  const paths = new Set([''])
  for (const path of paths) {
    const response = await fetch(url + path, { headers: { accept: 'text/html' } })
    assert.equal(response.status, 200, url + path)
    for (const [name] of (await response.text()).matchAll(/(?<=["`/])[\w-]+-[\w-]{8}\.(js|css)\b/g))
      paths.add(`assets/${name}`)
  }
  assert.ok(paths.size > 2, `${url} names no script and style`)
}

function sizeOf(home) {
  const files = readdirSync(home, { recursive: true })
    .filter((path) => !path.startsWith('node_modules'))
    .map((path) => statSync(join(home, path)))
    .filter((stats) => stats.isFile())
  const bytes = files.reduce((sum, { size }) => sum + size, 0)
  return `${(bytes / 1e6).toFixed(1)} MB in ${files.length} files`
}

/** Returns whether the check has passed. Ends the commands that it has started. */
async function passes(title, check, { folder, home, quorate }) {
  const started = []
  const run = (line) => output(folder, quorate, ...line.split(' '))
  const start = (line) => {
    started.push(new LocalProcess([quorate, ...line.split(' ')], { cwd: folder }))
    return started.at(-1)
  }
  try {
    await check({ folder, home, run, start })
    console.log(`ok     ${title}`)
    return true
  } catch (error) {
    console.log(`FAILED ${title}\n${error.message}\n${error.stdout ?? ''}`)
    return false
  } finally {
    await Promise.all(started.map((one) => one.stop('SIGTERM')))
  }
}

const ways = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(INSTALLS)
if (!ways.every((way) => Object.hasOwn(INSTALLS, way))) {
  console.error(`package: expected some of: ${Object.keys(INSTALLS).join(', ')}`)
  process.exit(2)
}
const results = []
for (const way of ways) {
  const folder = mkdtempSync(join(tmpdir(), 'quorate-package-'))
  try {
    const installed = { folder, ...INSTALLS[way](folder) }
    console.log(`${way}: ${sizeOf(installed.home)}`)
    for (const [title, check] of Object.entries(CHECKS))
      results.push(await passes(title, check, installed))
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
const failed = results.filter((passed) => !passed).length
console.log(`package: ${results.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = failed === 0 ? 0 : 1
