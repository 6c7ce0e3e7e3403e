// Finds the code blocks of the pages.
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

export const ROOT = resolve(import.meta.dirname, '../..')

const FENCE = /^( *)(`{3,}|~{3,}) *(.*)$/
const LIST_ITEM = /^ *(?:[-*]|\d+\.) +/
const PRINTS = /^prints(?: as ([^:\n]+))?:\s*(.*)$/s
/** Any host but this machine. A program that names one is never run. */
const REMOTE =
  /\bs3:|:\/\/(?!127\.0\.0\.1\b|localhost\b)|\b(?!127\.0\.0\.1\b)\d+(\.\d+){3}\b|['"`](?!localhost:)[a-z][\w.-]*:\d+/

export function readBlocks(checkout = ROOT) {
  const below = (folder) =>
    readdirSync(join(checkout, folder), { recursive: true }).map(
      (name) => `${folder}/${name.replaceAll('\\', '/')}`,
    )
  const folders = ['docs', 'examples', 'deploy', 'scenarios', 'bench']
  return [...readdirSync(checkout), ...folders.flatMap(below), 'test/README.md']
    .filter((path) => path.endsWith('.md') && !path.includes('node_modules'))
    .flatMap((page) => blocksOf(page, readFileSync(join(checkout, page), 'utf8')))
}

/** `line` is that of the first line of `text`. An indented block has the language `indented`. */
export function blocksOf(page, markdown) {
  const lines = markdown.split(/\r?\n/)
  const blocks = []
  /** Returns the first line from `from` on that passes the test. */
  const find = (from, test) => {
    const at = lines.findIndex((line, i) => i >= from && test(line))
    return at === -1 ? lines.length : at
  }
  const add = (language, from, to, indent, above) => {
    const text = lines.slice(from, to).map((line) => line.slice(indent))
    blocks.push(
      describe({ page, line: from + 1, language, text: text.join('\n').trimEnd() }, above),
    )
  }
  // In an item of a list, code is indented by four columns more than the item's text.
  let margin = 0
  for (let at = 0; at < lines.length; at++) {
    const line = lines[at]
    const above = () => lines.slice(0, at).join('\n')
    const [, indent, fence, language] = FENCE.exec(line) ?? []
    if (line.trim() !== '' && indentOf(line) < margin) margin = indentOf(line)
    if (fence !== undefined) {
      const end = find(at + 1, (one) => one.trim() === fence)
      add(language, at + 1, end, indent.length, above())
      at = end
    } else if (line.trimStart().startsWith('<!--')) {
      at = find(at, (one) => one.includes('-->'))
    } else if (indentOf(line) >= margin + 4 && /^$|^#|-->$/.test(lines[at - 1] ?? '')) {
      const end = find(at, (one) => one.trim() !== '' && indentOf(one) < margin + 4)
      add('indented', at, end, margin + 4, above())
      at = end - 1
    } else margin = LIST_ITEM.exec(line)?.[0].length ?? margin
  }
  return blocks
}

const indentOf = (line) => line.search(/\S/)

function describe(block, above) {
  const [, prose, comment = ''] = /^(.*?)(?:<!--((?:(?!<!--).)*)-->)?\s*$/s.exec(above)
  const [, names, prints] = PRINTS.exec(comment.trim()) ?? []
  return {
    ...block,
    file: /\bthis\sas\s`([^`]+)`:\s*$/.exec(prose)?.[1],
    hidden: prints === undefined ? comment.trim() : '',
    prints,
    names: names?.split(' '),
    isRemote: REMOTE.test(block.text),
  }
}
