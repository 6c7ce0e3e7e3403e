import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { isAbsolute, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import { afterAll, expect, it } from 'vitest'
import { buildProgram } from '../../../src/cli/program/program.js'
import { run } from './run.js'

const dir = mkdtempSync(join(tmpdir(), 'quorate-help-'))
afterAll(() => rmSync(dir, { recursive: true }))

/** The node and the transport are more than a megabyte of code. */
const LOADED_BYTES_MAX = 250_000

it('--help names every command, goes to stdout, and loads little code', async () => {
  const ran = await run(['--help'], { env: { NODE_V8_COVERAGE: dir } })
  expect(ran).toMatchObject({ code: 0, stderr: '' })
  for (const name of ['serve', 'dev', 'put', 'get', 'del', 'txn', 'submit', 'status', 'bench'])
    expect(ran.stdout).toContain(`\n  ${name} `)
  for (const name of ['partition', 'heal', 'transfer-leader', 'wal', 'sim'])
    expect(ran.stdout).toContain(`\n  ${name} `)
  const [file = ''] = readdirSync(dir)
  const { result }: { result: { url: string }[] } = JSON.parse(
    readFileSync(join(dir, file), 'utf8'),
  )
  // Code from V8's cache has a path, and other modules a URL.
  const paths = result.map(({ url }) => (url.startsWith('file:') ? fileURLToPath(url) : url))
  const loaded = paths.filter(isAbsolute)
  expect(loaded.length).toBeGreaterThan(1)
  const bytes = loaded.reduce((sum, path) => sum + statSync(path).size, 0)
  expect(bytes).toBeLessThan(LOADED_BYTES_MAX)
})

it('--help lists each command under a task, in one block when piped', async () => {
  const { stdout } = await run(['--help'])
  const [block = ''] = stdout.split('\nCommands:\n')[1]!.split('\n\n')
  const [grouped = '', other = ''] = block.split(' Other:\n')
  const namesIn = (text: string) => text.match(/(?<=^ {2})[a-z-]+/gm)
  expect(grouped).toMatch(/^ Get started:\n {2}dev /)
  const all = buildProgram(() => {}).commands.map((command) => command.name())
  expect(namesIn(grouped)?.sort()).toEqual(all.sort())
  expect(namesIn(other)).toEqual(['help'])
})

it.each(['status', 'relocate moved'])('%s --help shows examples', async (command) => {
  const { stdout } = await run([...command.split(' '), '--help'])
  expect(stdout).toContain(`Examples:\n  quorate ${command}`)
})

it("a command's own flags come before those of the connection", () => {
  const withChildren = (command: Command): Command[] => [
    command,
    ...command.commands.flatMap(withChildren),
  ]
  const helps = withChildren(buildProgram(() => {})).map((command) => command.helpInformation())
  const ofClients = helps.filter((help) => help.includes('\n  --dial-timeout'))
  expect(ofClients.length).toBeGreaterThan(50)
  for (const help of ofClients)
    expect(help).toMatch(/\nOptions:\n.*--help.*\nConnection options:\n.*--dial-timeout/s)
  expect(helps.find((help) => help.startsWith('Usage: quorate get'))).toMatch(
    /--prefix.*Connection options:/s,
  )
})
