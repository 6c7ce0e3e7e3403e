// Projects as people have them: their files, and the commands that compile and run them.

/** What each project prints once it has read what it wrote. */
export const FOUND = 'found: world'

/** The package, in the folder above the projects. */
export const PACKED = 'quorate.tgz'

const ADDRESS = '127.0.8.1'

const USE_CLIENT = `
async function ask(endpoint: string): Promise<string> {
  const client = new EtcdClient({ endpoints: [endpoint] })
  await client.put('hello', 'world')
  const found = await client.get('hello')
  client.close()
  return 'found: ' + String(found?.value)
}
`
const USE_NODE = `
async function main(): Promise<void> {
  const peers = { n1: '${ADDRESS}:7001' }
  const listenClient = '${ADDRESS}:7002'
  const node = await createNode({ name: 'n1', peers, listenPeer: peers.n1, listenClient, dataDir: 'data' })
  console.log(await ask(listenClient))
  await node.close()
}
`
const IMPORT_NODE = `import { createNode } from 'quorate'\n`
const IMPORT_CLIENT = `import { EtcdClient } from 'quorate/client'\n`
const REQUIRE = `const { createNode } = require('quorate')
const { EtcdClient } = require('quorate/client')
`
const TYPESCRIPT = `${IMPORT_NODE}${IMPORT_CLIENT}${USE_CLIENT}${USE_NODE}main()\n`
const COMMONJS = `${REQUIRE}${untyped(USE_CLIENT + USE_NODE)}`

/** Does this with its node before it prints. */
const withStep = (step) => TYPESCRIPT.replace('  console.log', `${step}\n  console.log`)
/** Uses the other entry points. Each expected error shows that its types were found. */
const ALL_ENTRY_POINTS = `import { checkLinearizable, register } from 'quorate/check'
import { defineMachine, stateMap } from 'quorate/machine'
import { simProtocols, simulate } from 'quorate/sim'
import { openTables, table } from 'quorate/tables'
${withStep(`
  const db = openTables(node, { visits: table<number>() })
  await db.write(async ({ visits }) => visits.set('home', 1))
  const count: number | undefined = await db.read(({ visits }) => visits.get('home'))
  await db.close()
  if (count !== 1) throw new Error('tables: ' + count)
  if (!(node.client instanceof EtcdClient)) throw new Error('two copies of EtcdClient')
  const votes = defineMachine({
    name: 'votes',
    state: { counts: stateMap<number>() },
    commands: { set: ({ counts }, id: string, count: number) => counts.set(id, count) },
  })
  const instance = votes.create()
  instance.apply(votes.operation('set', 'tea', 2).bytes, { index: 1, time: 0 })
  if (instance.state.counts.get('tea') !== 2) throw new Error('machine')
  if (checkLinearizable([], register()).verdict !== 'ok') throw new Error('check')
  if (simProtocols.raft.runSeed({ seed: 1, forMs: 100 }).failure !== null) throw new Error('sim')`)}
export function wrong(): void {
${['createNode', 'new EtcdClient', 'openTables', 'defineMachine', 'checkLinearizable', 'simulate'].map((name) => `  // @ts-expect-error\n  ${name}(1)`).join('\n')}
}
`
const USING = `
  {
    await using client = new EtcdClient({ endpoints: [listenClient] })
    for (const _ of [1, 2]) {
      await using lock = await client.tryLock('l')
      if (lock === null) throw new Error('the lock was not released')
    }
  }`
/** Each on a new connection, and in several packets. */
const LARGE_JSON = `
  await ask(listenClient)
  const args = ['send.mjs', 'http://' + listenClient + '/v3/kv/range']
  if (!(await new Deno.Command('node', { args }).spawn().status).success) Deno.exit(1)`
const SEND_JSON = `
const body = JSON.stringify({ key: 'eHh4'.repeat(100_000), serializable: true })
for (let i = 0; i < 300; i++) {
  const answer = await fetch(process.argv[2], { method: 'POST', body, headers: { connection: 'close' } })
  const text = await answer.text()
  if (!answer.ok) throw new Error(answer.status + ' ' + text)
}
`
const SAVE_BACKUP = `
  await ask(listenClient)
  const { exec } = await import('node:child_process')
  const { promisify } = await import('node:util')
  await promisify(exec)('quorate snapshot save backup.db --endpoints ' + listenClient)
  await promisify(exec)('quorate pki --nodes n1,n2,n3 --dir pki')
  await promisify(exec)('quorate snapshot restore backup.db --data-dir restored')`
/** Loads the code that a client of Raft does without. */
const LOAD_PBFT = `
await readPbftTrust({ clusterFile: 'missing.json', keyFile: 'missing.key' }).catch((error) => {
  if (!error.message.includes('missing.')) throw error
})
`
/** The second tables reach the node of the first through its socket. The program ends by itself. */
const SHARE = `import { openTables, table } from 'quorate/tables'
const open = () => openTables({ dataDir: '.data' }, { words: table<string>() })
const [first, second] = [open(), open()]
await first.write(({ words }) => words.set('hello', 'world'))
await second.open()
await second.read(({ words }) => words.get('hello'))
await first.close()
console.log('found: ' + (await second.read(({ words }) => words.get('hello'))))
`
const YARN_SETTINGS = `enableTelemetry: false
enableImmutableInstalls: false
globalFolder: .yarn/global
`

export const PROJECTS = {
  'TypeScript, commonjs': typescript('commonjs', 'commonjs'),
  'TypeScript, node16, CommonJS': typescript('node16', 'commonjs'),
  'TypeScript, node16, ES modules': typescript('node16', 'module'),
  'TypeScript, nodenext, CommonJS': typescript('nodenext', 'commonjs'),
  'TypeScript, bundler': typescript('esnext', 'module', '--moduleResolution', 'bundler'),
  'TypeScript, await using': {
    ...typescript('node16', 'module'),
    files: { 'main.ts': withStep(USING), 'package.json': '{ "type": "module" }' },
  },
  "Yarn 4 with Plug'n'Play": {
    files: {
      'main.mjs': untyped(withStep(SAVE_BACKUP)),
      'yarn.lock': '',
      '.yarnrc.yml': YARN_SETTINGS,
    },
    steps: [
      ['yarn', 'add', `quorate@file:../${PACKED}`],
      ['yarn', 'node', 'main.mjs'],
    ],
  },
  'Jest with default settings': {
    files: { 'main.test.js': `${COMMONJS}test('writes and reads', main, 60_000)\n` },
    steps: [['jest']],
  },
  'esbuild, a node': {
    files: { 'main.ts': TYPESCRIPT },
    steps: [esbuild('main.ts', 'cjs', 'main.cjs', '--packages=external'), ['node', 'main.cjs']],
  },
  'esbuild, a client': {
    files: {
      'client.ts': `${IMPORT_CLIENT}${USE_CLIENT}export { ask }\n`,
      'main.mjs': `${IMPORT_NODE}import { ask } from './client.mjs'\n${untyped(USE_NODE)}main()\n`,
    },
    steps: [esbuild('client.ts', 'esm', 'client.mjs'), ['node', 'main.mjs']],
  },
  'esbuild, a client as CommonJS': {
    files: {
      'client.ts': `${IMPORT_CLIENT}${USE_CLIENT}export { ask }\nexport * from 'quorate/client'\n`,
      'main.mjs': `${IMPORT_NODE}import { ask, readPbftTrust } from './client.cjs'\n${LOAD_PBFT}${untyped(USE_NODE)}main()\n`,
    },
    steps: [esbuild('client.ts', 'cjs', 'client.cjs'), ['node', 'main.mjs']],
  },
  'esbuild, a client by require': {
    files: {
      'client.js': `const { EtcdClient } = require('quorate/client')${untyped(USE_CLIENT)}exports.ask = ask\n`,
      'main.mjs': `${IMPORT_NODE}import { ask } from './client.cjs'\n${untyped(USE_NODE)}main()\n`,
    },
    steps: [esbuild('client.js', 'cjs', 'client.cjs'), ['node', 'main.mjs']],
  },
  Bun: { files: { 'main.ts': TYPESCRIPT }, steps: [['bun', 'main.ts']] },
  'Bun, a shared directory': { files: { 'main.ts': SHARE }, steps: [['bun', 'main.ts']] },
  'Deno, a shared directory': {
    files: { 'main.ts': SHARE },
    steps: [['deno', 'run', '--allow-all', 'main.ts']],
  },
  Deno: {
    files: { 'main.ts': withStep(LARGE_JSON), 'send.mjs': SEND_JSON },
    steps: [['deno', 'run', '--allow-all', 'main.ts']],
  },
  'PM2 in cluster mode': {
    files: { 'main.js': `${COMMONJS}main().then(() => process.exit())\n` },
    steps: [['pm2-runtime', 'start', 'main.js', '--instances', '1', '--no-autorestart']],
  },
}

/** Compiles, then runs what was compiled. */
function typescript(module, type, ...more) {
  const flags = ['--strict', '--target', 'es2022', '--types', 'node', '--module', module, ...more]
  return {
    files: { 'main.ts': ALL_ENTRY_POINTS, 'package.json': JSON.stringify({ private: true, type }) },
    steps: [
      ['tsc', ...flags, 'main.ts'],
      ['node', 'main.js'],
    ],
  }
}

function esbuild(source, format, outfile, ...more) {
  const flags = ['--bundle', '--platform=node', `--format=${format}`, `--outfile=${outfile}`]
  return ['esbuild', source, ...flags, ...more]
}

function untyped(text) {
  return text.replace(/: (string|Promise<\w+>)/g, '')
}
