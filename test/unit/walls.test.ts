import { spawnSync } from 'node:child_process'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { folderWith } from '../support/disk-steps.js'

it.each([
  ['data', "import { a } from '../directory/a.js'", ''],
  ['directory', "import type {\n  A,\n} from '../data/a.js'", ''],
  ['directory', "import { type A, a } from '../data/a.js'", 'higher layer'],
  ['restore', "await import('../archive/a.js')", 'higher layer'],
  ['start', "export { a } from '../create-node.js'", 'higher layer'],
  ['unlisted', '', 'no layer'],
])('checks the layers of node: %s with %j', (folder, text, problem) => {
  const file = `src/node/${folder}/file.ts`
  const root = folderWith(file, 'web/index.html')
  const script = join(root, 'scripts/walls.mjs')
  writeFileSync(join(root, file), text)
  cpSync('scripts/walls.mjs', script)
  const { status, stderr } = spawnSync(process.execPath, [script], { encoding: 'utf8' })
  expect(stderr).toContain(problem)
  expect(status).toBe(problem === '' ? 0 : 1)
})
