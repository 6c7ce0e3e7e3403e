// The notices of other people's code in a bundle, which has no comments.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Ids that begin with a zero byte are no files, but code that the bundler writes. */
const PACKAGE = /^(?!\0).*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/
/** A block comment, or a run of line comments, that begins a line. */
const COMMENT = /^[ \t]*\/\*[\s\S]*?\*\/|(?:^[ \t]*\/\/.*\r?\n)+/gm
const NOTICE = /copyright|\(c\) \d{4}|©|@license|SPDX-License/i

/**
 * Returns the licenses of the packages that these modules belong to, and the notices in the modules themselves: a file
 * may have other terms than its package. Throws if a module has neither.
 */
export function licensesOf(modules) {
  const files = [...new Set(modules.map((id) => id.replace(/\?.*$/, '')))].sort()
  const folderOf = (file) => PACKAGE.exec(file)?.[0]
  const folders = new Set(files.flatMap((file) => folderOf(file) ?? []))
  const filesIn = (folder) => files.filter((file) => folderOf(file) === folder)
  return [...folders].map((folder) => licenseOf(folder, filesIn(folder))).join('\n')
}

function licenseOf(folder, files) {
  const { name, version, license } = JSON.parse(read(folder, 'package.json'))
  const texts = readdirSync(folder)
    .filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
    .map((file) => read(folder, file))
  const notices = files.map(
    (file) =>
      read(file)
        .match(COMMENT)
        ?.filter((one) => NOTICE.test(one)) ?? [],
  )
  if (texts.length === 0) {
    const bare = files.find((_, i) => notices[i].length === 0)
    if (bare !== undefined)
      throw new Error(`${bare} is bundled, but neither it nor ${name} has the text of a license`)
    // The notices of this license only refer to its text, and each copy has to come with it.
    if (/Apache-2\.0/.test(license)) texts.push(read(import.meta.dirname, '../LICENSE'))
  }
  const parts = [...texts, ...new Set(notices.flat())].map((text) => text.trimEnd())
  return `${[`== ${name} ${version} (${license})`, ...parts].join('\n\n')}\n`
}

function read(...path) {
  return readFileSync(join(...path), 'utf8')
}
