import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './images.mjs'

const PAGES = ['docs/helm.md', 'deploy/helm/quorate/README.md']

/** The commands of the first block under a heading of the pages that contains `text`. */
export function stepsOf(heading, text = '') {
  const sections = PAGES.flatMap((page) => readFileSync(join(ROOT, page), 'utf8').split(/^#+ /m))
  const section = sections.find((one) => one.startsWith(`${heading}\n`))
  const block = section?.match(/(^ {4}.*\n)+/gm)?.find((one) => one.includes(text))
  if (block === undefined)
    throw new Error(`${PAGES.join(' and ')} have no commands with "${text}" under "${heading}"`)
  return block.trim().split(/(?<!\\)\n {4}/)
}
