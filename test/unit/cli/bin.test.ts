import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect, it } from 'vitest'
import { lacks } from '../../support/facilities.js'

const ROOT = resolve(import.meta.dirname, '../../..')

it.skipIf(lacks('file modes'))('the commands are executable', () => {
  const { bin, version } = JSON.parse(readFileSync(resolve(ROOT, 'package.json'), 'utf8')) as {
    bin: Record<string, string>
    version: string
  }
  for (const file of Object.values(bin)) {
    expect(execFileSync(resolve(ROOT, file), ['--version'], { encoding: 'utf8' })).toContain(
      version,
    )
    // Compiled files lose the executable mode whenever they are compiled again.
    expect(file).not.toMatch(/^dist\//)
  }
  expect(String(execFileSync(resolve(ROOT, 'bin/etcd'), ['--version']))).toContain('etcd Version')
})
