/** Each recipe of the page on migrations, and its rollback, as rolling deploys of three embedded members that write. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createNode } from 'quorate'
import { openTables, table } from 'quorate/tables'
import { expect, it, onTestFinished } from 'vitest'
import { pick, seededRandom } from '../../../src/base/random.js'
import { LocalCluster } from '../../../src/cli/local/cluster.js'
import { LocalProcess, POLL_MS, WAIT_MS_MAX } from '../../../src/cli/local/process.js'
import type { Any, Row } from '../model/program.ts'
import { codeOf, evaluate, RECIPES, RELEASES, recipeOf } from './page.ts'

const ROWS = 1_100
const WRITES_PER_STEP = 5
const CLIENTS = 6
const PASSING = ['Unavailable', 'Indeterminate', 'Closed']
const random = seededRandom(Number(process.env.FIRST_SEED || 1))
const keys = Array.from({ length: ROWS }, (_, n) => `u${n}`)
/** The load leaves most rows to the rewrite. */
const hot = keys.filter((_, n) => n % 10 === 0)

/** What a row means, in whichever shape it is stored. */
const meaningOf = ({ name, mail, email, zip, visits, plan = 'free' }: Row): Row => ({
  ...{ name: name || 'anonymous', mail: (email ?? mail).toLowerCase(), zip: Number(zip) },
  ...{ visits, plan },
})

/** A row as the code of a release writes it. */
function rowOf(title: string, release: string, n: number): Row {
  const row = {
    name: n % 2 ? '' : `n${n % 3}`,
    mail: `U${n}@x`,
    zip: n % 7,
    fax: 'f',
    visits: n % 5,
  }
  if (release === 'original' || release === 'widened') return row
  const { mail, fax, ...rest } = row
  return {
    'Add a field': { ...row, plan: `plan ${n % 3}` },
    'Rename a field': { ...rest, fax, email: mail },
    'Change the type of a field': { ...row, zip: String(row.zip) },
    'Remove a field': { ...rest, mail },
    'Make a schema stricter': { ...row, name: `n${n % 3}` },
    'Make a field unique': row,
  }[title]!
}

function start(title: string, release: string, place: object) {
  const script = join(import.meta.dirname, 'instance.ts')
  const own = new LocalProcess([process.execPath, script, title, release, JSON.stringify(place)])
  onTestFinished(() => void own.child.kill('SIGKILL'))
  const waiting: ((answer: Row) => void)[] = []
  own.child.on('message', (answer: Row) => waiting[answer.id]!(answer))
  async function call(...words: unknown[]): Promise<Any> {
    await own.logs('listening')
    const { value, error } = await new Promise<Row>((resolve) => {
      own.child.send([waiting.push(resolve) - 1, ...words], () => {})
      void own.ended.then(() => resolve({ error: { kind: 'Closed', stack: own.failure } }))
    })
    if (error) throw Object.assign(new Error(`${release}: ${error.stack}`), { kind: error.kind })
    return value
  }
  return { release, own, call, writes: 0, opened: call('open') }
}

it.each(RECIPES)(
  '%s: no change is lost, and each index agrees with the reads',
  { timeout: 1_800_000 },
  async (title) => {
    const recipe = await recipeOf(title)
    const cluster = await LocalCluster.create({ protocol: 'raft' })
    onTestFinished(() => cluster.close())
    const peers = Object.fromEntries(
      cluster.nodes.map(({ name, peerUrl }) => [name, new URL(peerUrl).host]),
    )
    const places = cluster.nodes.map(({ name, dataDir }) => ({
      name,
      dataDir,
      peers,
      listenPeer: peers[name],
    }))
    const instances = places.map((place) => start(title, 'original', place))
    await Promise.all(instances.map(({ opened }) => opened))
    const rows = keys.map((key, n) => [key, rowOf(title, 'original', n)] as const)
    const twins = ['twin', 'twin', 'TWIN'].map((mail, n) => [`twin${n}`, { ...rows[0]![1], mail }])
    await instances[0]!.call('fill', [...rows, ...twins])
    const model = new Map(rows.map(([key, row]) => [key, meaningOf(row)]))
    let serial = ROWS

    /** Repeats a request until it is acknowledged, as a client behind a load balancer does. */
    async function write(key: string): Promise<void> {
      const [n, method] = [serial++, pick(random, ['update', 'update', 'set'])]
      for (; ; await sleep(POLL_MS)) {
        const instance = pick(random, instances)
        if (!instance.own.log.includes('listening')) continue
        const all = Object.entries(rowOf(title, instance.release, n))
        const given = Object.fromEntries(method === 'set' ? all : [pick(random, all)])
        const done = await instance.call('write', `${n}`, method, key, given).catch((error) => {
          if (!PASSING.includes(error.kind)) throw error
        })
        if (done === undefined) continue
        expect(meaningOf(done.before), key).toEqual(model.get(key))
        model.set(key, meaningOf({ ...(method === 'update' && model.get(key)), ...done.fields }))
        instance.writes++
        return
      }
    }
    async function underLoad(work: () => Promise<void>): Promise<void> {
      let isOver = false
      const clients = Array.from({ length: CLIENTS }, async (_, client) => {
        const own = hot.filter((_, at) => at % CLIENTS === client)
        while (!isOver) await write(pick(random, own))
      })
      await Promise.all([...clients, work().finally(() => (isOver = true))])
    }
    async function replace(at: number, release: string): Promise<void> {
      instances[at] = start(title, release, places[at]!)
      await instances[at].opened
      for (const instance of instances) instance.writes = 0
      await expect
        .poll(() => Math.min(...instances.map(({ writes }) => writes)), { timeout: WAIT_MS_MAX })
        .toBeGreaterThanOrEqual(WRITES_PER_STEP)
    }
    async function deploy(release: string): Promise<void> {
      for (const [at, { own }] of instances.entries()) {
        expect(await own.stop('SIGTERM'), own.log).toBe(0)
        await replace(at, release)
      }
    }
    async function rewrite(name: string): Promise<void> {
      const at = pick(random, [0, 1, 2])
      const { call, release } = instances[at]!
      await expect(call('dieIn', name, pick(random, [0, 5, 20]))).rejects.toThrow('SIGKILL')
      await replace(at, release)
      const { changed, ...report } = await pick(random, instances).call('run', name)
      expect(report).toMatchObject({ rows: ROWS + twins.length, rejected: 0, duplicates: 0 })
      expect(changed, 'rows that the kill has left').toBeGreaterThan(0)
    }
    async function check(): Promise<Row[]> {
      const stored = new Map<string, Row>(await instances[0]!.call('check'))
      expect(keys.map((key) => [key, meaningOf(stored.get(key)!)])).toEqual([...model])
      return [...stored.values()]
    }

    const releases = RELEASES.filter((name) => name in recipe)
    await underLoad(async () => {
      for (const release of releases.slice(1)) {
        await deploy(release)
        if (release === 'changed') await rewrite('migrate')
      }
    })
    for (const row of await check()) expect(row).toEqual(recipe[releases.at(-1)!].schema.parse(row))
    await underLoad(async () => {
      for (const release of releases.slice(0, -1).reverse()) {
        await deploy(release)
        if (release === 'widened') await rewrite('undo')
      }
      await instances[0]!.call('dropOthers')
    })
    await check()
  },
)

it.each([
  ['Rename a field', 'mail'],
  ['Change the type of a field', 'zip'],
  ['Make a field unique', 'mail'],
])('%s: its lookup finds the rows of both releases, forward and back', async (title, field) => {
  const recipe = await recipeOf(title)
  const cluster = await LocalCluster.create({ protocol: 'raft' })
  onTestFinished(() => cluster.close())
  await using node = await createNode({ dataDir: join(cluster.root, 'data') })
  const written: Row[] = []
  function open(release: string, users: Any) {
    const db: Any = openTables(node, { users })
    async function add(): Promise<void> {
      const n = written.push(rowOf(title, 'original', written.length)) - 1
      await db.write(({ users }: Any) => users.set(`u${n}`, rowOf(title, release, n)))
    }
    return { db, add, [Symbol.asyncDispose]: () => db.close() }
  }
  /** Deploys `to`, with new indexes, beside `from`, and then rewrites the table. */
  async function deploy(from: string, to: string, rewrite: string): Promise<void> {
    const lookup = `${codeOf(title, 1)}\nreturn { find, users: typeof users === 'undefined' ? changed : users }`
    const { find, users } = await evaluate(lookup, { changed: recipe[to] })
    await using old = open(from, table(recipe[from].schema))
    await old.add()
    await using next = open(to, users)
    const findsAll = async () => {
      for (const { [field]: value } of written) {
        const wanted = written.flatMap((row, n) => (row[field] === value ? `u${n}` : []))
        expect([...(await find(next.db, value)).keys()].sort()).toEqual(wanted)
      }
    }
    const count = () => next.db.read(({ users }: Any) => users.by[field].count())
    await expect(count()).rejects.toThrow('allowIncomplete')
    await next.add()
    await old.add()
    await findsAll()
    await recipe[rewrite](next.db)
    await findsAll()
    await count()
    // A rollback begins: the old release writes again.
    await old.add()
    await findsAll()
    await next.db.close()
    for (const { name } of await old.db.indexes()) await old.db.dropIndex('users', name)
  }
  await deploy('widened' in recipe ? 'widened' : 'original', 'changed', 'migrate')
  if ('undo' in recipe) await deploy('changed', 'widened', 'undo')
})

it('the check before a deploy fails for duplicates, and adds no index', async () => {
  const cluster = await LocalCluster.create({ protocol: 'raft' })
  onTestFinished(() => cluster.close())
  const open = (_: unknown, layout: Any) =>
    openTables({ dataDir: join(cluster.root, 'data') }, layout)
  const old = open(null, { users: table() })
  await old.write(({ users }: Any) =>
    ['a', 'b'].map((key) => users.set(key, rowOf('', 'original', 0))),
  )
  await old.close()
  const layout = { users: (await recipeOf('Make a field unique')).changed }
  const names = { openTables: open, layout, process: {}, console: { dir() {} } }
  await evaluate(codeOf('Check before a deploy'), names)
  expect(names.process).toEqual({ exitCode: 1 })
  await using after = open(null, {})
  expect(await after.indexes()).toEqual([])
})

it('the simulated deploy passes, and fails without the widened release', async () => {
  const [code, recipe] = [codeOf('Test a deploy'), await recipeOf('Rename a field')]
  await evaluate(code, recipe)
  // The rollback: the two releases, the two names and the two rewrites change places.
  const { widened, changed, undo, User } = recipe
  const swapped = code.replace(/\be?mail\b/g, (name) => (name === 'mail' ? 'email' : 'mail'))
  await evaluate(swapped, { widened: changed, changed: widened, migrate: undo, Renamed: User })
  await expect(evaluate(code, { ...recipe, widened: recipe.original })).rejects.toThrow(
    'value.mail',
  )
})
