// `npm run prepare`: builds, unless npx runs it in a clone that is already built. The first `npx quorate` links the
// clone into npx's cache, which runs this script. A build would then silently replace the files of a running cluster.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'

/** The build writes this file last. */
const isBuilt = existsSync(new URL('../dist/web/playground/index.html', import.meta.url))

if (process.env.npm_command !== 'exec' || !isBuilt) {
  // Use a shell, because npm is a batch file on Windows.
  const { status, error } = spawnSync('npm run build', { shell: true, stdio: 'inherit' })
  if (error !== undefined) throw error
  process.exitCode = status ?? 1
}
