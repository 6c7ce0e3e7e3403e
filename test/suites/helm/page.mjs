import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './images.mjs'

const PAGE = 'docs/helm.md'

/** The commands of the first block under a heading of the page that contains `text`. */
export function stepsOf(heading, text = '') {
  const sections = readFileSync(join(ROOT, PAGE), 'utf8').split(/^#+ /m)
  const section = sections.find((one) => one.startsWith(`${heading}\n`))
  const block = section?.match(/(^ {4}.*\n)+/gm)?.find((one) => one.includes(text))
  if (block === undefined)
    throw new Error(`${PAGE} has no commands with "${text}" under "${heading}"`)
  return block.trim().split(/(?<!\\)\n {4}/)
}
