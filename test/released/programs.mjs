// Applications that follow the last release's manual, in VERSION/programs. NAME.txt is what NAME.mjs prints with it.
// `node test/released/programs.mjs CHECKOUT` writes these files for the release in that built checkout.
import { execFile } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { reservePorts } from '../../dist/cli/local/ports.js'

const RUN_MS_MAX = 120_000

export function programsOf(release) {
  const folder = join(import.meta.dirname, release, 'programs')
  return readdirSync(folder)
    .filter((name) => name.endsWith('.mjs'))
    .map((name) => ({
      name,
      file: join(folder, name),
      printed: join(folder, name.replace(/mjs$/, 'txt')),
    }))
}

/** Runs the program in a new folder in which `build` is installed. It may use the ports from PORT on. */
export async function outputOf(build, file) {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-program-'))
  const ports = await reservePorts()
  try {
    mkdirSync(join(cwd, 'node_modules'))
    symlinkSync(build, join(cwd, 'node_modules/quorate'), 'junction')
    cpSync(file, join(cwd, 'main.mjs'))
    const env = { ...process.env, PORT: String(ports.from), FORCE_COLOR: '0' }
    const options = { cwd, env, timeout: RUN_MS_MAX }
    return (await promisify(execFile)(process.execPath, ['main.mjs'], options)).stdout
  } finally {
    ports.release()
    rmSync(cwd, { recursive: true })
  }
}

if (process.argv[1] === import.meta.filename) {
  const build = resolve(process.argv[2] ?? '.')
  const { version } = JSON.parse(readFileSync(join(build, 'package.json'), 'utf8'))
  for (const { file, printed } of programsOf(version))
    writeFileSync(printed, await outputOf(build, file))
}
