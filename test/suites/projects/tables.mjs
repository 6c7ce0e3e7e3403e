// `node test/suites/projects/tables.mjs`, after a build: tables from the packed package in strict projects. Their types
// are checked with three schema libraries and two compilers, and the example for sessions runs in a real Express.
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { INSTALLS } from './installs.mjs'
import { PROGRAMS } from './tables-types.mjs'

const TOOLS = `typescript@5.9 @types/node@20 zod@4 valibot@1 arktype@3
  express@5 express-session@1 @types/express-session@1`.split(/\s+/)
const STRICT = { strict: true, module: 'nodenext', target: 'es2023', types: ['node'] }
const STRICTEST = { exactOptionalPropertyTypes: true, noUncheckedIndexedAccess: true }

const root = mkdtempSync(join(tmpdir(), 'quorate-types-'))
const COMPILERS = {
  'TypeScript 5.9': join(root, 'node_modules/typescript/bin/tsc'),
  "the project's TypeScript": resolve(
    import.meta.dirname,
    '../../../node_modules/typescript/bin/tsc',
  ),
}
const results = []
try {
  const { home } = INSTALLS.tarball(root)
  execFileSync('npm', ['install', '--silent', '--no-audit', '--no-fund', ...TOOLS], { cwd: root })
  writeFileSync(join(root, 'package.json'), '{ "private": true, "type": "module" }')
  for (const [name, text] of Object.entries(PROGRAMS)) writeFileSync(join(root, `${name}.ts`), text)
  for (const name of ['sessions', 'accounts'])
    cpSync(join(home, 'examples', name, `${name}.ts`), join(root, `${name}.ts`))
  for (const [compiler, tsc] of Object.entries(COMPILERS))
    for (const [level, more] of Object.entries({ strict: {}, strictest: STRICTEST })) {
      // A declaration of an exported layout fails if one of its types has no name outside the package.
      const output = { declaration: true, skipLibCheck: true, outDir: 'out' }
      const config = { compilerOptions: { ...STRICT, ...more, ...output }, include: ['*.ts'] }
      writeFileSync(join(root, 'tsconfig.json'), JSON.stringify(config))
      step(`types, ${level}, ${compiler}`, tsc, '--pretty', 'false')
    }
  cpSync(join(import.meta.dirname, 'tables-sessions.mjs'), join(root, 'out/express.mjs'))
  step('sessions for Express', 'out/express.mjs')
} finally {
  rmSync(root, { recursive: true, force: true })
}
const failed = results.filter((ok) => !ok).length
console.log(`tables in projects: ${results.length - failed} passed, ${failed} failed, 0 skipped`)
process.exitCode = failed === 0 ? 0 : 1

function step(name, ...args) {
  const options = { cwd: root, encoding: 'utf8', timeout: 300_000 }
  const { status, stdout, stderr } = spawnSync(process.execPath, args, options)
  results.push(status === 0)
  console.log(status === 0 ? `ok     ${name}` : `FAILED ${name}\n${stdout}${stderr}`)
}
