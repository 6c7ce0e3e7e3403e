// `npm run check`: reads only. Types, lint and format, walls between folders, pages, generated code, dead code, package shape.
import { spawnSync } from 'node:child_process'

const steps = [
  ['types', 'tsc', ['-b']],
  ['types of examples and type tests', 'tsc', ['-p', 'tsconfig.examples.json']],
  ['types of pages', 'tsc', ['-p', 'web/tsconfig.json']],
  ['protobuf of the last release', process.execPath, ['scripts/released-proto.mjs']],
  ['lint and format', 'biome', ['check', '--error-on-warnings', '.']],
  ['walls', process.execPath, ['scripts/walls.mjs']],
  ['pages', process.execPath, ['scripts/pages.mjs']],
  ['code blocks', process.execPath, ['scripts/blocks.mjs']],
  ['code blocks of the last release', process.execPath, ['scripts/released-blocks.mjs']],
  ['page of flags', process.execPath, ['scripts/flags.mjs', '--check']],
  ['references', process.execPath, ['scripts/references.mjs', '--check']],
  ['generated code', process.execPath, ['scripts/gen.mjs', '--check']],
  ['dead code', 'knip', []],
  ['package', 'publint', ['--strict']],
]
let failed = 0
for (const [name, command, args] of steps) {
  const started = performance.now()
  // On Windows what npm installs as a command is a batch file.
  const shell = process.platform === 'win32' && command !== process.execPath
  const run = spawnSync(command, args, { encoding: 'utf8', shell })
  const seconds = ((performance.now() - started) / 1000).toFixed(1)
  const ok = run.status === 0
  if (!ok) failed++
  console.log(`${ok ? 'ok    ' : 'FAILED'} ${name} (${seconds} s)`)
  if (!ok) console.log(`${run.stdout ?? ''}${run.stderr ?? ''}${run.error?.message ?? ''}`)
}
console.log(`check: ${steps.length - failed} passed, ${failed} failed`)
process.exit(failed === 0 ? 0 : 1)
