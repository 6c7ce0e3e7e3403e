// `node test/suites/tutorial/run.mjs [tarball|git]`, after a build: follows docs/tutorial.md and the README's program
// word by word, outside the checkout. The tarball has the present build, and git has the last commit.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { matches, stepsOf } from './page.mjs'
import { Shell } from './shell.mjs'

const PORTS = [7001, 7002, 7003, 8001, 8002, 8003, 9001, 9002, 9003]
const STOP_MS_MAX = 30_000
const checkout = resolve(import.meta.dirname, '../../..')

/** The page offers a choice of installations. `mark` tells their commands apart, and `provide` fills ../quorate. */
const SOURCES = {
  tarball: {
    mark: '.tgz',
    provide: (to) => inCheckout('npm', 'pack', '--ignore-scripts', '--pack-destination', to),
  },
  git: { mark: 'git+file:', provide: (to) => inCheckout('git', 'clone', '.', to) },
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(SOURCES)
if (!names.every((name) => Object.hasOwn(SOURCES, name))) {
  console.error(`tutorial: expected tarball or git, got ${names.join(' ')}`)
  process.exit(2)
}
// Without a handler, a signal would skip the listeners of 'exit'.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
let failed = 0
for (const name of names) {
  const root = mkdtempSync(join(tmpdir(), 'quorate-tutorial-'))
  try {
    await followPages(root, SOURCES[name])
    rmSync(root, { recursive: true })
    console.log(`ok     ${name}`)
  } catch (error) {
    failed++
    console.log(`FAILED ${name}: ${error.message}\nThe files and logs are in ${root}`)
  }
}
console.log(`tutorial: ${names.length - failed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1

async function followPages(root, { mark, provide }) {
  // The page's requests must not reach another program.
  await untilPortsAreFree()
  mkdirSync(join(root, 'quorate'))
  provide(join(root, 'quorate'))
  const shell = new Shell(root, environmentIn(root))
  const kill = () => shell.kill()
  process.on('exit', kill)
  try {
    await follow('docs/tutorial.md', shell, mark)
    await untilPortsAreFree()
    await shell.run('mkdir readme && cd readme')
    await follow('README.md', shell, mark)
  } finally {
    process.off('exit', kill)
    kill()
  }
}

async function follow(page, shell, mark) {
  const steps = stepsOf(readFileSync(join(checkout, page), 'utf8'))
  if (!steps.some(({ command }) => command)) throw new Error(`${page} has no commands`)
  for (const { file, text, command, output } of steps) {
    if (file !== undefined) {
      const { printed: folder } = await shell.run('pwd')
      writeFileSync(join(folder.trim(), file), text)
    } else if (!command.startsWith('npm install') || command.includes(mark)) {
      console.log(`$ ${command}`)
      const { printed, code } = await shell.run(command)
      if (code !== 0 || !matches(output, printed))
        throw new Error(`${page} shows\n${output}but it ended with ${code} and printed\n${printed}`)
    }
  }
}

/** A reader has no tools of the checkout, and a terminal, on which curl shows no progress. */
function environmentIn(root) {
  writeFileSync(join(root, '.curlrc'), 'no-progress-meter\nnoproxy = 127.0.0.1\n')
  const folders = process.env.PATH.split(delimiter).filter((folder) => !folder.startsWith(checkout))
  return { ...process.env, PATH: folders.join(delimiter), CURL_HOME: root }
}

async function untilPortsAreFree() {
  const deadline = Date.now() + STOP_MS_MAX
  for (const port of PORTS)
    while (!(await isFree(port))) {
      if (Date.now() > deadline) throw new Error(`port ${port} is in use`)
      await sleep(100)
    }
}

function isFree(port) {
  const server = createServer().listen(port, '127.0.0.1')
  return once(server, 'listening').then(
    () => once(server.close(), 'close').then(() => true),
    () => false,
  )
}

function inCheckout(program, ...args) {
  execFileSync(program, args, { cwd: checkout, stdio: 'pipe' })
}
