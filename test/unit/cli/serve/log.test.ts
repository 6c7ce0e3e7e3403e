/** etcd's forms of the log: its settings, its lines and the rotation of its files. */

import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { durationMs } from '../../../../src/base/duration.js'
import { goDuration } from '../../../../src/base/go-duration.js'
import { toServeConfig } from '../../../../src/cli/serve/config.js'
import { formatLine } from '../../../../src/cli/serve/log/etcd-line.js'
import { openLog } from '../../../../src/cli/serve/log/open-log.js'
import { RotatingFile } from '../../../../src/cli/serve/log/rotating-file.js'
import { gatherSettings } from '../../../../src/cli/serve/written.js'
import { DEFAULT_TIMING } from '../../../../src/node/config.js'
import { OperatorLog } from '../../../../src/node/status/notices.js'
import { lacks } from '../../../support/facilities.js'

const AT = Date.UTC(2026, 0, 2, 15, 4, 5, 60)
let dir = ''
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-log-'))
})
afterEach(() => {
  vi.unstubAllEnvs()
  rmSync(dir, { recursive: true, force: true })
})

const config = (options: Record<string, unknown>, environment = {}) =>
  toServeConfig(
    gatherSettings({ dataDir: join(dir, 'data'), ...options }, () => 'cli', environment),
  )

describe('the settings of the log', () => {
  it.each([
    ['file:///var/log/a%20b.log', ['/var/log/a b.log']],
    ['/dev/stdout,stdout,/dev/stderr', ['stdout', 'stderr']],
    ['stderr,/dev/null', []],
  ])('have the outputs that etcd has for %s', (logOutputs, outputs) => {
    expect(config({ logOutputs }).log.outputs).toEqual(outputs)
  })

  it("has etcd's format only in bin/etcd, and there below the environment", () => {
    expect(config({}).log.format).toBe('quorate')
    expect(config({ etcdDefaults: true }).log.format).toBe('json')
    expect(config({ etcdDefaults: true }, { ETCD_LOG_FORMAT: 'console' }).log.format).toBe(
      'console',
    )
  })

  it("reads etcd's values", () => {
    const { log, node, warnings } = config({
      ...{ logger: 'zap', logLevel: 'WARN', logOutputs: 'default,stderr,a.log' },
      ...{ enableLogRotation: true, logRotationConfigJson: '{"MaxSize":2,"compress":true}' },
      ...{ experimentalWarningApplyDuration: '1m0s', snapshotCatchupEntries: '1000' },
    })
    expect(log).toMatchObject({ level: 'warn', outputs: ['stderr', 'a.log'] })
    expect(log.rotation).toMatchObject({ bytesMax: 2 * 1024 * 1024, compresses: true })
    expect(node).toMatchObject({ slow: { applyMs: 60_000 }, limits: { keepEntries: 1_000 } })
    expect(warnings).toEqual([])
  })

  it.each([
    [{ logLevel: 'wran' }, /--log-level: .*did you mean warn/],
    [{ logRotationConfigJson: '{"maxsize":true}' }, /--log-rotation-config-json: expected JSON/],
    [{ logRotationConfigJson: '{' }, /--log-rotation-config-json: expected JSON/],
    [{ warningApplyDuration: '100' }, /expected a duration/],
  ])('rejects %j', (options, message) => {
    expect(() => config(options)).toThrow(message)
  })

  it('warns of a rotation without a file, and names a file that cannot be opened', () => {
    expect(config({ enableLogRotation: true }).warnings).toEqual([expect.stringMatching(/no file/)])
    const { log } = config({ logOutputs: join(dir, 'missing/a.log') })
    expect(() => openLog({}, log)).toThrow(/--log-outputs: ENOENT/)
  })

  it.each(['quorate', 'json', 'console'])('escapes what a terminal obeys: %s', (logFormat) => {
    const file = join(dir, `escaped-${logFormat}.log`)
    const user = 'a\u009b2J\u202e\u007f\u2028\u001b'
    openLog({}, config({ logOutputs: file, logFormat }).log).warn({ user }, user)
    const line = readFileSync(file, 'utf8')
    expect(line).toMatch(/^[\t -~]+\n$/)
    expect(JSON.parse(line.slice(line.indexOf('{')))).toMatchObject({ user })
  })

  it("applies level and outputs to Quorate's own format", () => {
    const file = join(dir, 'own.log')
    const log = openLog({ node: 'n1' }, config({ logOutputs: file, logLevel: 'warn' }).log)
    log.info({}, 'left out')
    log.warn({ freeBytes: 1 }, 'kept')
    const line = JSON.parse(readFileSync(file, 'utf8'))
    expect(line).toEqual({
      level: 40,
      time: expect.any(String),
      node: 'n1',
      freeBytes: 1,
      msg: 'kept',
    })
  })
})

describe("a line in etcd's format", () => {
  const where = { at: AT, caller: 'a/b.js:1' }

  it.each([
    ['UTC', '2026-01-02T15:04:05.060000Z'],
    ['Asia/Kolkata', '2026-01-02T20:34:05.060000+0530'],
    ['America/St_Johns', '2026-01-02T11:34:05.060000-0330'],
  ])('has the time of %s', (zone, ts) => {
    vi.stubEnv('TZ', zone)
    const fields = { freeBytes: 1, level: 'other', err: new Error('why') }
    expect(JSON.parse(formatLine('json', { level: 'warn', message: 'm', fields }, where))).toEqual({
      ...{ level: 'warn', ts, caller: 'a/b.js:1', msg: 'm' },
      ...{ 'free-bytes': 1, error: 'why', stacktrace: expect.any(String) },
    })
  })

  it('is one line, whatever its message and fields contain', () => {
    const text = fc.string({ unit: fc.constantFrom('\n', '\r', '"', 'a', '\\') })
    fc.assert(
      fc.property(text, fc.constantFrom('json', 'console'), (message, format) => {
        const line = formatLine(format, { level: 'info', message, fields: { message } }, where)
        expect(line).toMatch(/^[^\r\n]+\n$/)
      }),
      { seed: 1 },
    )
  })
})

describe("Go's durations", () => {
  it.each([
    [0.25, '250µs'],
    [12.5, '12.5ms'],
    [1_200, '1.2s'],
    [3_605_000, '1h0m5s'],
  ])('%d ms is %s', (ms, text) => {
    expect([goDuration(ms), durationMs(text)]).toEqual([text, ms])
  })

  it('reads what it writes', () => {
    fc.assert(
      fc.property(fc.nat(), (us) => {
        expect(durationMs(goDuration(us / 100))).toBeCloseTo(us / 100, 3)
      }),
      { seed: 1 },
    )
  })
})

describe('a rotating file', () => {
  const ALL = { bytesMax: 4, daysMax: 0, filesMax: 0, isLocalTime: false, compresses: false }
  const contents = () =>
    readdirSync(dir)
      .sort()
      .map((name) => {
        const bytes = readFileSync(join(dir, name))
        return `${name} ${name.endsWith('.gz') ? gunzipSync(bytes) : bytes}`
      })

  it.skipIf(lacks('file modes'))(
    'passes its mode on to the next file and to the compressed one',
    async () => {
      const file = new RotatingFile(join(dir, 'e.log'), { ...ALL, compresses: true })
      chmodSync(join(dir, 'e.log'), 0o664)
      for (const line of ['full', 'next']) file.write(line)
      await file.tidied
      const modes = readdirSync(dir).map((name) => statSync(join(dir, name)).mode & 0o777)
      expect(modes).toEqual([0o664, 0o664])
    },
  )

  it('loses no line of several rotations within a millisecond', async () => {
    const file = new RotatingFile(join(dir, 'e.log'), ALL, () => AT)
    for (const line of ['aa', 'bb', 'cc', 'too long']) file.write(line)
    await file.tidied
    expect(contents()).toEqual([
      'e-2026-01-02T15-04-05.060.log aabb',
      'e-2026-01-02T15-04-05.061.log cc',
      'e.log too long',
    ])
  })

  it('keeps the newest old files, compressed, and touches no other file', async () => {
    writeFileSync(join(dir, 'e-other.log'), 'x')
    let now = AT
    const rotation = { ...ALL, filesMax: 1, compresses: true }
    const file = new RotatingFile(join(dir, 'e.log'), rotation, () => now++)
    for (const line of ['aaa', 'bbb', 'ccc']) file.write(line)
    await file.tidied
    expect(contents()).toEqual([
      'e-2026-01-02T15-04-05.061.log.gz bbb',
      'e-other.log x',
      'e.log ccc',
    ])
  })

  it('deletes old files by their age', async () => {
    for (const day of ['2025-12-30', '2026-01-01'])
      writeFileSync(join(dir, `e-${day}T00-00-00.000.log`), 'x')
    await new RotatingFile(join(dir, 'e.log'), { ...ALL, daysMax: 2 }, () => AT).tidied
    expect(contents()).toEqual(['e-2026-01-01T00-00-00.000.log x', 'e.log '])
  })
})

it('logs ten slow entries a second, and counts the others', () => {
  const lines: object[] = []
  const log = { info() {}, error() {}, warn: (fields: object) => void lines.push(fields) }
  let now = 0
  const parts = { log, memberOf: () => '1', now: () => now }
  const notices = new OperatorLog({ name: 'n1', timing: DEFAULT_TIMING }, parts)
  for (let index = 0; index < 50; index++) notices.applied(index, index % 2 === 0 ? 101 : 100)
  now = 1_000
  notices.applied(50, 250)
  expect(lines).toHaveLength(11)
  expect(lines.at(-1)).toEqual({
    took: '250ms',
    'expected-duration': '100ms',
    index: 50,
    dropped: 15,
  })
})
