/** Runs the manual's code blocks for ephemeral disks together, as processes, against MinIO. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { MAIN } from '../../process/support/cluster.js'
import { startMinio } from './minio.mjs'

const DEPLOYS = 5
const OUTAGE_MS = 2_000
const POLL = { timeout: 120_000 }
const ARCHIVE = 's3://bucket/app'

function blockOf(page: string, text: string): string {
  const blocks = readFileSync(page, 'utf8').match(/(?<=^```js\n).*?(?=^```)/gms) ?? []
  const found = blocks.filter((block) => block.includes(text))
  expect(found).toHaveLength(1)
  return found[0]!
}

const PRELUDE = `import { indexed, openTables, table } from '${pathToFileURL('dist/modules/tables.js')}'
  const layout = { users: indexed(table(), { mail: { on: ['mail'], unique: true } }) }\n`
/** As a build that renders a page: it creates a store, and adds the index. */
const BUILD = `const db = openTables({ dataDir: '.data' }, layout)
  await db.open()
  while ((await db.indexes())[0].state !== 'ready');
  await db.close()`
/** Prints the key of each acknowledged row. Keys are random, so no later instance rewrites a lost row. */
const WRITE = `for (;;) {
  const key = crypto.randomUUID()
  await db.write(({ users }) => users.set(key, { mail: key })).then(() => console.log(key), () => {})
  await new Promise((resolve) => setTimeout(resolve, 20))
}`

function node(cwd: string, ...args: string[]) {
  const child = execFile(process.execPath, args, { cwd, maxBuffer: 2 ** 26 })
  onTestFinished(() => void child.kill('SIGKILL'))
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name]!.on('data', (text) => {
      output[name] += text
    })
  const exited = once(child, 'close').then(([code]) => ({ code, ...output }))
  return { child, exited, lines: () => output.stdout.split('\n').slice(0, -1) }
}

const script = (disk: string, code: string) =>
  node(disk, '--input-type=module', '-e', PRELUDE + code)

async function outputOf({ exited }: ReturnType<typeof node>): Promise<string> {
  const { code, stdout, stderr } = await exited
  expect(code, stderr).toBe(0)
  return stdout
}

/** Routes the children's requests through a proxy, which returns 503 during an outage. */
async function proxyTo(port: number) {
  const outage = { until: 0, rejected: 0 }
  const server = createServer((incoming, response) => {
    if (performance.now() < outage.until) {
      outage.rejected++
      return void response.writeHead(503).end('<Error><Code>SlowDown</Code></Error>')
    }
    const { method, headers, url: path } = incoming
    const forwarded = request({ host: '127.0.0.1', port, method, headers, path }, (reply) =>
      reply.pipe(response.writeHead(reply.statusCode!, reply.headers)),
    )
    incoming.pipe(forwarded.on('error', () => response.destroy()))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  process.env.AWS_ENDPOINT_URL = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return outage
}

it('loses no row and does not fork in five deploys with an outage at each shutdown', async () => {
  const application = blockOf('docs/archive.md', 'SIGTERM') + WRITE
  const localCheck = blockOf('docs/tables/migrations.md', 'no rows were checked')
  const scratchCheck = blockOf('docs/tables/migrations.md', 'mkdtemp')
  const minio = await startMinio()
  onTestFinished(minio.close)
  const outage = await proxyTo(minio.port)
  const newDisk = () => mkdtempSync(join(minio.root, 'disk-'))
  const acknowledged: string[] = []

  type Instance = ReturnType<typeof node>
  async function untilWriting(instance: Instance): Promise<Instance> {
    const before = instance.lines().length
    await expect.poll(() => instance.lines().length, POLL).toBeGreaterThan(before + 5)
    return instance
  }
  async function stopDuringOutage(instance: Instance, ms: number): Promise<void> {
    Object.assign(outage, { until: Number.POSITIVE_INFINITY, rejected: 0 })
    await untilWriting(instance)
    outage.until = performance.now() + ms
    instance.child.kill('SIGTERM')
    await instance.exited
    expect(outage.rejected).toBeGreaterThan(0)
    outage.until = 0
  }
  const check = () => script(newDisk(), scratchCheck).exited

  expect(await check()).toMatchObject({ code: 1, stderr: expect.stringContaining('no archive') })
  let instance = await untilWriting(script(newDisk(), application))
  await expect.poll(check, POLL).toMatchObject({ code: 0 })
  for (let deploy = 0; deploy < DEPLOYS; deploy++) {
    const disk = newDisk()
    await outputOf(script(disk, BUILD))
    expect(await script(disk, localCheck).exited).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('no rows'),
    })
    await outputOf(script(disk, scratchCheck))
    await stopDuringOutage(instance, OUTAGE_MS)
    await outputOf(instance)
    acknowledged.push(...instance.lines())
    instance = await untilWriting(script(disk, application))
  }
  // An outage beyond the deadline must show in the exit code.
  await stopDuringOutage(instance, Number.POSITIVE_INFINITY)
  expect(await instance.exited).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('may lack'),
  })

  const quorate = (...args: string[]) => outputOf(node(minio.root, MAIN, ...args))
  expect(JSON.parse(await quorate('snapshot', 'list', ARCHIVE, '--verify', '--json'))).toHaveLength(
    1,
  )
  await quorate('snapshot', 'restore', ARCHIVE, '--name=n1', '--data-dir=restored')
  const rows = await quorate('tables', 'export', '--data-dir=restored')
  expect(acknowledged.filter((key) => !rows.includes(key))).toEqual([])
}, 600_000)
