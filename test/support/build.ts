/**
 * Keeps tests from running outdated code. Every run compiles the sources. The other steps of `npm run build` run
 * only if a test needs their output, and that is outdated. Scripts that have built everything set SKIP_BUILD.
 */
import { execFileSync, execSync } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'

const ROOT = resolve(import.meta.dirname, '../..')
const IS_SKIPPED = process.env.SKIP_BUILD === '1'
const INPUT_FOLDERS = ['src', 'web', 'scripts']
const INPUT_FILES = ['package.json', 'package-lock.json', 'dist/.node.tsbuildinfo']

/** Each script writes its `output` last. A unit test needs it if the test or a helper matches `usedBy`. */
const STEPS = [
  {
    script: 'program',
    output: 'program/files.json',
    usedBy: /bin\/(quorate|etcd)|cli\/local\/cluster|dist\/program/,
  },
  { script: 'types', output: 'types/package.json', usedBy: /scripts\/blocks|dist\/types/ },
  { script: 'modules', output: 'modules/LICENSES.txt', usedBy: /from 'quorate|dist\/modules/ },
  { script: 'web', output: 'web/playground/index.html', usedBy: /dist\/web/ },
]

/** Vitest calls this before the first test. */
export function setup(): void {
  if (!IS_SKIPPED) execSync('npm run compile --silent', { cwd: ROOT, stdio: 'inherit' })
}

/** Returns a plugin that runs the steps when Vite loads the first module that needs them. */
export function bundles(wanted: 'used' | 'all') {
  const unchecked = new Set(IS_SKIPPED ? [] : STEPS)
  let changedAt: number | undefined
  return {
    name: 'bundles',
    enforce: 'pre' as const,
    transform(code: string): void {
      for (const step of unchecked) {
        if (wanted === 'used' && !step.usedBy.test(code)) continue
        changedAt ??= lastInputChange()
        if (modifiedAt(join('dist', step.output)) <= changedAt)
          execFileSync(process.execPath, [`scripts/${step.script}.mjs`], { cwd: ROOT })
        unchecked.delete(step)
      }
    },
  }
}

/** Folders count too, because their time shows that a file was deleted. */
function lastInputChange(): number {
  const contents = INPUT_FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true }).map((name) => `${folder}/${name}`),
  )
  return Math.max(...[...INPUT_FILES, ...INPUT_FOLDERS, ...contents].map(modifiedAt))
}

function modifiedAt(path: string): number {
  return statSync(join(ROOT, path), { throwIfNoEntry: false })?.mtimeMs ?? 0
}
