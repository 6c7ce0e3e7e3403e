import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync } from 'node:fs'
import { expect, it } from 'vitest'
import { lacks } from '../../support/facilities.js'
import { MAIN } from './run.js'

it.skipIf(lacks('/dev/full'))('a full disk is reported as an error', async () => {
  const full = openSync('/dev/full', 'w')
  const child = spawn(process.execPath, [MAIN, '--version'], { stdio: ['ignore', full, 'pipe'] })
  closeSync(full)
  let stderr = ''
  child.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
    stderr += chunk
  })
  const [code] = await once(child, 'close')
  expect(stderr).toMatch(/^quorate: ENOSPC: .*\n$/)
  expect(code).toBe(1)
})
