/** The programs and Unix facilities that some tests need, as in `it.skipIf(lacks('flock'))`. */
import { spawnSync } from 'node:child_process'
import { existsSync, statSync } from 'node:fs'
import { expect } from 'vitest'

const isUnix = () => process.platform !== 'win32'
const isLinux = () => process.platform === 'linux'
const versionOf = (program: string) => spawnSync(program, ['--version'], { encoding: 'utf8' })

const PROBES = {
  '/bin/sh': isUnix,
  '/dev/full': () => isUnix() && existsSync('/dev/full'),
  '/proc': isLinux,
  'directory syncs': isUnix,
  'file modes': isUnix,
  signals: isUnix,
  'Unix sockets': isUnix,
  // Node 24.21 discards the intermediate certificates that a client sends.
  "a client's chain": () => !process.version.startsWith('v24.21.'),
  // BusyBox's `flock` works, but has no `--version`.
  flock: () => isLinux() && versionOf('flock').error === undefined,
  git: () => versionOf('git').status === 0,
  // The `script` of macOS has other flags.
  script: () => String(versionOf('script').stdout).includes('util-linux'),
}

/** The CI scripts set SKIP_NOTHING, so that a missing facility fails its tests there. */
export function lacks(facility: keyof typeof PROBES): boolean {
  return process.env.SKIP_NOTHING !== '1' && !PROBES[facility]()
}

/** On Windows, this only checks that the file exists. */
export function expectMode(path: string, expected: number): void {
  const { mode } = statSync(path)
  if (!lacks('file modes')) expect(mode & 0o777, path).toBe(expected)
}

/** Runs Node with a limit on the size of files, in blocks of 512 bytes (1,024 on macOS). */
export function runWithFileLimit(blocks: number, args: readonly string[]) {
  const script = `ulimit -f ${blocks}; exec "$@"`
  return spawnSync('/bin/sh', ['-c', script, 'sh', process.execPath, ...args], { encoding: 'utf8' })
}
