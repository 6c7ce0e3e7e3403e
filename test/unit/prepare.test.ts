/** When npm's `prepare` script builds. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

/** The exit code of the stand-in for the build, which the script has to pass on. */
const BUILT = 7

it.each([
  ['exec', true, 0],
  ['exec', false, BUILT],
  ['ci', true, BUILT],
  ['pack', true, BUILT],
])('npm %s, with an earlier build: %s, exits with %i', (command, isBuilt, code) => {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-prepare-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  cpSync(join(import.meta.dirname, '../../scripts/prepare.mjs'), join(cwd, 'scripts/prepare.mjs'))
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts: { build: `exit ${BUILT}` } }))
  mkdirSync(join(cwd, 'dist/web/playground'), { recursive: true })
  if (isBuilt) writeFileSync(join(cwd, 'dist/web/playground/index.html'), '')
  const env = { ...process.env, npm_command: command }
  expect(spawnSync(process.execPath, ['scripts/prepare.mjs'], { cwd, env }).status).toBe(code)
})
