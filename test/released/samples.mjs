// Reads what write.mjs has recorded. It needs neither a build nor the git history.
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'

/** Compares by number: as text, 0.10.0 would come before 0.9.0. */
const compareVersions = (a, b) => a.localeCompare(b, 'en', { numeric: true })
export const isBefore = (version, other) => compareVersions(version, other) < 0

/** The recorded releases, oldest first. */
const RELEASES = readdirSync(import.meta.dirname)
  .filter((name) => /^[0-9.]+$/.test(name))
  .sort(compareVersions)
export const LAST_RELEASE = RELEASES.at(-1)

export const sampleFile = (release, name) => join(import.meta.dirname, release, `${name}.json.br`)

export function releasesWith(name) {
  return RELEASES.filter((release) => existsSync(sampleFile(release, name)))
}

export function sampleOf(release, name) {
  return JSON.parse(brotliDecompressSync(readFileSync(sampleFile(release, name))))
}

/** Writes the files of a sample into `root`. Zeros follow the content of a file up to its `size`. */
export function unpackFiles(files, root) {
  for (const { name, hex, size } of files) {
    mkdirSync(dirname(join(root, name)), { recursive: true, mode: 0o700 })
    writeFileSync(join(root, name), hex, { encoding: 'hex', mode: 0o600 })
    if (size !== undefined) truncateSync(join(root, name), size)
  }
}
