/** The README's first steps on a pseudo-terminal, where commands style and escape what they print. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import { describe, expect, it, onTestFinished } from 'vitest'
import { lacks } from '../support/facilities.js'
import { freePorts } from '../support/ports.js'
import { MAIN } from '../unit/cli/run.js'

const README = readFileSync(join(import.meta.dirname, '../../README.md'), 'utf8')
/** The commands for the store. dev.test.ts runs those for the example of a state machine. */
const COMMANDS = README.match(/(?<=^ {4}npx quorate )(?!.*machine).*?(?= *(#|$))/gm) ?? []
const PBFT_COMMANDS = README.match(/(?<=`npx quorate )[^`]+/g) ?? []

const CTRL_C = '\u0003'

const bold = (text: string) => `\u001b[1m${text}\u001b[22m`

function start(command: string, variables: NodeJS.ProcessEnv = {}) {
  const env = { PATH: process.env.PATH, TERM: 'xterm', NODE: process.execPath, MAIN, ...variables }
  const child = spawn('script', ['-qec', `exec "$NODE" "$MAIN" ${command}`, '/dev/null'], { env })
  let text = ''
  child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
    text += chunk
  })
  const exitCode = once(child, 'close').then(([code]) => code)
  onTestFinished(async () => {
    child.kill()
    await exitCode
  })
  return { keyboard: child.stdin, screen: () => text.replaceAll('\r\n', '\n'), exitCode }
}

async function run(
  command: string,
  variables: NodeJS.ProcessEnv,
  expectedCode = 0,
): Promise<string> {
  const { screen, exitCode } = start(command, variables)
  expect(await exitCode, `${command}: ${screen()}`).toBe(expectedCode)
  return screen()
}

function temporaryFolder(): string {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-terminal-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  return dir
}

describe.skipIf(lacks('script'))('on a terminal', () => {
  it.each(['raft', 'pbft'])("the README's commands are readable over %s", async (protocol) => {
    const DIR = temporaryFolder()
    // Up to four nodes with two ports each, ten ports apart.
    const [base = 0] = await freePorts(32)
    const dev = start(`dev --protocol ${protocol} --data-dir "$DIR" --base-port ${base}`, { DIR })
    await expect.poll(dev.screen, { timeout: 120_000 }).toContain('cluster ready')
    const cluster =
      protocol === 'pbft'
        ? { QUORATE_CLUSTER_FILE: join(DIR, 'cluster.json') }
        : { QUORATE_ENDPOINTS: [0, 10, 20].map((step) => `127.0.0.1:${base + step}`).join() }
    const env = { ...cluster, QUORATE_COMMAND_TIMEOUT: '60s' }

    await run('put styled "$VALUE"', { ...env, VALUE: bold('x') })
    expect(await run('get styled', env)).toBe('styled\n\\x1b[1mx\\x1b[22m\n')

    const commands =
      protocol === 'pbft' ? [...COMMANDS, ...PBFT_COMMANDS] : ['upgrade status', ...COMMANDS]
    const screens: Record<string, string> = {}
    for (const command of commands) screens[command] = await run(command, env)
    expect(screens).toMatchObject({
      'put hello world --trace': expect.stringContaining('committed by'),
      'get hello': 'hello\nworld\n',
      status: expect.stringContaining(`${bold('name')}  ${bold('endpoint')}`),
    })
    const status = stripVTControlCharacters(screens.status!).split('\n')
    expect(status.filter((line) => line.length > 80)).toEqual([])
    expect(await run('wal dump "$DIR/n2" --values', { DIR })).toContain(
      'Put key="styled" value="\\x1b[1mx',
    )

    dev.keyboard.write(CTRL_C)
    expect(await dev.exitCode).toBe(0)
    for (const screen of [dev.screen(), ...Object.values(screens)])
      expect(screen).not.toContain('\\x')
  })

  it('`check` styles the headings of a counterexample, and escapes its values', async () => {
    const FILE = join(temporaryFolder(), 'history.jsonl')
    const events = [
      { process: 0, type: 'invoke', f: 'read', value: null },
      { process: 0, type: 'ok', f: 'read', value: '\u009b31m' },
    ]
    writeFileSync(FILE, events.map((event) => JSON.stringify(event)).join('\n'))
    const screen = await run('check "$FILE"', { FILE }, 1)
    expect(screen).toContain('\u001b[1m')
    expect(screen).toContain('\\xc2\\x9b31m')
    expect(screen).not.toMatch(/\\x1b|\u009b/)
  })
})
