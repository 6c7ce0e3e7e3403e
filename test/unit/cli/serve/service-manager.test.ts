import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, it, vi } from 'vitest'
import { serviceManager } from '../../../../src/cli/serve/service-manager.js'
import { lacks } from '../../../support/facilities.js'

const root = mkdtempSync(join(tmpdir(), 'quorate-notify-'))
afterEach(() => {
  vi.unstubAllEnvs()
  rmSync(root, { recursive: true, force: true })
})

it.skipIf(lacks('/bin/sh'))(
  'a service manager is notified by systemd-notify where Node cannot',
  async () => {
    const told = join(root, 'told')
    const script = `#!/bin/sh\necho "$NOTIFY_SOCKET $*" > '${told}'\n`
    writeFileSync(join(root, 'systemd-notify'), script, { mode: 0o755 })
    vi.stubEnv('PATH', `${root}:${process.env['PATH']}`)
    const lines: string[] = []
    const hear = (_: object, message: string) => void lines.push(message)
    serviceManager({ info: hear, warn: hear, error: hear }, '@quorate').ready()
    await expect.poll(() => readFileSync(told, { flag: 'a+' }).length).toBeGreaterThan(0)
    expect(readFileSync(told, 'utf8')).toBe('@quorate READY=1\n')
    expect(lines).toEqual([expect.stringContaining('NotifyAccess=all')])
  },
)
