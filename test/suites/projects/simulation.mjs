// `node test/suites/projects/simulation.mjs`, after a build: `simulateTables` from the packed package in each test
// runner, on Node 22 and 24. The program is the example of docs/tables/testing.md.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { INSTALLS } from './installs.mjs'

const VERSIONS = [22, 24]
const PAGE = readFileSync(join(import.meta.dirname, '../../../docs/tables/testing.md'), 'utf8')
const EXAMPLE = /^```js\n(.*?)^```$/ms.exec(PAGE)[1]

const TESTS = `
const simulate = (start, options) => simulateTables(layout, {
  instance: start,
  client: (bank, { name }) => sleep(5).then(() => bank.deposit(name + crypto.randomUUID())),
  always: async ({ balances }) => (await balances.list()).every(([, cents]) => cents === 1),
  clients: 5,
  ...options,
})
const failureOf = (run) => run.then(() => assert.fail('it has passed'), (error) => error)
const globals = () => [setTimeout, Date, Date.now, Math.random, process.nextTick, performance.now]
const check = (name, body) => test(name, ...LIMIT(async () => {
  // Vitest swaps process.nextTick for a moment when it reports a test.
  await scheduler.yield()
  FAKE
  const before = globals()
  await body()
  assert.deepEqual(globals().map((one, at) => one === before[at]), Array(6).fill(true))
}))

check('a pass', async () => assert.ok((await simulate(start, { seeds: 2 })).commits > 0))
check('a mistake', async () => {
  const wrong = (db) => start({ write: (fn) => db.write(fn),
    work: (name, handler) => db.work(name, (data) => handler(data, { finish: (fn) => db.write(fn) })) })
  assert.match((await failureOf(simulate(wrong))).message, /always. has returned false.*attempt 2/s)
})
check('a rejection that nobody handles', async () => {
  const { message } = await failureOf(simulate(() => void Promise.reject(new Error('lost'))))
  assert.match(message, /instance 1 has thrown: lost/)
})
check('real I/O', async () => {
  assert.equal((await failureOf(simulate(() => readFile('package.json')))).reason, 'RealIO')
})
check('a loop', async () => {
  const { message } = await failureOf(simulate(async () => { await sleep(1); for (;;); }))
  assert.match(message, /never ends a synchronous loop/)
})
`
const IMPORTS = `import { readFile } from 'node:fs/promises'
import { scheduler, setTimeout as sleep } from 'node:timers/promises'
`
const required = (text) =>
  text.replace(
    /^import (.*) from (.*)$/gm,
    (_, names, from) => `const ${names.replace(' as ', ': ')} = require(${from})`,
  )

/** `runner` is the import of `test`, and `fake` turns the fake timers on. */
function testsOf(runner, fake, isNode = false) {
  const program = EXAMPLE.replace(/^import \{ test \}.*/m, runner).replace(/^test\(.*/ms, '')
  const limit = isNode ? '(body) => [body]' : '(body) => [body, 120_000]'
  return `${IMPORTS}${program}const LIMIT = ${limit}\n${TESTS.replace('FAKE', fake)}`
}
const VITEST = "import { test, vi } from 'vitest'"
const NODE = "import { mock, test } from 'node:test'"
const ALL_FAKE =
  "vi.useFakeTimers({ toFake: ['setTimeout', 'setImmediate', 'Date', 'performance', 'nextTick'] })"
const vitest = (...flags) => ['node_modules/vitest/vitest.mjs', 'run', ...flags]
const jest = ['node_modules/jest/bin/jest.js', '--testRegex', '.', '--runTestsByPath']

/** By file: its text, and the arguments of node before its name. */
const RUNS = {
  'page.test.mjs': [EXAMPLE, vitest()],
  'vitest.test.mjs': [testsOf(VITEST, ''), vitest('--sequence.concurrent')],
  'vitest-fake.test.mjs': [testsOf(VITEST, ALL_FAKE), vitest('--pool=threads')],
  'jest.test.cjs': [required(testsOf('', '')), jest],
  'jest-fake.test.cjs': [required(testsOf('', 'jest.useFakeTimers()')), jest],
  'jest-modules.test.mjs': [testsOf('', ''), ['--experimental-vm-modules', ...jest]],
  'node.test.mjs': [testsOf(NODE, '', true), ['--test']],
  'node-fake.test.cjs': [
    required(testsOf(NODE, 'mock.timers.reset(); mock.timers.enable()', true)),
    ['--test'],
  ],
}

const root = mkdtempSync(join(tmpdir(), 'quorate-simulation-'))
const results = []
try {
  INSTALLS.tarball(root)
  const tools = ['--silent', '--no-audit', '--no-fund', 'vitest@4', 'jest@30']
  execFileSync('npm', ['install', ...tools], { cwd: root })
  for (const version of VERSIONS) {
    const asked = ['--yes', `node@${version}`, '--print', 'process.execPath']
    const node = execFileSync('npx', asked, { encoding: 'utf8' }).trim()
    for (const [file, [text, args]] of Object.entries(RUNS)) {
      writeFileSync(join(root, file), text)
      const options = { cwd: root, encoding: 'utf8', timeout: 600_000 }
      const { status, stdout, stderr } = spawnSync(node, [...args, file], options)
      const name = `${file} on Node ${version}`
      results.push(status === 0)
      console.log(status === 0 ? `ok     ${name}` : `FAILED ${name}\n${stdout}${stderr}`)
    }
  }
} finally {
  rmSync(root, { recursive: true, force: true })
}
const failed = results.filter((ok) => !ok).length
console.log(`test runners: ${results.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = failed === 0 ? 0 : 1
