import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { generate, toLines } from '../../support/histories.mjs'
import { run } from '../cli/run.js'

let dir = ''
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-check-'))
})
afterAll(() => rm(dir, { recursive: true, force: true }))

const operation = (process: number, f: string, value: unknown, answer = value) =>
  [
    { process, type: 'invoke', f, value },
    { process, type: 'ok', f, value: answer },
  ]
    .map((event) => `${JSON.stringify(event)}\n`)
    .join('')

it('accepts a correct history from a file and from stdin', async () => {
  const file = join(dir, 'good.jsonl')
  await writeFile(file, toLines(generate({ seed: 2, model: 'kv', operations: 200, keys: 3 })))
  const { code, stdout } = await run(['check', file])
  expect(stdout).toMatch(/^ok: linearizable \(200 operations in 3 partitions, model kv, /)
  expect(code).toBe(0)
  const piped = await run(['check', '-', '--json'], { input: await readFile(file, 'utf8') })
  expect(JSON.parse(piped.stdout)).toMatchObject({ verdict: 'ok', model: 'kv', partitions: 3 })
})

it('shows the smallest part that is not linearizable, and draws it', async () => {
  const html = join(dir, 'bad.html')
  const input = operation(0, 'write', 1) + operation(1, 'write', 2) + operation(2, 'read', null, 1)
  const { code, stdout, stderr } = await run(['check', '-', '--html', html], { input })
  expect(code).toBe(1)
  expect(stdout).toMatch(/^violation: not linearizable/)
  expect(stdout).toContain('it read 1, but the value is 2')
  expect(stderr).toContain(`drawn in ${html}`)
  const page = await readFile(html, 'utf8')
  expect(page).toContain('stdin is not linearizable')
  expect(page).not.toContain('<script')
})

it('treats a failed compare-and-set in a Jepsen log as a read of the value', {
  tags: 'slow',
}, async () => {
  const lines = [
    '0\t:invoke\t:write\t1',
    '0\t:ok\t:write\t1',
    '1\t:invoke\t:cas\t[1 2]',
    '1\t:fail\t:cas\t[1 2]',
  ]
  const input = lines.map((line) => `INFO  jepsen.util - ${line}\n`).join('')
  const assumed = await run(['check', '-'], { input })
  expect(assumed.code).toBe(1)
  expect(assumed.stderr).toContain('--failed-cas ignored')
  const chosen = await run(['check', '-', '--failed-cas', 'observed'], { input })
  expect(chosen).toMatchObject({ code: 1, stderr: '' })
  expect((await run(['check', '-', '--failed-cas', 'ignored'], { input })).code).toBe(0)
})

it('registers start with the value of --initial', async () => {
  const input = operation(0, 'txn', [['r', 'x']], [['r', 'x', 0]])
  expect(await run(['check', '-', '--initial', '0'], { input })).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('model multi-register'),
  })
  expect(await run(['check', '-', '--initial', 'x'], { input })).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--initial: expected JSON'),
  })
})

it('an undecided history is reported as unknown, with its own exit code', async () => {
  const input = toLines(
    generate({ seed: 1, model: 'cas-register', operations: 3_000, processes: 50 }),
  )
  const { code, stdout } = await run(['check', '-', '--timeout', '1ms'], { input })
  expect(stdout).toMatch(/^unknown: not decided within 0.001 s; this is not a pass/)
  expect(code).toBe(4)
})

it('checks the events that watchers received', async () => {
  const start = { watch: 'w1', type: 'start', key: 'a', revision: 2 }
  const event = (mod: number) => ({
    watch: 'w1',
    type: 'events',
    events: [{ type: 'put', key: 'a', value: 'x', mod }],
  })
  const text = (...lines: object[]) => lines.map((line) => `${JSON.stringify(line)}\n`).join('')
  const good = await run(['check', '-', '--watch'], { input: text(start, event(2), event(3)) })
  expect(good).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^ok: .*1 watches, 2 events/),
  })
  const bad = await run(['check', '-', '--watch'], { input: text(start, event(3), event(2)) })
  expect(bad.code).toBe(1)
  expect(bad.stdout).toContain('ordered: w1, line 3: put a "x" at revision 2 came after revision 3')
})

it.each([
  ['', /stdin: it contains no operation/],
  ['{"process":0,"type":"begin","f":"read"}', /stdin: line 1: expected type to be invoke/],
  [
    '{"process":0,"type":"invoke","f":"dance"}',
    /no model supports all of dance. The models and their operations: register \(read, write\);/,
  ],
])('rejects %j', async (input, message) => {
  const { code, stderr } = await run(['check', '-'], { input })
  expect(stderr).toMatch(message)
  expect(stderr.trim()).not.toContain('\n')
  expect(code).toBe(2)
})

it('rejects a missing file, and an unknown model or format', { tags: 'slow' }, async () => {
  expect(await run(['check', join(dir, 'none')])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('cannot read'),
  })
  const input = operation(0, 'read', null)
  for (const flag of ['--model', '--format', '--failed-cas'])
    expect(await run(['check', '-', flag, 'nothing'], { input })).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`${flag}: expected`),
    })
})
